package decisions

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// A broker that is out of disk space or file descriptors refuses writes, and a demoted one delays them. Leadership moves
// from such a broker to a fitter one.

func (c *change) exhausted(broker int32) bool { return c.policy.Reported.Brokers[broker].Exhausted }

// replacement is the fitter in-sync replica that should take over from the leader; meta.NoBroker: there is none.
func (c *change) replacement(at meta.Replicas) int32 {
	if at.Leader == meta.NoBroker || c.fitness(at.Leader) == healthy {
		return meta.NoBroker
	}
	if next := c.first(at.Brokers, at.ISR); next != meta.NoBroker && c.fitness(next) > c.fitness(at.Leader) {
		return next
	}
	return meta.NoBroker
}

// preferred is the broker that a preferred election chooses: the first replica, unless a healthy one must stand in.
func (c *change) preferred(at meta.Replicas) int32 {
	if targetInSync(at) && slices.Contains(at.Removing, at.Leader) { // the leader must change for the reassignment to complete
		if next := c.first(minus(at.Brokers, at.Removing), at.ISR); next != meta.NoBroker {
			return next
		}
	}
	if next := c.replacement(at); next != meta.NoBroker {
		return next
	}
	return at.Brokers[0]
}

// Unwritable returns up to most partitions whose leader is exhausted while a fitter replica is in sync. Elect moves
// them.
func (r Policy) Unwritable(i *meta.Image, most int) []Partition { return r.ledBy(i, unwritable, most) }

// ledBy returns up to most partitions whose leader has that fitness, and a replacement.
func (r Policy) ledBy(i *meta.Image, f fitness, most int) (out []Partition) {
	c := r.on(i)
	for id := range i.Registered {
		if c.fitness(id) != f {
			continue
		}
		c.each(id, func(t *meta.Topic, p int32, at meta.Replicas) {
			if len(out) < most && at.Leader == id && c.replacement(at) != meta.NoBroker {
				out = append(out, Partition{t.ID, p})
			}
		})
	}
	return out
}
