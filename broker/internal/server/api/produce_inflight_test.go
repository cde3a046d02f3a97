package api

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// partition creates topic t and returns its only partition.
func (f *fixture) partition(t *testing.T) *partition.Partition {
	t.Helper()
	topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t"})
	if err != nil {
		t.Fatal(err)
	}
	p, err := topic.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// A partition refuses the first of an idempotent producer's in-flight batches, and recovers before the others arrive.
// Reporting those as out of order would fail the producer or cause duplicates.
func TestPipelineBehindARefusedBatch(t *testing.T) {
	f := newFixture(t)
	p := f.partition(t)
	produce := func(sequence batch.Sequence) wire.ErrorCode {
		t.Helper()
		b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
		b.Add(time.UnixMilli(1), nil, nil)
		var resp wire.ProduceResponse
		f.call(t, 9, &wire.ProduceRequest{Acks: -1,
			Topics: []wire.ProduceRequestTopic{{Name: []byte("t"),
				Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
		got := resp.Topics[0].Partitions[0]
		if got.ErrorCode == wire.CodeOutOfOrderSequenceNumber && got.LogStartOffset != 0 {
			t.Errorf("batch %d: the log start offset is %d, so the producer cannot rule out a loss", sequence, got.LogStartOffset)
		}
		return got.ErrorCode
	}
	expect := func(sequence batch.Sequence, want wire.ErrorCode) {
		t.Helper()
		if got := produce(sequence); got != want {
			t.Errorf("batch %d: %v, want %v", sequence, got, want)
		}
	}
	healthy := func(version int32) {
		p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: version, Replicas: []int32{0}, ISR: []int32{0}, MinISR: 1})
	}
	underMinISR := func(version int32) {
		p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: version, Replicas: []int32{0, 1}, ISR: []int32{0}, MinISR: 2})
	}
	underMinISR(1)
	expect(0, wire.CodeNotEnoughReplicas)
	healthy(2)
	expect(1, wire.CodeNotEnoughReplicas) // the log does not know the producer
	expect(0, wire.CodeNone)
	underMinISR(3)
	expect(1, wire.CodeNotEnoughReplicas)
	healthy(4)
	expect(2, wire.CodeNotEnoughReplicas)
	expect(3, wire.CodeNotEnoughReplicas)
	expect(1, wire.CodeNone)
	expect(2, wire.CodeNone)
	expect(4, wire.CodeOutOfOrderSequenceNumber) // nothing was refused: this is a gap
	expect(3, wire.CodeNone)
}

// produceSequence sends a batch of producer 5 to the first partitions of topic t, and returns how many have accepted it.
func (f *fixture) produceSequence(t *testing.T, partitions int32, sequence batch.Sequence) (accepted int32) {
	t.Helper()
	topic := wire.ProduceRequestTopic{Name: []byte("t")}
	for i := range partitions {
		b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
		b.Add(time.UnixMilli(1), nil, nil)
		topic.Partitions = append(topic.Partitions, wire.ProduceRequestPartition{PartitionIndex: i, Records: b.Batch()})
	}
	var resp wire.ProduceResponse
	f.call(t, 9, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{topic}}, &resp)
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode == wire.CodeNone {
			accepted++
		}
	}
	return accepted
}

// Without evidence of a missing batch, a log accepts any sequence of a producer that it does not know, as in Kafka.
func TestUnknownSequence(t *testing.T) {
	f := newFixture(t)
	f.partition(t)
	f.wantProduce(t, 7, 1, wire.CodeNone)
	f.wantProduce(t, 8, 1, wire.CodeNone)
	f.wantProduce(t, 10, 1, wire.CodeOutOfOrderSequenceNumber)
}

// A connection's refusals are bounded, but suffice for a producer that starts in every partition at once.
func TestRefusalsOfManyPartitions(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	const partitions = 2*spareStreams + 10
	f := newFixture(t)
	topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: partitions})
	if err != nil {
		t.Fatal(err)
	}
	setReplicas := func(version int32, replicas ...int32) {
		for i := range partitions {
			p, _ := topic.Local(i)
			p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: version, Replicas: replicas, ISR: []int32{0}, MinISR: len(replicas)})
		}
	}
	setReplicas(1, 0, 1)
	first := f.produceSequence(t, partitions, 0)
	setReplicas(2, 0)
	second, retry := f.produceSequence(t, partitions, 1), f.produceSequence(t, partitions, 0)
	if first != 0 || second != 0 || retry != partitions {
		t.Errorf("%d partitions accepted the first batch, %d the second, and %d the retry", first, second, retry)
	}
}

