// Package inflight keeps the batches that an idempotent producer has in flight in order, when one of them is refused. It is
// pure: it has no clock, lock or I/O.
//
// A producer sends up to five batches to a partition without waiting. If the first is refused or truncated, the log must
// not accept the second: librdkafka takes its success as the first one's acknowledgement, and never sends that again. A log
// that knows the producer's sequence sees the gap. A log that does not know it cannot tell these two apart:
//
//   - The predecessor is not acknowledged, and the producer must send it first.
//   - The predecessor was acknowledged, and the log has forgotten it or never had it: the state has expired, the topic was
//     re-created, or the producer comes from another cluster. The producer will never send it again.
//
// Kafka assumes the second. So does this broker, unless it has evidence of the first. A Tracker supplies the evidence of one
// connection. That suffices for a client that resolves its requests in flight before it uses another connection, as librdkafka
// does. The Java client sends to a new leader at once, so the caller adds whether the log can have forgotten the producer at all.
//
// Two designs were rejected, because they harm the producers that the log has only forgotten. A final error, such as
// UNKNOWN_PRODUCER_ID, aborts their transactions. A retriable error would show which batch a producer retries first, but several
// clients reorder their records after it.
//
// # Invariants
//
//	F1  A batch never overtakes an uncommitted predecessor on its connection, whether that was refused or truncated.
//	F2  A connection never holds back a batch whose predecessor it has seen committed, or failed for good.
//	F3  A batch behind a refused or truncated one gets the same retriable error, and not OUT_OF_ORDER_SEQUENCE_NUMBER, which would
//	    fail the producer, or make it reset its sequences and write duplicates. A retry that begins with a gap does get that error.
package inflight

