package api

import (
	"errors"
	"hash/maphash"

	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/enginectl"
	"github.com/streambus/streambus/wire"
)

// spareStreams is for how many pairs of a producer and a partition a connection tracks uncommitted batches, beyond one for each
// partition of the cluster.
const spareStreams = 1000

// predecessorError is for a batch behind a refused one. Its value is the code of that refusal.
type predecessorError wire.ErrorCode

func (predecessorError) Error() string {
	return "the previous batch of this producer was not stored; retry in order"
}

var refusalSeed = maphash.MakeSeed()

// identifyBatch identifies a batch. The key is a hash, so that its size does not depend on the topic's name.
func identifyBatch(t *wire.ProduceRequestTopic, index int32, b batch.Batch) inflight.Batch {
	anyTopic := maphash.Comparable(refusalSeed, [2]int64{int64(b.ProducerID()), int64(index)})
	topic := t.Name
	if len(topic) == 0 {
		topic = t.TopicID[:]
	}
	return inflight.Batch{Key: maphash.Comparable(refusalSeed, [2]uint64{anyTopic, maphash.Bytes(refusalSeed, topic)}),
		AnyTopicKey: anyTopic, Epoch: b.ProducerEpoch(), First: b.BaseSequence(), Last: b.LastSequence()}
}

// recordArrival tracks a batch, if it is an idempotent producer's.
func (c *session) recordArrival(t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition) inflight.Arrival {
	b, err := batch.First(part.Records)
	if err != nil || b.ProducerID() == batch.NoProducerID {
		return inflight.Arrival{}
	}
	return c.batches.Arrive(identifyBatch(t, part.PartitionIndex, b), spareStreams+c.s.Store.Image().PartitionCount())
}

// remembersProducer reports whether a partition would still know any earlier batch of b's producer and epoch.
func (r *request) remembersProducer(p *partition.Partition, b batch.Batch) bool {
	// Under transaction version 2, each transaction has its own epoch, and an open one does not expire. Kafka has this rule too.
	if b.Transactional() && r.version >= 12 {
		return true
	}
	// In the first leader epoch, no batch can be in flight to an earlier leader, so there is no reason to be stricter than Kafka.
	return p.Epoch() > 0 && r.s.Store.Image().IsNewProducer(b.ProducerID(), r.s.Clock.Stamp()) &&
		r.s.Topics.Live().View().Long("producer.id.expiration.ms") >= engine.MinProducerExpiration.Milliseconds()
}

// recordResult notes the result of appending a batch, and returns the error for the client.
func (a *ack) recordResult(err error) error {
	var result inflight.Result
	if err != nil {
		result = inflight.Result{Code: produceCode(a.p.s, err), UnknownSequence: errors.Is(err, enginectl.ErrUnknownSequence)}
	}
	if code := a.arrival.Record(result); code != result.Code {
		return predecessorError(code)
	}
	return err
}
