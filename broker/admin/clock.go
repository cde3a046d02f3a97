package admin

import (
	"context"
	"fmt"
	"strconv"
	"time"
)

const confirmedTimeKey = "clock.confirmed.ms"

// ConfirmTime tells all brokers that a time has been reached, so that retention counts their downtime and clock jumps up to it
// without a wait. The cluster refuses a time that is ahead of its own.
func (c *Client) ConfirmTime(ctx context.Context, now time.Time) ([]Result, error) {
	set := map[string]string{confirmedTimeKey: strconv.FormatInt(now.UnixMilli(), 10)}
	if _, err := c.AlterSettings(ctx, Resource{}, set, nil, false); err != nil {
		return nil, err
	}
	// While the setting is stored, a release that does not know it refuses every change of broker settings. The broker that
	// has responded has applied it, and the others accept a time that a peer trusts.
	if _, err := c.AlterSettings(ctx, Resource{}, nil, []string{confirmedTimeKey}, false); err != nil {
		return nil, fmt.Errorf("the time is confirmed, but %s is still set, so run the command again: %w", confirmedTimeKey, err)
	}
	return []Result{{"time", now.UTC().Format(time.RFC3339), "confirmed"}}, nil
}
