package api

import (
	"errors"
	"maps"
	"math"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// refusedBatches remembers, per idempotent producer and partition, the first batch that a connection refused with a
// retriable error. The batches pipelined behind it are out of sequence, but saying so would fail the producer, or make
// it reset its sequence and write duplicates. They get the first batch's error instead, and the producer retries them
// all in order. Only the connection's reader uses it.
type refusedBatches struct {
	of       map[refusalKey]refusal
	overflow refusal // the latest that did not fit
	purged   time.Time
	muted    time.Duration // how long the connection has been muted so far; the reader keeps it current
}

// now reads a clock that stops while the connection is muted, because pipelined batches wait unread for that long.
func (x *refusedBatches) now() time.Time { return time.Now().Add(-x.muted) }

type refusalKey struct {
	name     string
	id       wire.UUID
	index    int32
	producer batch.ProducerID
}

type refusal struct {
	epoch    batch.ProducerEpoch
	sequence batch.Sequence
	err      error
	at       time.Time
}

// refusalWindow is how long after a refusal the batches pipelined behind it may arrive.
const refusalWindow = 2 * time.Second

// maxRefusals bounds the entries per connection.
const maxRefusals = 1000

// predecessorError returns the error of a refused batch that precedes b, or nil. A log that does not know the producer
// yet would accept b, and then never accept its predecessor.
func (x *refusedBatches) predecessorError(t *wire.ProduceRequestTopic, index int32, b batch.Batch) error {
	if len(x.of) == 0 && x.overflow.err == nil || b.ProducerID() == batch.NoProducerID {
		return nil
	}
	old, known := x.of[refusalKey{string(t.Name), t.TopicID, index, b.ProducerID()}]
	if !known && b.BaseSequence() != 0 && x.now().Sub(x.overflow.at) < refusalWindow { // its predecessor may be among those
		return x.overflow.err
	}
	ahead := (b.BaseSequence() - old.sequence) & math.MaxInt32 // sequences wrap around
	if !known || old.epoch != b.ProducerEpoch() || x.now().Sub(old.at) >= refusalWindow || ahead == 0 || ahead > math.MaxInt32/2 {
		return nil
	}
	return old.err
}

// record notes a batch's append result, and returns the error for the client.
func (x *refusedBatches) record(s *Server, t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition, err error) error {
	if err == nil && len(x.of) == 0 {
		return nil
	}
	b, bad := batch.First(part.Records)
	if bad != nil || b.ProducerID() == batch.NoProducerID {
		return err
	}
	at := refusalKey{string(t.Name), t.TopicID, part.PartitionIndex, b.ProducerID()}
	old, known := x.of[at]
	known = known && old.epoch == b.ProducerEpoch() && x.now().Sub(old.at) < refusalWindow
	switch {
	case err == nil:
		delete(x.of, at)
	case errors.Is(err, engine.ErrOutOfOrderSequence):
		if known && old.sequence != b.BaseSequence() {
			return old.err
		}
	case (!known || old.sequence == b.BaseSequence()) && retriable(produceCode(s, err)):
		x.add(at, refusal{b.ProducerEpoch(), b.BaseSequence(), err, x.now()})
	}
	return err
}

// add keeps a refusal, or notes that it could not. It never forgets one within its window.
func (x *refusedBatches) add(at refusalKey, r refusal) {
	if x.of == nil {
		x.of = map[refusalKey]refusal{}
	}
	if len(x.of) >= maxRefusals && r.at.Sub(x.purged) >= refusalWindow/8 {
		x.purged = r.at
		maps.DeleteFunc(x.of, func(_ refusalKey, old refusal) bool { return r.at.Sub(old.at) >= refusalWindow })
	}
	if _, known := x.of[at]; known || len(x.of) < maxRefusals {
		x.of[at] = r
	} else {
		x.overflow = r
	}
}

// retriable reports whether a producer resends the same batch after this code.
func retriable(code wire.ErrorCode) bool {
	switch code {
	case wire.CodeNotLeaderOrFollower, wire.CodeNotEnoughReplicas, wire.CodeKafkaStorageError,
		wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicID,
		wire.CodeConcurrentTransactions:
		return true
	}
	return false
}
