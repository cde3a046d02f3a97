package coordination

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
	pending map[meta.PartitionID]bool // partitions whose settings or leaders have changed
}

// everyPartition is the index that stands for all partitions of a topic.
const everyPartition = -1

// run examines each topic at the start and after each change, until ctx ends.
func (f *foreignTransactions) run(ctx context.Context) {
	f.wake, f.pending = make(chan struct{}, 1), map[meta.PartitionID]bool{}
	cancel, err := f.topics.Watch(ctx, f.changed)
	if err != nil {
		return // ctx has ended
	}
	defer cancel()
	unfinished := map[meta.PartitionID]bool{}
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
		maps.DeleteFunc(unfinished, func(at meta.PartitionID, _ bool) bool { return f.abort(at) })
	}
}

func (f *foreignTransactions) changed(e topics.Event) {
	if e.Topic.Mirror || e.Topic.Internal {
		return
	}
	at := meta.PartitionID{Topic: e.Topic.ID, Index: everyPartition}
	if e.Kind == topics.RoleChanged {
		at.Index = e.Partition
	}
	f.mu.Lock()
	f.pending[at] = true
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// abort reports whether it is done with those of the partitions that this broker leads.
func (f *foreignTransactions) abort(at meta.PartitionID) (done bool) {
	t := f.topics.ByID(at.Topic)
	if t == nil {
		return true
	}
	done = true
	first, end := int(at.Index), int(at.Index)+1
	if at.Index == everyPartition {
		first, end = 0, t.Partitions
	}
	for n := first; n < end; n++ {
		p, _ := t.Local(n)
		if p == nil {
			continue
		}
		aborted, err := partition.Leader{Partition: p}.AbortForeign(func() bool { return f.topics.Mirrors(t.ID) }, f.clock.Stamp())
		for _, x := range aborted {
			f.log.Info("aborted a transaction that a producer of the mirrored cluster had left open", "topic", t.Name,
				"partition", n, "first_offset", x.TxnStart)
		}
		done = done && err == nil
	}
	return done
}
