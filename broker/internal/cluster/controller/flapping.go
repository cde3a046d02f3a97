package controller

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// FlappingLeaders returns the live brokers that the automatic rebalance skips, sorted; none unless this is the controller.
func (c *Controller) FlappingLeaders() (ids []int32) {
	if q := c.peers.Quorum(); q == nil || !q.State().Leads {
		return nil
	}
	i := c.o.Store.Image()
	for id, b := range c.reports.at(i).Brokers {
		if b.Flapping && !i.Registered[id].Fenced {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// failOver is maintain for a decision that takes leadership from silent or unreachable brokers. It counts that against
// them.
func (c *Controller) failOver(ctx context.Context, reason string, f func(decisions.Policy, *meta.Image) []meta.Change) {
	lost := map[int32]decisions.Transition{} // one of each leader
	c.maintain(ctx, reason, func(r decisions.Policy, i *meta.Image) []meta.Change {
		trace := r.Trace
		r.Trace = func(t decisions.Transition) {
			trace(t)
			if t.Old.Leader != t.New.Leader {
				lost[t.Old.Leader] = t
			}
		}
		return f(r, i)
	})
	i := c.o.Store.Image()
	for id, change := range lost {
		b, t := i.Registered[id], i.Topics.Get(change.Topic)
		if b == nil || t == nil || int(change.Partition) >= t.Replicas.Len() || t.Replicas.At(int(change.Partition)).Leader == id {
			continue // the decision was not committed
		}
		var hold time.Duration
		c.reports.with(func(r *decisions.Reports, now time.Time) { hold = r.LostLeadership(b, now) })
		if hold > 0 {
			c.o.Logger.Warn("broker keeps losing its leadership, so the automatic rebalance skips it; check whether its "+
				"network can carry a leader's traffic. `streambus cluster elect` overrides this", "broker", id, "hold", hold)
		}
	}
}
