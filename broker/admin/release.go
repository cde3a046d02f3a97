package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const balanceKey = "autopilot.balance"

// Placements are the choices of clients that the autopilot's balancing leaves alone.
type Placements struct {
	Pinned  []string `json:"pinned_topics,omitempty"`   // topics whose replicas it does not move
	Emptied []int32  `json:"emptied_brokers,omitempty"` // brokers to which it gives no replicas
}

// Notices describes the placements, with advice.
func (p Placements) Notices() (out []string) {
	if len(p.Pinned) > 0 {
		out = append(out, fmt.Sprintf("%s pinned to a client's placement, which the autopilot changes only to heal it. "+
			"`streambus cluster release TOPIC...` allows balancing again.", upperFirst(nameList(p.Pinned).are("topic"))))
	}
	if len(p.Emptied) > 0 {
		out = append(out, fmt.Sprintf("A client has moved replicas off %s, so the autopilot adds none there except to heal. "+
			"`streambus cluster release --broker ID` allows balancing again.", brokerList(p.Emptied)))
	}
	return out
}

// findPlacements returns the placements, given the topics' values of balanceKey. A cluster that does not describe its
// emptied brokers has none.
func findPlacements(ctx context.Context, informant kmsg.Requestor, nodes []Node, settings map[string]map[string]string) (p Placements) {
	for _, topic := range slices.Sorted(maps.Keys(settings)) {
		if strings.EqualFold(settings[topic][balanceKey], "false") {
			p.Pinned = append(p.Pinned, topic)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	marks, _ := namedValues(ctx, informant, problem.AutopilotResource)
	for _, n := range nodes {
		if _, marked := marks[problem.EmptiedKey(n.ID)]; marked {
			p.Emptied = append(p.Emptied, n.ID)
		}
	}
	return p
}

// Release lets the autopilot balance these topics and fill these brokers again. Overview.Placements has all that it
// does not.
func (c *Client) Release(ctx context.Context, p Placements) ([]Result, error) {
	rows := []Result{}
	if _, err := c.nodesIncluding(ctx, p.Emptied); err != nil {
		return rows, err
	}
	for _, topic := range p.Pinned {
		if _, err := c.AlterSettings(ctx, Resource{Topic: topic}, nil, []string{balanceKey, "default." + balanceKey}, false); err != nil {
			return rows, err
		}
		rows = append(rows, Result{"topic", topic, "released"})
	}
	for _, id := range p.Emptied {
		if err := c.releaseBroker(ctx, id); err != nil {
			return rows, err
		}
		rows = append(rows, Result{"broker", fmt.Sprint(id), "released"})
	}
	return rows, nil
}

func (c *Client) releaseBroker(ctx context.Context, id int32) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	what := fmt.Sprintf("release broker %d", id)
	err := kafka.ConfigUpdate{Type: kmsg.ConfigResourceTypeBroker}.AlterOne(ctx, c.kgo, problem.AutopilotResource,
		kafka.Changes(nil, problem.EmptiedKey(id))...)
	return c.explain(what, err)
}
