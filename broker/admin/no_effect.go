package admin

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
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
	one := kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName = of.kind()
	one.ConfigNames = keys
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources, req.IncludeDocumentation = append(req.Resources, one), true
	what := "settings of " + of.String()
	resp, err := call[*kmsg.DescribeConfigsResponse](ctx, c, what, req)
	if err != nil {
		return nil, err
	}
	reasons := map[string]string{}
	for _, r := range resp.Resources {
		if err := c.responseError(what, r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
		for _, s := range r.Configs {
			if _, why, found := strings.Cut(deref(s.Documentation, ""), noEffectMarker); found {
				reasons[s.Name] = strings.TrimSuffix(why, ".")
			}
		}
	}
	return reasons, nil
}
