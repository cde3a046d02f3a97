package engine

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/txn"
	"github.com/streambus/streambus/internal/enginectl"
)

// MinProducerExpiration is how long a producer's state survives any number of other producers. Clients stop retrying
// after two minutes by default (delivery.timeout.ms).
const MinProducerExpiration = 5 * time.Minute

func exhausted(p enginectl.ProducerPool) bool { return p.Used >= p.Limit+(p.Limit+3)/4 }

// maxRecentProducers is the Limit of one log. With its reserve it stays within what an eviction keeps, so that no replica
// evicts a recent producer.
const maxRecentProducers = producer.MaxKept / 5 * 4 / 1000 * 1000

// producerTotals is what all logs share of their producer state.
type producerTotals struct {
	e       *Engine
	known   atomic.Int64  // appends add to it, and the housekeeper counts again
	origin  atomic.Int64  // of the producer clock, in Unix nanoseconds
	target  atomic.Int64  // replaces Options.MaxProducers in the next expiry, unless it is 0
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

// ProducerPool implements enginectl.Engine.
func (e engineControl) ProducerPool() enginectl.ProducerPool {
	return enginectl.ProducerPool{Of: "this broker", Used: e.producers.known.Load(), Limit: int64(e.o.MaxProducers)}
}

// RecentProducers implements enginectl.Engine.
func (e engineControl) RecentProducers() (n int64) {
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		l.state.Producers.SetTime(e.producers.now())
		n += int64(l.state.RecentProducers(MinProducerExpiration, 1))
		l.mu.Unlock()
	}
	return n
}

// ReclaimProducers implements enginectl.Engine.
func (e engineControl) ReclaimProducers(keep int64) {
	e.producers.target.Store(keep)
	e.producers.wakeHousekeeper()
}

func (x *producerTotals) wakeHousekeeper() {
	select {
	case x.crowded <- struct{}{}:
	default:
	}
}

// ProducerPools implements enginectl.Log.
func (l logControl) ProducerPools(id batch.ProducerID) (pools [2]enginectl.ProducerPool, isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producerPools(id)
}

// producerPools is ProducerPools for a caller that holds mu.
func (l *Log) producerPools(id batch.ProducerID) (pools [2]enginectl.ProducerPool, isNew bool) {
	if _, known := l.state.Producers.Epoch(id); known || id == batch.NoProducerID {
		return pools, false
	}
	all := l.e.Control().ProducerPool()
	if all.Used >= all.Limit {
		l.e.producers.wakeHousekeeper()
	}
	l.state.Producers.SetTime(l.e.producers.now())
	recent := l.state.RecentProducers(MinProducerExpiration, maxRecentProducers)
	return [2]enginectl.ProducerPool{{Of: "this partition", Used: int64(recent), Limit: maxRecentProducers}, all}, true
}

// admitProducer checks that a leader's batch adds no producer to an exhausted pool. The caller holds mu. Error:
// ErrTooManyProducers.
func (l *Log) admitProducer(b batch.Batch) error {
	if b.Control() || b.BaseSequence() == batch.NoSequence { // a coordinator has written it
		return nil
	}
	if pools, isNew := l.producerPools(b.ProducerID()); isNew {
		for _, p := range pools {
			if exhausted(p) {
				return fmt.Errorf("%w: %s tracks %d", ErrTooManyProducers, p.Of, p.Used)
			}
		}
	}
	return nil
}

// writeTime returns the time at which the producer of the next batch counts as having written. That is now, unless the
// batch's timestamp is older and it is a late copy: from a mirror, or on a replica that is catching up. Clients choose
// their timestamps, so even then the producer is dated back only until it is no longer recent: its state stays unless new
// producers need the room. The caller holds mu.
func (l *Log) writeTime(b batch.Batch, now time.Time) time.Time {
	late := b.ProducerID().Foreign() || (l.replica.follows.Load() && l.replica.catchingUp.Load())
	if !late || b.MaxTimestamp() < 0 {
		return now
	}
	// A short producer expiration must still leave the time for a retry.
	spare := time.Duration(l.e.housekeeper.expiration.Load()) - MinProducerExpiration
	earliest := now.Add(-min(spare, MinProducerExpiration)).UnixMilli()
	return time.UnixMilli(min(max(b.MaxTimestamp(), earliest, l.state.Producers.LastWrite(b.ProducerID())), now.UnixMilli()))
}

// apply applies the next batch to the log's state, and counts its producer. The caller holds mu.
func (l *Log) apply(b batch.Batch) (a txn.Aborted, aborted bool) {
	if b.ProducerID() == batch.NoProducerID {
		return l.state.Apply(b)
	}
	producers := &l.state.Producers
	now := l.e.producers.now() // the housekeeper's interval may exceed MinProducerExpiration
	producers.SetTime(l.writeTime(b, now))
	before := producers.Len()
	a, aborted = l.state.Apply(b)
	producers.SetTime(now)
	if added := producers.Len() - before; added != 0 {
		l.e.producers.known.Add(int64(added))
		if before == producer.MaxProducers && added < -1 {
			l.e.o.Logger.Warn("too many producer IDs in one log; expiring the oldest early. Reuse producers", "log", l.name,
				"remembered", producers.Len())
		}
	}
	return a, aborted
}
