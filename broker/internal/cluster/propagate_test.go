package cluster

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/tools/testenv"
)

// following is three nodes, of which one that does not control them carries changes out only while it is let.
type following struct {
	boss, slow *node
	held       atomic.Bool
	asked      atomic.Int32  // how often the slow one was
	index      atomic.Uint64 // that it has carried out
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
	f.boss = activeController(nodes)
	f.slow = nodes[f.boss.id%3]
	slow.Store(f.slow.id)
	f.boss.until("it is there", fenced(f.slow.id, false))
	return f
}

// change changes the metadata, and gives the index of that.
func (f *following) change() uint64 {
	if _, _, err := f.boss.store.ProducerIDs(f.boss.t.Context()); err != nil {
		f.boss.t.Fatal(err)
	}
	return f.boss.store.Image().Index()
}

func (f *following) known() controller.Applied {
	return f.boss.c.Controller.AppliedBy(f.boss.store.Image().Registered[f.slow.id])
}

// TestSpreadWaitsForAll: two of three are enough to agree on a change, and not to answer who has asked for it.
func TestSpreadWaitsForAll(t *testing.T) {
	t.Parallel()
	f := newFollowing(t)
	f.held.Store(true)
	index := f.change()
	go func() {
		testenv.Eventually(t, "it is asked", func() bool { return f.asked.Load() > 0 })
		f.held.Store(false)
	}()
	f.boss.c.Controller.Propagate(t.Context())
	if got := f.index.Load(); got < index && !f.known().Lagging {
		t.Fatalf("the change is entry %d, and a broker is at %d", index, got)
	}
	testenv.Eventually(t, "who has followed is not asked again", func() bool {
		before := f.asked.Load()
		f.boss.c.Controller.Propagate(t.Context())
		return f.asked.Load() == before
	})
}

// TestSpreadDoesWithoutWhoIsLate: a broker that does not follow holds no administrator up for ever, and is waited for again once it does.
func TestSpreadDoesWithoutWhoIsLate(t *testing.T) {
	t.Parallel()
	f := newFollowing(t)
	f.held.Store(true)
	f.change()
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	if f.boss.c.Controller.Propagate(impatient); f.known().Lagging {
		t.Error("it is late for a caller who has not waited")
	}
	if f.boss.c.Controller.Propagate(t.Context()); !f.known().Lagging {
		t.Error("it is not known to be late")
	}
	f.held.Store(false)
	index := f.change()
	testenv.Eventually(t, "it is in time again", func() bool {
		f.boss.c.Controller.Propagate(t.Context())
		return !f.known().Lagging && f.known().Index >= index
	})
}
