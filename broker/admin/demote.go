package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/problem"
)

const demotionKey = "broker.demotion"

// Demote demotes brokers until Promote. A demoted broker keeps replicating, but leads, joins ISRs and gets new replicas
// only where no other broker can.
func (c *Client) Demote(ctx context.Context, ids ...int32) ([]Result, error) {
	return c.setDemotion(ctx, ids, map[string]string{demotionKey: "manual"}, nil, "demoted")
}

// Promote ends the demotion of brokers, also an automatic one.
func (c *Client) Promote(ctx context.Context, ids ...int32) ([]Result, error) {
	return c.setDemotion(ctx, ids, nil, []string{demotionKey}, "promoted")
}

func (c *Client) setDemotion(ctx context.Context, ids []int32, set map[string]string, unset []string, result string) (rows []Result, err error) {
	nodes, err := c.nodesIncluding(ctx, ids)
	if err != nil {
		return nil, err
	}
	if len(set) > 0 && !slices.ContainsFunc(nodes, func(n Node) bool { return !slices.Contains(ids, n.ID) }) {
		return nil, errors.New("no other broker could take over; a demotion must leave out at least one broker")
	}
	for _, id := range ids {
		if _, err := c.AlterSettings(ctx, brokerResource(id), set, unset, false); err != nil {
			return rows, err
		}
		rows = append(rows, Result{"broker", fmt.Sprint(id), result})
	}
	return rows, nil
}

// demoted reports whether a broker says that it is demoted.
func (b brokerProblems) demoted(id int32) bool {
	return slices.ContainsFunc(b[id], func(p problem.Problem) bool { return p.Code == problem.Demoted })
}

// standsBy reports whether a broker is demoted, and can join an ISR as soon as that needs it.
func (b brokerProblems) standsBy(id int32) bool {
	return slices.ContainsFunc(b[id], func(p problem.Problem) bool { return p.Code == problem.Demoted && p.CaughtUp })
}

// caughtUpDemoted returns those of some brokers that stand by.
func (b brokerProblems) caughtUpDemoted(ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return !b.standsBy(id) })
}

// demotionAdvice explains why the demoted ones among some brokers cannot join an ISR yet.
func (b brokerProblems) demotionAdvice(ids []int32) (advice string) {
	for _, id := range ids {
		if b.demoted(id) && !b.standsBy(id) {
			advice += fmt.Sprintf(" Broker %d is demoted, and can stand in only once it has caught up; "+
				"if it cannot keep up, repair it or reduce the load.", id)
		}
	}
	return advice
}
