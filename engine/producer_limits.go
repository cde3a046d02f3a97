package engine

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/txn"
)

// MinProducerExpiration is how long a producer's state survives any number of other producers. Clients stop retrying
// after two minutes by default (delivery.timeout.ms).
const MinProducerExpiration = 5 * time.Minute

// ProducerPool is one limit on producer state. At Limit, state older than MinProducerExpiration gives way. At a quarter
// above it, Append refuses new producers. The caller can share that reserve among its users.
//
// Only a leader refuses, and never a marker: followers and recovery apply whatever it has accepted.
type ProducerPool struct {
	Of          string // for messages
	Used, Limit int64  // producers, once for each log
}

func (p ProducerPool) exhausted() bool { return p.Used >= p.Limit+(p.Limit+3)/4 }

// maxRecentProducers is the Limit of one log. With its reserve it stays within what an eviction keeps, so that no replica
// evicts a recent producer.
const maxRecentProducers = producer.MaxKept / 5 * 4 / 1000 * 1000

// producerTotals is what all logs share of their producer state.
type producerTotals struct {
	e       *Engine
	known   atomic.Int64  // appends add to it, and the housekeeper counts again
	origin  atomic.Int64  // of the producer clock, in Unix nanoseconds
	crowded chan struct{} // wakes the housekeeper
}

// setClock sets the producer clock from a result of Elapsed, and returns its time.
func (x *producerTotals) setClock(elapsed time.Duration) time.Time {
	now := x.e.vol.WallTime(elapsed)
	x.origin.Store(now.Add(-x.e.vol.Elapsed()).UnixNano())
	return now
}

// now reads the producer clock without a lock.
func (x *producerTotals) now() time.Time { return time.Unix(0, x.origin.Load()).Add(x.e.vol.Elapsed()) }

// ProducerPool returns the pool of all logs. Logs that were opened or dropped count from the next retention check.
func (e *Engine) ProducerPool() ProducerPool {
	return ProducerPool{"this broker", e.producers.known.Load(), int64(e.o.MaxProducers)}
}

// ProducerPools returns the log's pool and the engine's, if a producer is new to the log. It does no I/O.
func (l *Log) ProducerPools(id batch.ProducerID) (pools [2]ProducerPool, isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producerPools(id)
}

// producerPools is ProducerPools for a caller that holds mu.
func (l *Log) producerPools(id batch.ProducerID) (pools [2]ProducerPool, isNew bool) {
	if _, known := l.state.Producers.Epoch(id); known || id == batch.NoProducerID {
		return pools, false
	}
	all := l.e.ProducerPool()
	if all.Used >= all.Limit {
		select {
		case l.e.producers.crowded <- struct{}{}:
		default:
		}
	}
	l.state.Producers.SetTime(l.e.producers.now())
	recent := l.state.RecentProducers(MinProducerExpiration, maxRecentProducers)
	return [2]ProducerPool{{"this partition", int64(recent), maxRecentProducers}, all}, true
}

// admitProducer checks that a leader's batch adds no producer to an exhausted pool. The caller holds mu. Error:
// ErrTooManyProducers.
func (l *Log) admitProducer(b batch.Batch) error {
	if b.Control() || b.BaseSequence() == batch.NoSequence { // a coordinator has written it
		return nil
	}
	if pools, isNew := l.producerPools(b.ProducerID()); isNew {
		for _, p := range pools {
			if p.exhausted() {
				return fmt.Errorf("%w: %s tracks %d", ErrTooManyProducers, p.Of, p.Used)
			}
		}
	}
	return nil
}

// apply applies the next batch to the log's state, and counts its producer. The caller holds mu.
func (l *Log) apply(b batch.Batch) (a txn.Aborted, aborted bool) {
	if b.ProducerID() == batch.NoProducerID {
		return l.state.Apply(b)
	}
	producers := &l.state.Producers
	producers.SetTime(l.e.producers.now()) // the housekeeper's interval may exceed MinProducerExpiration
	before := producers.Len()
	a, aborted = l.state.Apply(b)
	if added := producers.Len() - before; added != 0 {
		l.e.producers.known.Add(int64(added))
		if before == producer.MaxProducers && added < -1 {
			l.e.o.Logger.Warn("too many producer IDs in one log; expiring the oldest early. Reuse producers", "log", l.name,
				"remembered", producers.Len())
		}
	}
	return a, aborted
}
