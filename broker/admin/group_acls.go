package admin

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	groupsClaimKey  = "sasl.oauthbearer.groups.claim.name"
	subjectClaimKey = "sasl.oauthbearer.sub.claim.name" // every broker that responds itself describes it
)

// groupSupport is what the live brokers' settings say about ACLs for Group principals.
type groupSupport struct {
	known      bool     // a broker has described its settings
	configured bool     // a broker reads groups from tokens
	older      nameList // brokers whose release does not have that setting
}

// GroupACLsWarning returns why ACLs for Group principals have no effect on a StreamBus cluster. It returns "" if they
// have, or if the client may not describe the brokers' settings. It does not know the release of a broker that is down.
func (c *Client) GroupACLsWarning(ctx context.Context) (string, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, informant, err := describeNodes(ctx, c)
	if err != nil || !mayDescribeConfigs(ctx, informant) {
		return "", err
	}
	s := describeGroupSupport(ctx, informant, nodes)
	if s.known && !s.configured {
		return "ACLs for groups have no effect: no listener sets " + groupsClaimKey + ".", nil
	}
	return s.warning(), nil
}

// describeGroupSupport reads the settings of the live brokers. It skips those that do not respond in time.
func describeGroupSupport(ctx context.Context, informant kmsg.Requestor, nodes []Node) (s groupSupport) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	settings := make([]map[string]kmsg.DescribeConfigsResponseResourceConfig, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if n.State == "here" {
			wg.Go(func() { settings[i], _ = brokerValues(ctx, informant, n.ID) })
		}
	}
	wg.Wait()
	for i, n := range nodes {
		s.add(n.ID, settings[i])
	}
	return s
}

func (s *groupSupport) add(broker int32, settings map[string]kmsg.DescribeConfigsResponseResourceConfig) {
	if _, ok := settings[subjectClaimKey]; !ok {
		return
	}
	s.known = true
	if _, ok := settings[groupsClaimKey]; !ok {
		s.older = append(s.older, fmt.Sprint(broker))
	}
	for name, setting := range settings { // the name may have a listener's prefix
		s.configured = s.configured || strings.HasSuffix(name, groupsClaimKey) && deref(setting.Value, "") != ""
	}
}

// warning says that older brokers suspend the groups which others are configured to use, or returns "".
func (s groupSupport) warning() string {
	if !s.configured || len(s.older) == 0 {
		return ""
	}
	return fmt.Sprintf("ACLs for groups have no effect on any broker, not even those that deny: %s on an older release. Finish the upgrade.",
		s.older.are("broker"))
}
