package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/enginectl"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/txn"
)

// The transaction state (Log.state) and the segments' aborted-transaction indexes are updated on append, so they cover
// all batches, flushed or not. That is correct for readers, who pass a high watermark: a transaction that begins above
// it has no records below it, one whose marker is above it counts as open (txn.T2), and that marker's index entry
// begins at or above the last stable offset. A flush therefore needs no work, and an append sees the queued batches.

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

// ProducerState is a log's state for one producer.
type ProducerState struct {
	ID           batch.ProducerID
	Epoch        batch.ProducerEpoch
	LastSequence batch.Sequence // NoSequence if this epoch has only a marker
	Last         batch.Offset   // base offset of its newest batch, or of the marker that began its epoch
	TxnStart     batch.Offset   // of its open transaction, or NoOffset
	Coordinator  int32          // epoch of the coordinator that ended its last transaction, or NoCoordinatorEpoch
}

// Producers returns the log's producer states, sorted by ID. It does no I/O.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]ProducerState, 0, l.state.Producers.Len())
	l.state.Producers.Each(func(id batch.ProducerID, epoch batch.ProducerEpoch, last batch.Sequence, at batch.Offset) {
		p := ProducerState{ID: id, Epoch: epoch, LastSequence: last, Last: at, TxnStart: batch.NoOffset,
			Coordinator: l.state.Producers.Coordinator(id)}
		if o, open := l.state.Txns.Of(id); open {
			p.TxnStart = o.First
		}
		out = append(out, p)
	})
	slices.SortFunc(out, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// OpenTxn reports whether a producer has an open transaction, and returns the epoch of its last write. It does no I/O.
func (l *Log) OpenTxn(id batch.ProducerID) (epoch batch.ProducerEpoch, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open = l.state.Txns.Of(id); !open {
		return 0, false
	}
	return l.state.Producers.Epoch(id)
}

// HasSequence implements replicalog.Log.
func (r replicaControl) HasSequence(id batch.ProducerID) bool {
	record, _ := r.Erased()
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.state.Producers.HasSequence(id) && !r.l.state.Producers.IdleSince(id, record.Producers)
}

// ProducerSnapshot implements replicalog.Log.
func (r replicaControl) ProducerSnapshot(below batch.Offset) []byte {
	r.l.mu.Lock()
	producers := r.l.state.Producers.Below(below)
	r.l.mu.Unlock()
	if producers.Len() == 0 {
		return nil
	}
	return producers.Append(nil)
}

// parseProducers decodes a ProducerSnapshot. Error: ErrCorrupt.
func parseProducers(snapshot []byte) (producer.Table, error) {
	if len(snapshot) == 0 {
		return producer.Table{}, nil
	}
	producers, rest, err := producer.Parse(snapshot)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the producer snapshot", len(rest))
	}
	if err != nil {
		return producer.Table{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return producers, nil
}

// Stable returns the last stable offset for a high watermark, which is capped at FlushedEnd. Every record below it is
// either not transactional or in a transaction that ended below the high watermark. The result is at least StartOffset.
// If high is lower than in an earlier call, even before a restart but not before a Truncate, transactions decided below
// the higher value still count as decided. It does no I/O.
//
// A read_committed fetch calls
//
//	stable := l.Stable(highWatermark)
//	span, err := l.Read(from, stable, maxBytes)
//	aborted, err := l.Aborted(nil, from, span.Next())
//
// in this order and returns all three results. The stored bytes are sent unchanged, and the consumer skips the aborted
// records.
func (l *Log) Stable(high batch.Offset) batch.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	// E3; an open transaction may have begun below the start
	return max(l.core.Start, l.state.LastStable(min(high, l.core.Flushed)))
}

// AbortedTxn is an aborted transaction. read_committed consumers skip its producer's transactional records in [First,
// Last). Last is the offset of its marker.
type AbortedTxn = txn.Aborted

// Aborted appends to dst the aborted transactions that have records in [from, upper), in marker order. upper must not
// exceed the result of Stable. It does no I/O, and allocates only to grow dst. It returns ErrOffsetOutOfRange if from
// has since been trimmed, or ErrClosed. After an error dst is unchanged, and the caller must not serve what it read.
func (l *Log) Aborted(dst []AbortedTxn, from, upper batch.Offset) ([]AbortedTxn, error) {
	out := dst
	for at := from; ; {
		x, next, err := l.segments.abortedFrom(from, at)
		if err != nil {
			return dst, err
		}
		var done bool
		if out, done = x.Collect(out, at, upper); done || next == batch.NoOffset {
			return out, nil
		}
		at = next // by offset, because compaction may merge segments meanwhile
	}
}

// abortedFrom returns the first nonempty aborted-transaction index at or after the segment that holds at, and the base
// offset of the following segment, or NoOffset.
func (s *segmentList) abortedFrom(from, at batch.Offset) (found txn.Index, next batch.Offset, err error) {
	l := s.l
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(s.list) == 0:
		return found, 0, fmt.Errorf("%w: %s", ErrClosed, l.name)
	case from < l.core.Start:
		return found, 0, fmt.Errorf("%w: %s begins at %d, asked for %d", ErrOffsetOutOfRange, l.name, l.core.Start, from)
	}
	i := sort.Search(len(s.list), func(i int) bool { return s.list[i].seg.Base > at }) - 1
	for i = max(i, 0); i < len(s.list); i++ {
		if some := s.list[i].seg.Aborted(); some.Len() > 0 {
			next = batch.NoOffset
			if i+1 < len(s.list) {
				next = s.list[i+1].seg.Base
			}
			return *some, next, nil // the copy is immutable
		}
	}
	return found, batch.NoOffset, nil
}

