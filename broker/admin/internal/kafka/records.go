package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Partition names a partition. TopicID is zero if the cluster reports none.
type Partition struct {
	Topic   string
	TopicID [16]byte
	Index   int32
}

// topicIndex groups the partitions of a request by topic, and resolves the topics of its response, which has either their
// names or their IDs.
type topicIndex struct {
	positions map[string]int
	ids       map[string][16]byte
	names     map[[16]byte]string
}

// add returns the position of a partition's topic in the request, and whether the request lacks that topic so far.
func (x *topicIndex) add(p Partition) (at int, isNew bool) {
	if at, ok := x.positions[p.Topic]; ok {
		return at, false
	}
	if x.positions == nil {
		*x = topicIndex{map[string]int{}, map[string][16]byte{}, map[[16]byte]string{}}
	}
	at = len(x.positions)
	x.positions[p.Topic], x.ids[p.Topic], x.names[p.TopicID] = at, p.TopicID, p.Topic
	return at, true
}

func (x *topicIndex) resolve(name string, id [16]byte, index int32) Partition {
	name = cmp.Or(name, x.names[id])
	return Partition{name, x.ids[name], index}
}

// Cursor is an offset in a partition. A LeaderEpoch of -1 accepts any leader.
type Cursor struct {
	Partition
	LeaderEpoch int32
	Offset      int64
}

// FetchOptions limit a fetch. A broker returns a first batch that exceeds the sizes whole.
type FetchOptions struct {
	Wait                  time.Duration
	Bytes, PartitionBytes int32
	ReadCommitted         bool
}

// Fetched has the partitions of a fetch response. A throttling broker may omit some.
type Fetched map[Partition]*kmsg.FetchResponseTopicPartition

// Fetch reads from partitions that have one leader.
func Fetch(ctx context.Context, leader kmsg.Requestor, o FetchOptions, cursors []Cursor) (Fetched, error) {
	req, topics := kmsg.NewPtrFetchRequest(), topicIndex{}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = Millis(o.Wait), 1, o.Bytes
	if o.ReadCommitted {
		req.IsolationLevel = 1
	}
	for _, c := range cursors {
		at, isNew := topics.add(c.Partition)
		if isNew {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: c.Topic, TopicID: c.TopicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = c.Index, c.LeaderEpoch, c.Offset, o.PartitionBytes
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, p)
	}
	raw, err := leader.Request(ctx, client.ByName(req))
	if err != nil {
		return nil, err
	}
	resp, all := raw.(*kmsg.FetchResponse), Fetched{}
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			all[topics.resolve(t.Topic, t.TopicID, p.Partition)] = &t.Partitions[i]
		}
	}
	return all, kerr.ErrorForCode(resp.ErrorCode)
}

// Payload is record batches for one partition.
type Payload struct {
	Partition
	Batches []byte
}

// Produced has the partitions of a produce response.
type Produced map[Partition]*kmsg.ProduceResponseTopicPartition

// Produce writes to partitions that have one leader, with acks=all unless the leader's client is configured otherwise.
func Produce(ctx context.Context, leader kmsg.Requestor, transactionalID string, timeout time.Duration,
	payloads []Payload) (Produced, error) {
	req, topics := kmsg.NewPtrProduceRequest(), topicIndex{}
	req.Acks, req.TimeoutMillis, req.TransactionID = -1, Millis(timeout), Optional(transactionalID)
	for _, p := range payloads {
		at, isNew := topics.add(p.Partition)
		if isNew {
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: p.Topic, TopicID: p.TopicID})
		}
		t := &req.Topics[at]
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p.Index, Records: p.Batches})
	}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil || resp == nil {
		return nil, err
	}
	all := Produced{}
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			all[topics.resolve(t.Topic, t.TopicID, p.Partition)] = &t.Partitions[i]
		}
	}
	return all, nil
}

// NewProducer requests the ID of an idempotent producer. Beside an error it returns batch.NoProducerID.
func NewProducer(ctx context.Context, via kmsg.Requestor) (batch.ProducerID, batch.ProducerEpoch, error) {
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, via)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return batch.NoProducerID, -1, err
	}
	return batch.ProducerID(resp.ProducerID), batch.ProducerEpoch(resp.ProducerEpoch), nil
}
