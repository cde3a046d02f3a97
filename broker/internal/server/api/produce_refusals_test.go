package api

import (
	"testing"
	"testing/synctest"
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

// A log that does not know a producer accepts a later sequence only from a retry that begins with it.
func TestUnknownSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		p := f.partition(t)
		expect := func(when string, sequence batch.Sequence, want int32) {
			t.Helper()
			if got := f.produceSequence(t, 1, sequence); got != want {
				t.Fatalf("%s: sequence %d was accepted %d times, want %d", when, sequence, got, want)
			}
		}
		expect("its predecessor went to another broker", 8, 0)
		time.Sleep(time.Minute)
		expect("much later", 9, 0)
		expect("the retry begins earlier", 7, 0)
		expect("behind that", 8, 0)
		p.SetRole(partition.Role{Epoch: p.Epoch() + 2, Replicas: []int32{0}, ISR: []int32{0}, MinISR: 1})
		expect("after two leader changes", 7, 0)
		f.session.(*session).refused.Forget()
		expect("on another connection", 7, 0)
		expect("behind that", 8, 0)
		expect("the retry", 7, 1)
		expect("behind the retry", 8, 1)
	})
}

// A connection's refusals are bounded, but suffice for a producer that continues in every partition at once.
func TestRefusalsOfManyPartitions(t *testing.T) {
	testenv.SkipSlowRace(t)
	const partitions = spareRefusals + 10
	f := newFixture(t)
	f.produceSequence(t, 3*partitions, 7)
	refused := &f.session.(*session).refused
	if refused.Len() > partitions {
		t.Errorf("%d refusals without a topic", refused.Len())
	}
	refused.Forget()
	if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
	if first, retry := f.produceSequence(t, partitions, 7), f.produceSequence(t, partitions, 7); first != 0 || retry != partitions {
		t.Errorf("%d partitions accepted the first attempt, and %d the retry", first, retry)
	}
}

// KafkaJS and Sarama continue with an unknown sequence at once. The clients that pipeline must not pass for them.
func TestUnknownSequenceExemptions(t *testing.T) {
	const notSent = -1
	for _, c := range []struct {
		client               string
		apiVersions, produce int16
		leaderEpoch          batch.Epoch
		want                 wire.ErrorCode
	}{
		{"KafkaJS at its seed broker", 2, 7, 0, wire.CodeNone},
		{"KafkaJS at another broker", notSent, 7, 0, wire.CodeNone},
		{"sarama", 3, 8, 0, wire.CodeNone},
		{"Sarama configured for Kafka 1.0", notSent, 3, 0, wire.CodeNone},
		{"librdkafka before KIP-511", 0, 7, 0, wire.CodeNotEnoughReplicas},
		{"librdkafka", 3, 7, 0, wire.CodeNotEnoughReplicas},
		{"librdkafka behind a proxy that answers ApiVersions", notSent, 10, 0, wire.CodeNotEnoughReplicas},
		{"Java before KIP-511", 2, 7, batch.NoEpoch, wire.CodeNotEnoughReplicas},
	} {
		t.Run(c.client, func(t *testing.T) {
			f := newFixture(t)
			f.partition(t)
			if c.apiVersions != notSent {
				hello := wire.APIVersionsRequest{ClientSoftwareName: []byte(c.client), ClientSoftwareVersion: []byte("1"), NodeID: -1}
				f.call(t, c.apiVersions, &hello, new(wire.APIVersionsResponse))
			}
			b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: 7}
			b.Add(time.UnixMilli(1), nil, nil)
			records := b.Batch()
			records.Stamp(0, c.leaderEpoch)
			var resp wire.ProduceResponse
			f.call(t, c.produce, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{Name: []byte("t"),
				Partitions: []wire.ProduceRequestPartition{{Records: records}}}}}, &resp)
			if got := resp.Topics[0].Partitions[0].ErrorCode; got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

// produceUnnamed sends one record of producer 5 with leader epoch 0, as KafkaJS and librdkafka do.
func (f *fixture) produceUnnamed(t *testing.T, version int16, sequence batch.Sequence, timestamp int64) wire.ErrorCode {
	t.Helper()
	b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
	b.Add(time.UnixMilli(timestamp), nil, nil)
	records := b.Batch()
	records.Stamp(0, 0)
	var resp wire.ProduceResponse
	f.call(t, version, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{Name: []byte("t"),
		Partitions: []wire.ProduceRequestPartition{{Records: records}}}}}, &resp)
	return resp.Topics[0].Partitions[0].ErrorCode
}

// An old librdkafka behind a proxy looks like KafkaJS. Its second batch must not overtake the first.
func TestExemptClientDoesNotOvertake(t *testing.T) {
	f := newFixture(t)
	expect := func(sequence batch.Sequence, want wire.ErrorCode) {
		t.Helper()
		if got := f.produceUnnamed(t, kafkaJSProduce, sequence, 1); got != want {
			t.Fatalf("sequence %d: got %v, want %v", sequence, got, want)
		}
	}
	expect(0, wire.CodeUnknownTopicOrPartition)
	f.partition(t)
	expect(1, wire.CodeNotEnoughReplicas)
	expect(2, wire.CodeNotEnoughReplicas)
	for sequence := range batch.Sequence(3) {
		expect(sequence, wire.CodeNone)
	}
}

// Two producers that got one ID from two clusters may send equal records, which only their timestamps tell apart.
func TestEqualRecordsOfASharedID(t *testing.T) {
	f := newFixture(t)
	f.partition(t)
	for _, c := range []struct {
		what      string
		version   int16
		timestamp int64
		want      wire.ErrorCode
	}{
		{"the original", 9, 1, wire.CodeNone},
		{"its retry", 9, 1, wire.CodeNone},
		{"another producer", 9, 2, wire.CodeOutOfOrderSequenceNumber},
		{"a retry of KafkaJS", kafkaJSProduce, 2, wire.CodeNone},
	} {
		if got := f.produceUnnamed(t, c.version, 0, c.timestamp); got != c.want {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
	}
}
