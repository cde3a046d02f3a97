package coordination

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/internal/sleep"
)

// verifyInterval is the shortest time between two rounds of verification.
const verifyInterval = time.Second

// verifyOffsets has each coordinator verify its offsets once it is loaded, and after elections. Requests verify the offsets
// that they use, so this is for idle members, lag metrics, mirror topics and unbound offsets.
func (c *Coordinators) verifyOffsets(ctx context.Context) {
	store := c.Topics.Store()
	before := store.Image()
	defer store.Watch(func(*meta.Image) { c.unverified.signal() })()
	c.unverified.run(ctx, func() {
		now := store.Image()
		if epochsEnded(before, now) {
			c.epochEnds.prune()
			c.Groups.Each(func(g *group.Coordinator) { c.unverified.add(g) })
		}
		before = now
	})
}

// epochsEnded reports whether a partition has had an election, or was deleted. It visits only those that have changed.
func epochsEnded(before, now *meta.Image) bool {
	for id := range immutable.Changed(before.ByID, now.ByID) {
		was, t := before.ByID.Get(id), now.ByID.Get(id)
		if t == nil {
			return true
		}
		for i := range t.ChangedPartitions(before) {
			var old meta.Replicas
			if was != nil && i < was.Replicas.Len() {
				old = was.Replicas.At(i)
			}
			if t.Replicas.At(i).Epoch != old.Epoch {
				return true
			}
		}
	}
	return false
}

// offsetVerifier is a group.Coordinator.
type offsetVerifier interface {
	VerifyOffsets(context.Context) (complete bool)
}

// verifyQueue is the set of coordinators that have yet to verify their offsets. It is safe for concurrent use.
type verifyQueue struct {
	due  sync.Map      // the keys are offsetVerifiers
	wake chan struct{} // capacity 1
}

func newVerifyQueue() *verifyQueue { return &verifyQueue{wake: make(chan struct{}, 1)} }

func (q *verifyQueue) add(v offsetVerifier) {
	q.due.Store(v, nil)
	q.signal()
}

// signal causes a round.
func (q *verifyQueue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// run calls each coordinator until its verification is complete. It calls prepare at the start of every round.
func (q *verifyQueue) run(ctx context.Context, prepare func()) {
	for {
		select {
		case <-q.wake:
		case <-ctx.Done():
			return
		}
		prepare()
		for key := range q.due.Range {
			q.due.Delete(key)
			if v := key.(offsetVerifier); !v.VerifyOffsets(ctx) {
				q.add(v)
			}
		}
		if sleep.For(ctx, verifyInterval) != nil {
			return
		}
	}
}
