package admin

import (
	"context"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
)

// noEffectMarker precedes the reason in a StreamBus broker's documentation of a setting that it stores but does not use.
const noEffectMarker = " It has no effect here: "

// WithoutEffect returns those of a resource's keys that the cluster stores but does not use, each with the reason. Only
// StreamBus brokers report such settings.
func (c *Client) WithoutEffect(ctx context.Context, of Resource, keys []string) (map[string]string, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	kind, name := of.kind()
	configs, err := kafka.ConfigQuery{Type: kind, Keys: keys, Documentation: true}.DescribeOne(ctx, c.kgo, name)
	reasons := map[string]string{}
	for _, s := range configs {
		if _, why, found := strings.Cut(deref(s.Documentation, ""), noEffectMarker); found {
			reasons[s.Name] = strings.TrimSuffix(why, ".")
		}
	}
	return reasons, c.explain("settings of "+of.String(), err)
}
