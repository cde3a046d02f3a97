package api

import (
	"errors"
	"hash/maphash"

	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// A connection tracks uncommitted batches by stream, which is a pair of a producer and a partition. It may track one
// stream for each partition of the cluster, and spareStreams more.
const spareStreams = 1000

// predecessorError refuses a batch whose predecessor was refused. Its value is the predecessor's error code.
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
func (r *request) remembersProducer(topic string, p *partition.Partition, b batch.Batch) bool {
	// Under transaction version 2, each transaction has its own epoch, and an open one does not expire. Kafka has this rule too.
	if b.Transactional() && r.version >= 12 {
		return true
	}

	image, id := r.s.Store.Image(), b.ProducerID()
	kept := func(id batch.ProducerID) bool { return image.KeepsBatchesOf(topic, id) }
	// In the first leader epoch, no batch can be in flight to an earlier leader, so there is no reason to be stricter than Kafka.
	if p.Epoch() == 0 || !kept(id) {
		return false
	}

	// The state of a recently created producer cannot have expired yet.
	if image.IsNewProducer(id, r.s.Clock.Stamp()) &&
		r.s.Topics.Live().View().Long("producer.id.expiration.ms") >= engine.MinProducerExpiration.Milliseconds() {
		return true
	}

	// An older producer is remembered if the log has never forgotten any producer.
	pools, unknown := p.Log().ProducerPools(id)
	return unknown && pools[0].Used <= maxCountedProducers && knowsAllProducers(p.Log(), kept)
}

// These bound the work that one batch causes in knowsAllProducers.
const (
	maxCountedProducers = 1000
	maxCountAttempts    = 16
)

// knowsAllProducers reports whether the sequences of a log's producers add up to its end offset. Then no record is a forgotten
// producer's, whatever restarts and retention the log has seen. kept says whether a producer's sequence counts only this log's records.
func knowsAllProducers(log *engine.Log, kept func(batch.ProducerID) bool) bool {
	for range maxCountAttempts {
		end, records := log.EndOffset(), batch.Offset(0)
		for _, producer := range log.Producers() {
			if kept(producer.ID) {
				records += batch.Offset(producer.LastSequence) + 1
			}
		}
		// A concurrent append makes the sum too high.
		if records < end || log.EndOffset() == end {
			return records == end
		}
	}
	return false
}

// recordResult notes the result of appending a batch, and returns the error for the client.
func (a *ack) recordResult(err error) error {
	var result inflight.Result
	if err != nil {
		result = inflight.Result{Code: produceCode(a.p.s, err), UnknownSequence: errors.Is(err, engine.ErrUnknownSequence)}
	}
	if code := a.arrival.Record(result); code != result.Code {
		return predecessorError(code)
	}
	return err
}
