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
// Only the producer can tell, and a retriable error makes it do so, because it retries from its oldest unacknowledged batch.
// So the log refuses an unknown producer's batch unless its sequence is 0, and this package watches what comes next:
//
//	predecessor lost          2 refused, 3 refused, 0 accepted, 1 accepted, 2 accepted, 3 accepted
//	predecessor acknowledged  2 refused, 3 refused, 2 accepted, 3 accepted
//
// KafkaJS and Sarama do not retry in order, so the connection supplies the evidence for them (Arrivals): a batch is the oldest
// unless its predecessor has arrived on the same connection and is not committed. That also holds for an old librdkafka, which
// can look like them, because it resolves all requests in flight before it uses another connection. It does not hold for the Java
// client, which sends to a new leader at once.
//
// Two designs were rejected. Remembering only the refused predecessor misses one that went to another broker, or that was
// appended and then truncated. A final error, such as UNKNOWN_PRODUCER_ID, aborts an innocent producer's transaction, and
// is fatal to librdkafka if the batch was a retry.
//
// # Invariants
//
//	F1  Apart from F4, a log accepts an unknown sequence only if it has refused that batch before, on the same connection and in
//	    the same leader epoch, and no lower sequence has arrived there since.
//	F2  Forgetting a refusal is safe: it costs the producer a retry.
//	F3  A batch behind a refused one gets a retriable error, and not OUT_OF_ORDER_SEQUENCE_NUMBER, which would fail the
//	    producer, or make it reset its sequences and write duplicates. A retry that begins with a gap does get that error.
//	F4  A client that is spared the retry never overtakes an uncommitted predecessor on its connection, whether that was refused
//	    or truncated.
package inflight

import (
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Batch identifies a batch of an idempotent producer.
type Batch struct {
	Key      uint64 // identifies the partition and the producer ID
	Epoch    batch.ProducerEpoch
	Sequence batch.Sequence // of its first record
}

// Result is what became of an attempt to append a batch.
type Result struct {
	Code wire.ErrorCode
	// UnknownSequence means that the log has refused the batch because it does not know the producer's sequence.
	UnknownSequence bool
	LeaderEpoch     batch.Epoch // set with UnknownSequence
}

// Refusals holds the refused batches of one connection that their producers have yet to retry. The zero value is empty.
type Refusals struct {
	of map[uint64]refusal
}

// refusal describes a run of refused batches with increasing sequences.
type refusal struct {
	epoch batch.ProducerEpoch
	code  wire.ErrorCode // of the first batch
	last  batch.Sequence

	// unknown is the first of them that the log has refused for its unknown sequence in leaderEpoch, unless that is NoEpoch.
	unknown     batch.Sequence
	leaderEpoch batch.Epoch
}

// Len returns the number of partitions with a refusal, counted for each producer.
func (x *Refusals) Len() int { return len(x.of) }

// Forget drops all refusals (F2).
func (x *Refusals) Forget() { x.of = nil }

// Oldest returns the leader epoch in which b is known to be its producer's oldest unacknowledged batch, or NoEpoch (F1).
func (x *Refusals) Oldest(b Batch) batch.Epoch {
	if r, ok := x.of[b.Key]; ok && r.epoch == b.Epoch && r.unknown == b.Sequence {
		return r.leaderEpoch
	}
	return batch.NoEpoch
}

// Record notes the result of a batch, and returns the code for its producer. It must see every batch in the order of the
// connection, except that successes may be omitted while Len is 0.
func (x *Refusals) Record(b Batch, result Result) wire.ErrorCode {
	r, ok := x.of[b.Key]
	behind, code := ok && r.epoch == b.Epoch && follows(b.Sequence, r.last), result.Code
	if behind && code == wire.CodeOutOfOrderSequenceNumber { // F3
		code = r.code
	}
	if !retriable(code) {
		delete(x.of, b.Key)
		if len(x.of) == 0 {
			x.Forget() // a map does not shrink
		}
		return code
	}
	if !behind {
		r = refusal{epoch: b.Epoch, code: code, leaderEpoch: batch.NoEpoch}
	}
	if result.UnknownSequence && r.leaderEpoch != result.LeaderEpoch {
		r.unknown, r.leaderEpoch = b.Sequence, result.LeaderEpoch
	}
	r.last = b.Sequence
	if x.of == nil {
		x.of = map[uint64]refusal{}
	}
	x.of[b.Key] = r
	return code
}

// follows reports whether sequence a is after b. Sequences wrap around.
func follows(a, b batch.Sequence) bool {
	ahead := (a - b) & math.MaxInt32
	return ahead > 0 && ahead <= math.MaxInt32/2
}

// retriable reports whether a producer resends the same batch after this code.
func retriable(code wire.ErrorCode) bool {
	switch code {
	case wire.CodeNotLeaderOrFollower, wire.CodeNotEnoughReplicas, wire.CodeKafkaStorageError,
		wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicID, wire.CodeConcurrentTransactions:
		return true
	}
	return false
}
