package admin

import (
	"context"
	"strconv"
	"time"
)

// ConfirmTime tells all brokers that a time has been reached, so that retention counts their downtime and clock jumps up to it
// without a wait.
func (c *Client) ConfirmTime(ctx context.Context, now time.Time) ([]Result, error) {
	set := map[string]string{"clock.confirmed.ms": strconv.FormatInt(now.UnixMilli(), 10)}
	if _, err := c.AlterSettings(ctx, Resource{}, set, nil, false); err != nil {
		return nil, err
	}
	return []Result{{"time", now.UTC().Format(time.RFC3339), "confirmed"}}, nil
}
