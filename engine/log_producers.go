package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/txn"
)

// A log tracks its idempotent producers and their transactions in Log.state. The functions here update that state, answer
// queries about it, limit the number of producers, and expire the idle ones, in this order.
//
// An append updates the state and the segments' aborted-transaction indexes, so these cover all batches, flushed or not. A
// flush therefore needs no work, and an append sees the batches that are queued before it.
//
// Readers still get correct answers, because they pass a high watermark. A transaction that begins above it has no records
// below it. One whose marker is above it counts as open (txn.T2), and that marker's index entry begins at or above the
// last stable offset.

// apply applies the next batch to the log's state, and counts its producer. The caller holds mu.
func (l *Log) apply(b batch.Batch) (a txn.Aborted, aborted bool) {
	if b.ProducerID() == batch.NoProducerID {
		return l.state.Apply(b)
	}

	// The table dates a write by the time that was set last. The housekeeper's updates may be more than
	// MinProducerExpiration apart, which would make a new write look old, so set the time for each batch.
	producers := &l.state.Producers
	now := l.e.producers.now()
	producers.SetTime(l.writeTime(b, now))
	before := producers.Len()
	a, aborted = l.state.Apply(b)
	producers.SetTime(now)

	// The number of producers falls if a full table has evicted its oldest ones for this one.
	if added := producers.Len() - before; added != 0 {
		l.e.producers.known.Add(int64(added))
		if before == producer.MaxProducers && added < -1 {
			l.e.o.Logger.Warn("too many producer IDs in one log; expiring the oldest early. Reuse producers", "log", l.name,
				"remembered", producers.Len())
		}
	}
	return a, aborted
}

// writeTime returns the time at which the producer of the next batch counts as having written. The caller holds mu.
//
// That time is normally now. A batch that comes from a mirror, or reaches a replica that is catching up, may have been
// produced long ago, so it is dated by its timestamp. Clients choose their timestamps, however, so the producer is dated
// back by at most MinProducerExpiration. It then no longer counts as recent, but its state expires early only if there are
// too many producers.
func (l *Log) writeTime(b batch.Batch, now time.Time) time.Time {
	late := b.ProducerID().Foreign() || (l.replica.follows.Load() && l.replica.catchingUp.Load())
	if !late || b.MaxTimestamp() < 0 {
		return now
	}

	// If the producer expiration is short, date back less, so that the state still lasts long enough for a retry.
	slack := time.Duration(l.e.housekeeper.expiration.Load()) - MinProducerExpiration
	earliest := now.Add(-min(slack, MinProducerExpiration)).UnixMilli()
	return time.UnixMilli(min(max(b.MaxTimestamp(), earliest, l.state.Producers.LastWrite(b.ProducerID())), now.UnixMilli()))
}

// ProducerState is a log's state for one producer.
type ProducerState struct {
	ID    batch.ProducerID
	Epoch batch.ProducerEpoch
	// LastSequence is the sequence number of the producer's newest record, or NoSequence if this epoch has only a marker.
	LastSequence batch.Sequence
	// Last is the base offset of its newest batch, or of the marker that began its epoch.
	Last batch.Offset
	// TxnStart is the first offset of its open transaction, or NoOffset.
	TxnStart batch.Offset
	// Coordinator is the epoch of the coordinator that ended its last transaction, or NoCoordinatorEpoch.
	Coordinator int32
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

// HasSequence reports whether the log knows a producer's next sequence number, and so rejects any other. It does no I/O.
func (l *Log) HasSequence(id batch.ProducerID) bool {
	record, _ := l.Erased()
	l.mu.Lock()
	defer l.mu.Unlock()
	// Below record.Producers, compaction has removed batches of expired producers. A state whose newest batch lies there
	// may have been rebuilt without the producer's real last batch.
	return l.state.Producers.HasSequence(id) && !l.state.Producers.IdleSince(id, record.Producers)
}

// ProducerSnapshot encodes the producer state of the batches below an offset, for a replica that starts there
// (RestartWith). It returns nil if there is none. It does no I/O.
func (l *Log) ProducerSnapshot(below batch.Offset) []byte {
	l.mu.Lock()
	producers := l.state.Producers.Below(below)
	l.mu.Unlock()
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

// Stable returns the last stable offset for a high watermark, which is capped at what ReadAppended serves. Every record below it is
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
	// An open transaction may have begun below the log start offset.
	return max(l.core.Start, l.state.LastStableAbove(l.core.Flushed, min(high, l.readableEnd())))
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
		out, done = x.Collect(out, at, upper)
		if done || next == batch.NoOffset {
			return out, nil
		}
		// Continue by offset and not by index, because compaction may merge segments while the mutex is released.
		at = next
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
			return *some, next, nil // The copy is immutable, so the caller needs no lock.
		}
	}
	return found, batch.NoOffset, nil
}

// MinProducerExpiration is how long a producer's state survives any number of other producers. Clients stop retrying
// after two minutes by default (delivery.timeout.ms).
const MinProducerExpiration = 5 * time.Minute

