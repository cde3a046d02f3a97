package admin

import (
	"context"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	groupsClaimKey  = "sasl.oauthbearer.groups.claim.name"
	subjectClaimKey = "sasl.oauthbearer.sub.claim.name" // every broker that responds itself describes it
)

// GroupACLsWarning returns why ACLs for Group principals have no effect on a StreamBus cluster. It returns "" if they
// have, or if the client may not describe the brokers' settings.
func (c *Client) GroupACLsWarning(ctx context.Context) (string, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, informant, err := describeNodes(ctx, c)
	if err != nil || !mayDescribeConfigs(ctx, informant) {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	settings := make([]map[string]kmsg.DescribeConfigsResponseResourceConfig, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if n.State == "here" {
			wg.Go(func() { settings[i], _ = brokerValues(ctx, informant, n.ID) }) // A broker that does not respond is skipped.
		}
	}
	wg.Wait()

	warning := ""
	for _, all := range settings {
		if _, described := all[subjectClaimKey]; !described {
			continue
		}
		for name, setting := range all { // The name may have a listener's prefix.
			if strings.HasSuffix(name, groupsClaimKey) && deref(setting.Value, "") != "" {
				return "", nil
			}
		}
		warning = "ACLs for groups have no effect: no listener sets " + groupsClaimKey + "."
	}
	return warning, nil
}
