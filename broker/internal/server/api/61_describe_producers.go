package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// describeProducers lists each partition's producers and their open transactions (KIP-664).
func describeProducers(r *request) (listen.Pending, error) {
	var req wire.DescribeProducersRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.DescribeProducersResponse{Topics: make([]wire.DescribeProducersResponseTopic, len(req.Topics))}
	repeat := repeated[group.TopicPartition]()
	for i, t := range req.Topics {
		t.PartitionIndexes = slices.DeleteFunc(t.PartitionIndexes,
			func(p int32) bool { return repeat(group.TopicPartition{Topic: t.Name, Partition: p}) })
		out := &resp.Topics[i]
		out.Name = t.Name
		out.Partitions = make([]wire.DescribeProducersResponsePartition, len(t.PartitionIndexes))

		// As in Kafka, the name is validated before authorization. An invalid name reveals nothing.
		denied := topics.CheckName(t.Name)
		if denied == nil {
			denied = r.authorize(acl.Read, acl.Topic, t.Name)
		}

		topic := r.s.Topics.Topic(t.Name)
		for j, index := range t.PartitionIndexes {
			part := &out.Partitions[j]
			part.PartitionIndex = index
			var p *partition.Partition
			err := denied
			if err == nil {
				p, err = partitionOf(topic, t.Name, index)
			}
			if err != nil {
				part.ErrorCode, part.ErrorMessage = r.s.codeOf(err), message(err)
				continue
			}

			part.ActiveProducers = producersOf(p)
			one := []wire.DescribeProducersResponseTopic{{Partitions: out.Partitions[j : j+1]}}
			if err := r.admitListed(&wire.DescribeProducersResponse{Topics: one}); err != nil {
				part.ErrorCode, part.ErrorMessage, part.ActiveProducers = r.s.codeOf(err), message(err), nil
			}
		}
	}
	return r.respond(resp), nil
}

func partitionOf(t *topics.Topic, name string, index int32) (*partition.Partition, error) {
	if t == nil {
		return nil, noTopic(name)
	}
	return t.Partition(index)
}

func producersOf(p *partition.Partition) (out []wire.DescribeProducersResponseProducer) {
	for _, s := range p.Log().Producers() {
		out = append(out, wire.DescribeProducersResponseProducer{
			ProducerID: int64(s.ID), ProducerEpoch: int32(s.Epoch), LastSequence: int32(s.LastSequence), LastTimestamp: lastTimestamp(p, s),
			CoordinatorEpoch:      s.Coordinator,
			CurrentTxnStartOffset: int64(s.TxnStart),
		})
	}
	return out
}

// lastTimestamp reads the timestamp of a producer's last batch. It returns -1 if the batch is gone.
func lastTimestamp(p *partition.Partition, s engine.ProducerState) int64 {
	span, err := p.Read(s.Last, p.HighWatermark(), 1)
	if err != nil {
		return -1
	}

	defer span.Release()
	b, err := span.AppendTo(nil)
	if err != nil {
		return -1
	}
	if one, err := batch.First(b); err == nil && one.ProducerID() == s.ID {
		return one.MaxTimestamp()
	}
	return -1
}