import (
	"cmp"
	"maps"
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Batch identifies a batch of an idempotent producer.
type Batch struct {
	Key         uint64 // identifies the topic, the partition and the producer ID
	AnyTopicKey uint64 // like Key, but without the topic
	Epoch       batch.ProducerEpoch
	First, Last batch.Sequence
}

// Result is what became of an attempt to append a batch.
type Result struct {
	Code wire.ErrorCode
	// UnknownSequence means that the batch is out of order only because of Arrival.InSequence.
	UnknownSequence bool
}

// Tracker follows the batches of one connection. Only the connection's reader may use it. The zero value is empty.
type Tracker struct {
	streams  map[uint64]*stream
	arrivals uint64 // numbers the batches, from 1

	// These belong to the latest batch.
	last            *stream
	lastAnyTopicKey uint64
}

// stream is what one producer has sent to one partition in one epoch.
type stream struct {
	epoch batch.ProducerEpoch
	next  batch.Sequence // the sequence after the highest one that has arrived

	// These describe the latest batch that was appended, or that the producer will retry.
	refusal     wire.ErrorCode // the error for the batches behind it; CodeNone if it was appended
	first, last batch.Sequence
	number      uint64

	committed atomic.Uint64 // the highest number of a committed batch
}

// outstanding reports whether the latest batch still awaits its commit or a retry.
func (s *stream) outstanding() bool { return s.committed.Load() < s.number }

// holdsBack reports whether b is behind an outstanding batch. It checks a range, because a producer may send a new batch between
// the retries of two earlier ones.
func (s *stream) holdsBack(b Batch) bool {
	return s.outstanding() && s.epoch == b.Epoch && follows(b.First, s.first) && !follows(b.First, s.next)
}

// predecessor is what a connection knows about the batch before an arriving one.
type predecessor uint8

const (
	resolved    predecessor = iota // it is committed, has failed for good, or does not exist
	outstanding                    // it awaits its commit or a retry
	unseen                         // it may have gone through another connection
)

// Arrival is a batch that a connection has received. The zero value is for a batch that is not tracked.
type Arrival struct {
	stream      *stream
	number      uint64
	first, last batch.Sequence
	predecessor predecessor
}

// Arrive registers a batch, and finds out what the connection knows about its predecessor. The caller must pass every
// batch in the order of the connection, and call Record for each before the next arrives. The Tracker keeps at most
// twice limit keys, and F1 holds while at most limit of them have uncommitted batches.
func (t *Tracker) Arrive(b Batch, limit int) Arrival {
	// If the previous batch was refused for its topic ID, store its stream where addStream finds it under a new ID.
	if t.last != nil && t.last.refusal == wire.CodeUnknownTopicID {
		t.put(t.lastAnyTopicKey, t.last, limit)
	}

	t.arrivals++
	s, before := t.streams[b.Key], unseen
	switch {
	case s == nil || s.epoch != b.Epoch:
		s = t.addStream(b, limit)
		if s.outstanding() {
			before = outstanding
		}
	case s.holdsBack(b):
		before = outstanding
	case b.First == s.next:
		before = resolved
	}

	// A retry does not move the end of the stream back while later batches are outstanding.
	if next := b.Last.Add(1); follows(next, s.next) || !s.outstanding() {
		s.next = next
	}
	t.last, t.lastAnyTopicKey = s, b.AnyTopicKey
	return Arrival{s, t.arrivals, b.First, b.Last, before}
}

// addStream begins the stream of b. A re-created topic has a new ID, and so a new Key, and the broker no longer knows the name that
// the old ID had. So the stream continues one that was refused for its topic ID, if the sequences match.
func (t *Tracker) addStream(b Batch, limit int) *stream {
	s := &stream{epoch: b.Epoch, next: b.First}
	if old := t.streams[b.AnyTopicKey]; old != nil && old.refusal == wire.CodeUnknownTopicID && old.holdsBack(b) {
		s.next = old.next
		s.refusal = old.refusal
		s.first = old.first
		s.number = old.number
	}
	t.put(b.Key, s, limit)
	return s
}

// put stores a stream. If the map is full, it first evicts the streams without an outstanding batch, and all of them if
// more than limit remain.
func (t *Tracker) put(key uint64, s *stream, limit int) {
	if t.streams == nil {
		t.streams = map[uint64]*stream{}
	}
	if len(t.streams) >= 2*limit {
		maps.DeleteFunc(t.streams, func(_ uint64, s *stream) bool { return !s.outstanding() })
		if len(t.streams) > limit {
			clear(t.streams)
		}
	}
	t.streams[key] = s
}

// InSequence reports whether the log must refuse the batch unless it has the predecessor (F1, F2). If the connection has no
// evidence, it asks remembered whether the log would still know any batch that the producer had committed.
func (a *Arrival) InSequence(remembered func() bool) bool {
	return a.predecessor == outstanding || (a.predecessor == unseen && a.first != 0 && remembered())
}

// Record notes the result of the append, and returns the code for the producer.
func (a *Arrival) Record(result Result) wire.ErrorCode {
	s, code := a.stream, result.Code
	if s == nil {
		return code
	}

	// A batch behind a refused or truncated one gets that one's retriable error, instead of the error for a gap (F3).
	if a.predecessor == outstanding && code == wire.CodeOutOfOrderSequenceNumber {
		// If the predecessor was appended and the log lacks it, a leader change has truncated it.
		if result.UnknownSequence || (s.refusal == wire.CodeNone && a.first == s.last.Add(1)) {
			code = wire.CodeNotLeaderOrFollower
		}
		code = cmp.Or(s.refusal, code)
	}

	// Remember the batch if it was appended or will be retried, because the next ones must not overtake it (F1).
	switch {
	case code == wire.CodeCorruptMessage,
		code == wire.CodeMessageTooLarge && a.first != a.last, // the producer may split the batch (KIP-126)
		code == wire.CodeOutOfOrderSequenceNumber && result.UnknownSequence:
		// The producer may retry, but these errors are about one batch, so the next ones get the error for a gap.
		s.refusal = wire.CodeOutOfOrderSequenceNumber
		s.first, s.last, s.number = a.first, a.last, a.number
	case code == wire.CodeNone, code.Retriable(), code == wire.CodeConcurrentTransactions:
		s.refusal = code
		s.first, s.last, s.number = a.first, a.last, a.number
	case a.predecessor != outstanding:
		// The batch has failed for good and nothing is ahead of it, so the next one is not held back (F2).
		s.number = 0
	}
	return code
}

// Commit notes that the batch is committed. Any goroutine may call it, even before Record.
func (a *Arrival) Commit() {
	for s := a.stream; s != nil; {
		highest := s.committed.Load()
		if highest >= a.number || s.committed.CompareAndSwap(highest, a.number) {
			return
		}
	}
}

// follows reports whether sequence a is after b. Sequences wrap around.
func follows(a, b batch.Sequence) bool {
	ahead := (a - b) & math.MaxInt32
	return ahead > 0 && ahead <= math.MaxInt32/2
}
