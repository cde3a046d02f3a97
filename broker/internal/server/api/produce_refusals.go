package api

import (
	"errors"
	"hash/maphash"

	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// spareRefusals is how many refusals a connection keeps beyond one for each partition of the cluster. After a cutover, a
// producer needs one for each partition that it writes to.
const spareRefusals = 1000

// predecessorError is for a batch behind a refused one. Its value is the code of that refusal.
type predecessorError wire.ErrorCode

func (predecessorError) Error() string {
	return "an earlier batch of this producer was refused; retry in order"
}

var refusalSeed = maphash.MakeSeed()

// identifyBatch identifies a batch. The key is a hash, so that a refusal takes 24 bytes whatever the topic's name.
func identifyBatch(t *wire.ProduceRequestTopic, index int32, b batch.Batch) inflight.Batch {
	type key struct {
		name     uint64
		id       wire.UUID
		producer batch.ProducerID
		index    int32
	}
	k := key{maphash.Bytes(refusalSeed, t.Name), t.TopicID, b.ProducerID(), index}
	return inflight.Batch{Key: maphash.Comparable(refusalSeed, k), Epoch: b.ProducerEpoch(), Sequence: b.BaseSequence()}
}

// trackingLimit is how many refusals a connection keeps, and how many arrivals.
func (c *session) trackingLimit() int { return spareRefusals + c.s.Store.Image().PartitionCount() }

// recordArrival is inflight.Arrivals.Add for the clients that mishandle refusals. For others it returns nil and false.
func (r *request) recordArrival(t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition) (_ *inflight.Arrival, oldest bool) {
	b, err := batch.First(part.Records)
	if err != nil || b.ProducerID() == batch.NoProducerID || !r.mishandlesRefusals(b) {
		return nil, false
	}
	return r.session.arrived.Add(identifyBatch(t, part.PartitionIndex, b), b.LastSequence().Add(1), r.session.trackingLimit())
}

// oldestIn is inflight.Refusals.Oldest for a batch of the connection.
func (c *session) oldestIn(t *wire.ProduceRequestTopic, index int32, b batch.Batch) batch.Epoch {
	if c.refused.Len() == 0 {
		return batch.NoEpoch
	}
	return c.refused.Oldest(identifyBatch(t, index, b))
}

// recordResult notes the result of appending a batch, and returns the error for the client.
func (c *session) recordResult(t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition, err error) error {
	if err == nil && c.refused.Len() == 0 {
		return nil
	}
	b, bad := batch.First(part.Records)
	if bad != nil || b.ProducerID() == batch.NoProducerID {
		return err
	}
	result := inflight.Result{Code: produceCode(c.s, err)}
	if unknown, ok := errors.AsType[partition.UnknownSequenceError](err); ok {
		result.UnknownSequence, result.LeaderEpoch = true, unknown.LeaderEpoch
	}
	if c.refused.Len() > c.trackingLimit() {
		c.refused.Forget()
	}
	if code := c.refused.Record(identifyBatch(t, part.PartitionIndex, b), result); code != result.Code {
		return predecessorError(code)
	}
	return err
}