// wantProduce sends one record of producer 5 to topic t.
func (f *fixture) wantProduce(t *testing.T, sequence batch.Sequence, timestamp int64, want wire.ErrorCode) {
	t.Helper()
	b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
	b.Add(time.UnixMilli(timestamp), nil, nil)
	var resp wire.ProduceResponse
	f.call(t, 9, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{Name: []byte("t"),
		Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
	if got := resp.Topics[0].Partitions[0].ErrorCode; got != want {
		t.Fatalf("sequence %d: got %v, want %v", sequence, got, want)
	}
}

// A producer's second batch must not overtake a first one that arrived before the topic's creation.
func TestFirstBatchBeforeTopicCreation(t *testing.T) {
	f := newFixture(t)
	f.wantProduce(t, 0, 1, wire.CodeUnknownTopicOrPartition)
	f.partition(t)
	f.wantProduce(t, 1, 1, wire.CodeUnknownTopicOrPartition)
	f.wantProduce(t, 2, 1, wire.CodeUnknownTopicOrPartition)
	for sequence := range batch.Sequence(3) {
		f.wantProduce(t, sequence, 1, wire.CodeNone)
	}
}

// A producer learns the ID of a re-created topic while a batch with the old ID is in flight.
func TestBatchBehindAnOldTopicID(t *testing.T) {
	f := newFixture(t)
	f.partition(t)
	old, current := wire.UUID{1}, wire.UUID(f.Topics.Topic("t").ID)
	for n, c := range []struct {
		producer batch.ProducerID
		topic    wire.UUID
		sequence batch.Sequence
		want     wire.ErrorCode
	}{
		{5, old, 3, wire.CodeUnknownTopicID},
		{6, old, 3, wire.CodeUnknownTopicID},
		{5, current, 4, wire.CodeUnknownTopicID},
		{5, current, 3, wire.CodeNone},
		{5, current, 4, wire.CodeNone},
		{6, current, 3, wire.CodeNone},
		{7, current, 4, wire.CodeNone},
	} {
		b := batch.Builder{Sequenced: true, ProducerID: c.producer, BaseSequence: c.sequence}
		b.Add(time.UnixMilli(1), nil, nil)
		var resp wire.ProduceResponse
		f.call(t, 13, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{TopicID: c.topic,
			Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != c.want {
			t.Errorf("batch %d: got %v, want %v", n, got, c.want)
		}
	}
}

// KafkaJS and Sarama set new timestamps for a retry.
func TestRetryWithNewTimestamps(t *testing.T) {
	f := newFixture(t)
	p := f.partition(t)
	f.wantProduce(t, 0, 1, wire.CodeNone)
	f.wantProduce(t, 0, 2, wire.CodeNone)
	if end := p.Log().EndOffset(); end != 1 {
		t.Errorf("the log has %d records", end)
	}
}

// Under transaction version 2, a transaction begins with sequence 0, even in a log that does not know its producer.
func TestFirstBatchOfATransaction(t *testing.T) {
	f := newFixture(t)
	f.partition(t)
	var producer wire.InitProducerIDResponse
	f.call(t, 4, &wire.InitProducerIDRequest{TransactionalID: new("x"), TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1},
		&producer)
	for n, want := range []wire.ErrorCode{wire.CodeOutOfOrderSequenceNumber, wire.CodeNone} {
		b := batch.Builder{Sequenced: true, Transactional: true, ProducerID: batch.ProducerID(producer.ProducerID),
			ProducerEpoch: batch.ProducerEpoch(producer.ProducerEpoch), BaseSequence: batch.Sequence(1 - n)}
		b.Add(time.UnixMilli(1), nil, nil)
		var resp wire.ProduceResponse
		f.call(t, 12, &wire.ProduceRequest{Acks: -1, TransactionalID: []byte("x"), Topics: []wire.ProduceRequestTopic{{Name: []byte("t"),
			Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("sequence %d: got %v, want %v", 1-n, got, want)
		}
	}
}
