package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// flapping adds a lock and a clock to decisions.LeaderDamper.
type flapping struct {
	mu   sync.Mutex
	core decisions.LeaderDamper
}

// has is decisions.Policy.Flapping.
func (f *flapping) has(b *meta.Broker) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.Holds(b, time.Now())
}

func (f *flapping) lost(b *meta.Broker) (hold time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.Lost(b, time.Now())
}

// FlappingLeaders returns the live brokers that the automatic rebalance skips, sorted; none unless this is the controller.
func (c *Controller) FlappingLeaders() (ids []int32) {
	if q := c.peers.Quorum(); q == nil || !q.State().Leads {
		return nil
	}
	for id, b := range c.o.Store.Image().Registered {
		if !b.Fenced && c.flapping.has(b) {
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
			if trace(t); t.Old.Leader != t.New.Leader {
				lost[t.Old.Leader] = t
			}
		}
		return f(r, i)
	})
	i := c.o.Store.Image()
	for id, change := range lost {
		b, t := i.Registered[id], i.Topics.Get(change.Topic)
		if b == nil || t == nil || int(change.Partition) >= len(t.Replicas) || t.Replicas[change.Partition].Leader == id {
			continue // the decision was not committed
		}
		if hold := c.flapping.lost(b); hold > 0 {
			c.o.Logger.Warn("broker keeps losing its leadership, so the automatic rebalance skips it; check whether its "+
				"network can carry a leader's traffic. `streambus cluster elect` overrides this", "broker", id, "hold", hold)
		}
	}
}