// maxRecentProducers is the ProducerPool.Limit of one log. A pool admits a quarter more than its limit, and even that is no
// more than an eviction from a full table keeps. No replica therefore evicts a recent producer.
const maxRecentProducers = producer.MaxKept / 5 * 4 / 1000 * 1000

// ProducerPool is one limit on producer state. At Limit, state older than MinProducerExpiration gives way. At a quarter
// above it, Append refuses new producers. The caller can share that reserve among its users.
//
// Only a leader refuses, and never a marker: followers and recovery apply whatever it has accepted.
type ProducerPool struct {
	Of          string // for messages
	Used, Limit int64  // producers, once for each log
}

// admitProducer checks that a leader's batch adds no producer to an exhausted pool. The caller holds mu. Error:
// ErrTooManyProducers.
func (l *Log) admitProducer(b batch.Batch) error {
	// A coordinator's batches and markers have no sequence numbers, and are never refused.
	if b.Control() || b.BaseSequence() == batch.NoSequence {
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

// exhausted reports whether a pool has also used up its reserve, which is a quarter of its limit.
func exhausted(p ProducerPool) bool { return p.Used >= p.Limit+(p.Limit+3)/4 }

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
		l.e.producers.wakeHousekeeper()
	}
	l.state.Producers.SetTime(l.e.producers.now())
	recent := l.state.RecentProducers(MinProducerExpiration, maxRecentProducers)
	return [2]ProducerPool{{Of: "this partition", Used: int64(recent), Limit: maxRecentProducers}, all}, true
}

// ProducerPool returns the pool of all logs. Logs that were opened or dropped count from the next retention check.
func (e *Engine) ProducerPool() ProducerPool {
	return ProducerPool{Of: "this broker", Used: e.producers.known.Load(), Limit: int64(e.o.MaxProducers)}
}

// RecentProducers counts the producers that ReclaimProducers would spare. It visits all of them.
func (e *Engine) RecentProducers() (n int64) {
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		l.state.Producers.SetTime(e.producers.now())
		n += int64(l.state.RecentProducers(MinProducerExpiration, 1))
		l.mu.Unlock()
	}
	return n
}

// ReclaimProducers expires the longest idle producers in the background, until at most keep remain, which must be
// positive. It spares those that may still retry or have an open transaction.
func (e *Engine) ReclaimProducers(keep int64) {
	e.producers.target.Store(keep)
	e.producers.wakeHousekeeper()
}

// producerTotals is what all logs share of their producer state.
type producerTotals struct {
	e *Engine
	// known is the number of producer states in all open logs. Appends adjust it, and the housekeeper recounts it.
	known atomic.Int64
	// origin is the producer clock's time when Volume.Elapsed was 0, in Unix nanoseconds.
	origin atomic.Int64
	// target replaces Options.MaxProducers in the next expiry, unless it is 0.
	target atomic.Int64
	// crowded wakes the housekeeper when there are too many producers.
	crowded chan struct{}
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

	// crowdedExpiryInterval applies instead while new producers arrive beyond Options.MaxProducers.
	crowdedExpiryInterval = 10 * time.Second
)

// SetProducerExpiration sets how long each log keeps an idle idempotent producer's state, which it needs to recognize
// retries. For a producer with an open transaction, the time starts when the transaction ends.
func (e *Engine) SetProducerExpiration(d time.Duration) { e.housekeeper.expiration.Store(int64(d)) }

// expireProducers updates every log's producer clock, and periodically expires producers. The clock is the start time
// plus the monotonic time since, so a wall clock jump makes no producer older.
func (x *housekeeper) expireProducers(elapsed time.Duration) {
	e := x.e
	logs := e.catalog.open()
	now := e.producers.setClock(elapsed)
	after := time.Duration(x.expiration.Load())

	known := 0
	for _, l := range logs {
		l.mu.Lock()
		l.state.Producers.SetTime(now)
		known += l.state.Producers.Len()
		l.mu.Unlock()
	}
	defer func() { e.producers.known.Store(int64(known)) }()

	// An expiry visits every producer, so it runs before its interval has passed only if there are too many.
	limit := cmp.Or(int(e.producers.target.Swap(0)), e.o.MaxProducers)
	if known <= limit && elapsed-x.lastExpiry < min(after/expiryDivisor, expiryInterval) {
		return
	}
	x.lastExpiry = elapsed

	// The producer clock starts from the wall clock, so it includes a downtime or a jump that SteadyTime has not accepted
	// yet. That time must not age any producer. The max guards against an overflow of the sum.
	if lag := now.Sub(e.vol.SteadyTime()); lag > e.o.MaxClockJump {
		after = max(after, after+lag)
	}

	// While too many producers remain, halve the expiration time, but spare those whose clients may still retry.
	for configured := after; ; after = max(after/2, MinProducerExpiration) {
		known = 0
		for _, l := range logs {
			l.mu.Lock()
			l.state.ExpireProducers(after)
			known += l.state.Producers.Len()
			l.mu.Unlock()
		}
		if known > limit && after > MinProducerExpiration {
			continue
		}
		if after < configured {
			e.o.Logger.Warn("too many producer IDs; expiring them early. Reuse producers or lower producer.id.expiration.ms",
				"remembered", known, "after", after)
		}
		return
	}
}
