package cluster

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/tools/testenv"
)

// following is three nodes, of which one follower applies changes only while it is not held.
type following struct {
	controller, slow *node
	held             atomic.Bool
	asked            atomic.Int32  // calls to the slow node
	index            atomic.Uint64 // that the slow node has applied
}

func newFollowing(t *testing.T) *following {
	f := &following{}
	nodes := newNodes(t, 3)
	var slow atomic.Int32
	for _, n := range nodes {
		n.tune = func(o *Options) {
			o.Await = func(ctx context.Context, index uint64) error {
				if n.id != slow.Load() {
					return nil
				}
				f.asked.Add(1)
				testenv.Eventually(t, "it is let", func() bool { return !f.held.Load() || ctx.Err() != nil })
				f.index.Store(index)
				return ctx.Err()
			}
		}
	}
	startAll(nodes...)
	t.Cleanup(func() {
		f.held.Store(false)
		stopAll(nodes...)
	})
	allVote(nodes)
	f.controller = activeController(nodes)
	f.slow = nodes[f.controller.id%3]
	slow.Store(f.slow.id)
	f.controller.until("it is there", fenced(f.slow.id, false))
	return f
}

// change commits a metadata change and returns its index.
func (f *following) change() uint64 {
	if _, _, err := f.controller.store.ProducerIDs(f.controller.t.Context()); err != nil {
		f.controller.t.Fatal(err)
	}
	return f.controller.store.Image().Index()
}

func (f *following) known() controller.Applied {
	return f.controller.c.Controller.AppliedBy(f.controller.store.Image().Registered[f.slow.id])
}

// TestPropagateWaitsForAll: two of three brokers commit a change, but the client's response waits for all.
func TestPropagateWaitsForAll(t *testing.T) {
	t.Parallel()
	f := newFollowing(t)
	f.held.Store(true)
	index := f.change()
	go func() {
		testenv.Eventually(t, "it is asked", func() bool { return f.asked.Load() > 0 })
		f.held.Store(false)
	}()
	f.controller.c.Controller.Propagate(t.Context())
	if got := f.index.Load(); got < index && !f.known().Lagging {
		t.Fatalf("the change is entry %d, and a broker is at %d", index, got)
	}
	testenv.Eventually(t, "a broker that has applied the change is not asked again", func() bool {
		before := f.asked.Load()
		f.controller.c.Controller.Propagate(t.Context())
		return f.asked.Load() == before
	})
}

// TestPropagateSkipsLaggard: a lagging broker does not block administrators, and is awaited again once it has caught
// up.
func TestPropagateSkipsLaggard(t *testing.T) {
	t.Parallel()
	f := newFollowing(t)
	f.held.Store(true)
	f.change()
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	f.controller.c.Controller.Propagate(impatient)
	if f.known().Lagging {
		t.Error("marked as lagging by a canceled call")
	}
	f.controller.c.Controller.Propagate(t.Context())
	if !f.known().Lagging {
		t.Error("not marked as lagging")
	}
	f.held.Store(false)
	index := f.change()
	testenv.Eventually(t, "it is in time again", func() bool {
		f.controller.c.Controller.Propagate(t.Context())
		return !f.known().Lagging && f.known().Index >= index
	})
}
