package broker

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// foreignRetryInterval is how long foreignTransactions waits after a failure, such as too few in-sync replicas.
const foreignRetryInterval = 500 * time.Millisecond

// foreignTransactions aborts the transactions that producers of another cluster have left open in former mirror topics.
// No coordinator of this cluster knows them, so read_committed consumers would wait forever.
type foreignTransactions struct {
	topics *topics.Manager
	clock  clock.Clock
	log    *slog.Logger

	wake    chan struct{}
	mu      sync.Mutex
	pending map[meta.UUID]bool // topics whose settings or leaders have changed
}

// run examines each topic at the start and after each change, until ctx ends.
func (f *foreignTransactions) run(ctx context.Context) {
	f.wake, f.pending = make(chan struct{}, 1), map[meta.UUID]bool{}
	cancel, err := f.topics.Watch(ctx, f.changed)
	if err != nil {
		return // ctx has ended
	}
	defer cancel()
	unfinished := map[meta.UUID]bool{}
	for {
		var retry <-chan time.Time
		if len(unfinished) > 0 {
			retry = time.After(foreignRetryInterval)
		}
		select {
		case <-f.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
		f.mu.Lock()
		maps.Copy(unfinished, f.pending)
		clear(f.pending)
		f.mu.Unlock()
		maps.DeleteFunc(unfinished, func(id meta.UUID, _ bool) bool { return f.abort(id) })
	}
}

func (f *foreignTransactions) changed(e topics.Event) {
	if e.Topic.Mirror || e.Topic.Internal {
		return
	}
	f.mu.Lock()
	f.pending[e.Topic.ID] = true
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// abort reports whether it is done with the partitions of a topic that this broker leads.
func (f *foreignTransactions) abort(id meta.UUID) (done bool) {
	t := f.topics.ByID(id)
	if t == nil {
		return true
	}
	done = true
	for n := range t.Partitions {
		p, _ := t.Local(n)
		if p == nil {
			continue
		}
		aborted, err := partition.Leader{Partition: p}.AbortForeign(func() bool { return f.topics.Mirrors(id) }, f.clock.Stamp())
		for _, x := range aborted {
			f.log.Info("aborted a transaction that a producer of the mirrored cluster had left open", "topic", t.Name,
				"partition", n, "first_offset", x.TxnStart)
		}
		done = done && err == nil
	}
	return done
}
