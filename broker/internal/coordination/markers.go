package coordination

import (
	"errors"
	"fmt"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// markers implements txn.Sink. It writes transaction markers to partitions, through the group coordinator for
// __consumer_offsets. An append may wait for space in the log, so worker goroutines make them.
type markers struct {
	topics  *topics.Catalog
	groups  *coordinators.Directory[*group.Coordinator]
	clock   clock.Clock
	workers sync.WaitGroup

	mu      sync.Mutex
	waiting []pendingMarker
	busy    int // running workers
}

// pendingMarker is a marker that waits to be written.
type pendingMarker struct {
	txn.Marker
	done func(error)
}

// maxMarkerWorkers bounds the workers. A marker that is appended but not yet committed holds none.
const maxMarkerWorkers = 1000

// waiterFunc adapts a function to partition.Waiter.
type waiterFunc func(error)

// Done implements partition.Waiter.
func (t waiterFunc) Done(err error) { t(err) }

// WriteMarker implements txn.Sink.
func (m *markers) WriteMarker(x txn.Marker, done func(error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting = append(m.waiting, pendingMarker{x, done})
	if m.busy < maxMarkerWorkers {
		m.busy++
		m.workers.Go(m.work)
	}
}

// work writes pending markers until none is left.
func (m *markers) work() {
	for {
		m.mu.Lock()
		if len(m.waiting) == 0 {
			m.waiting = nil
			m.busy--
			m.mu.Unlock()
			return
		}
		next := m.waiting[0]
		m.waiting[0] = pendingMarker{}
		m.waiting = m.waiting[1:]
		m.mu.Unlock()
		finish := func(err error) {
			if errors.Is(err, engine.ErrFencedProducer) || errors.Is(err, engine.ErrFencedCoordinator) {
				err = fmt.Errorf("%w: %w", txn.ErrMarkerFenced, err)
			}
			next.done(err)
		}
		if err := m.write(next.Marker, waiterFunc(finish)); err != nil {
			finish(err)
		}
	}
}

// write appends a marker. Unless it returns an error, it notifies w of the outcome.
func (m *markers) write(x txn.Marker, w waiterFunc) error {
	t := m.topics.Topic(x.Topic)
	if t == nil || x.Partition < 0 || int(x.Partition) >= t.Partitions {
		return partition.ErrNotLeader // the catalog may lag the metadata; if the topic is gone, the retry finds that
	}
	p, err := t.Partition(x.Partition)
	if err != nil {
		return err
	}
	again, err := partition.Leader{Partition: p}.AppendMarker(x.ID, x.Epoch, x.EpochBumped, func() error { return m.append(x, p, w) })
	if again {
		w(nil)
	}
	return err
}

func (m *markers) append(x txn.Marker, p *partition.Partition, w waiterFunc) error {
	if x.Topic == topics.OffsetsTopic {
		c, err := m.groups.TryGetPartition(x.Partition)
		if err != nil {
			return err
		}
		return c.Offsets.Marker(group.Producer{ID: x.ID, Epoch: x.Epoch},
			int32(x.CoordinatorEpoch), x.Number, x.Commit, w)
	}
	kind := batch.Abort
	if x.Commit {
		kind = batch.Commit
	}
	_, err := p.Append(batch.NumberedMarker(kind, x.ID, x.Epoch, int32(x.CoordinatorEpoch), x.Number, m.clock.Stamp()), nil, w)
	return err
}