// MinProducerExpiration is how long a producer's state survives any number of other producers. Clients stop retrying
// after two minutes by default (delivery.timeout.ms).
const MinProducerExpiration = 5 * time.Minute

// maxRecentProducers is the Limit of one log. With its reserve it stays within what an eviction keeps, so that no replica
// evicts a recent producer.
const maxRecentProducers = producer.MaxKept / 5 * 4 / 1000 * 1000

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

func exhausted(p enginectl.ProducerPool) bool { return p.Used >= p.Limit+(p.Limit+3)/4 }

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

func (x *producerTotals) wakeHousekeeper() {
	select {
	case x.crowded <- struct{}{}:
	default:
	}
}

// Expiration runs every ten minutes, as in Kafka, or after a fraction of the expiration time if that is shorter.
const (
	expiryInterval = 10 * time.Minute
	expiryDivisor  = 16

	crowdedExpiryInterval = 10 * time.Second // while new producers arrive beyond Options.MaxProducers
)

// SetProducerExpiration sets how long each log keeps an idle idempotent producer's state, which it needs to recognize
// retries. For a producer with an open transaction, the time starts when the transaction ends.
func (e *Engine) SetProducerExpiration(d time.Duration) { e.housekeeper.expiration.Store(int64(d)) }

// expireProducers updates every log's producer clock, and periodically expires producers. The clock is the start time
// plus the monotonic time since, so a wall clock jump makes no producer older.
func (x *housekeeper) expireProducers(elapsed time.Duration) {
	e := x.e
	logs, known, now, after := e.catalog.open(), 0, e.producers.setClock(elapsed), time.Duration(x.expiration.Load())
	for _, l := range logs {
		l.mu.Lock()
		l.state.Producers.SetTime(now)
		known += l.state.Producers.Len()
		l.mu.Unlock()
	}
	defer func() { e.producers.known.Store(int64(known)) }()
	most := cmp.Or(int(e.producers.target.Swap(0)), e.o.MaxProducers)
	if known <= most && elapsed-x.lastExpiry < min(after/expiryDivisor, expiryInterval) {
		return
	}
	x.lastExpiry = elapsed
	if lag := now.Sub(e.vol.SteadyTime()); lag > e.o.MaxClockJump { // downtime counts only once it is accepted
		after = max(after, after+lag) // the sum may overflow
	}
	for asked := after; ; after = max(after/2, MinProducerExpiration) {
		known = 0
		for _, l := range logs {
			l.mu.Lock()
			l.state.ExpireProducers(after)
			known += l.state.Producers.Len()
			l.mu.Unlock()
		}
		if known > most && after > MinProducerExpiration {
			continue
		}
		if after < asked {
			e.o.Logger.Warn("too many producer IDs; expiring them early. Reuse producers or lower producer.id.expiration.ms",
				"remembered", known, "after", after)
		}
		return
	}
}
