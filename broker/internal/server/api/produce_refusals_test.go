package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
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
	expect(1, wire.CodeNotEnoughReplicas) // the log does not know the producer, and would accept any sequence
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

// A quota keeps the batch behind a refused one unread for longer than the window. It must not overtake then.
func TestThrottlingExtendsRefusalWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		p := f.partition(t)
		produce := func(sequence batch.Sequence) wire.ErrorCode {
			b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
			b.Add(time.UnixMilli(1), nil, nil)
			var resp wire.ProduceResponse
			f.call(t, 9, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{Name: []byte("t"),
				Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: 1, Replicas: []int32{0, 1}, ISR: []int32{0}, MinISR: 2})
		f.session.(*session).mute(3 * refusalWindow)
		produce(0)
		p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: 2, Replicas: []int32{0}, ISR: []int32{0}, MinISR: 1})
		time.Sleep(3 * refusalWindow)
		if got := produce(1); got != wire.CodeNotEnoughReplicas {
			t.Errorf("after the throttling: %v", got)
		}
		time.Sleep(refusalWindow)
		if got := produce(1); got != wire.CodeNone {
			t.Errorf("after the window: %v", got)
		}
	})
}

// The window starts at a batch's latest refusal.
func TestRepeatedRefusalExtendsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refused refusedBatches
		record := func(sequence batch.Sequence, err error) error {
			b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
			b.Add(time.UnixMilli(1), nil, nil)
			return refused.record(new(Server), &wire.ProduceRequestTopic{Name: []byte("t")},
				&wire.ProduceRequestPartition{Records: b.Batch()}, err)
		}
		for range 2 {
			_ = record(1, partition.ErrNotEnoughReplicas)
			time.Sleep(refusalWindow * 3 / 4)
		}
		if err := record(2, engine.ErrOutOfOrderSequence); err != partition.ErrNotEnoughReplicas {
			t.Errorf("the next batch got %v", err)
		}
	})
}

// However many batches a connection has refused, the batch behind any of them is refused too.
func TestNoRefusalIsForgottenWithinItsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refused refusedBatches
		topic := &wire.ProduceRequestTopic{Name: []byte("t")}
		batchAt := func(sequence batch.Sequence) batch.Batch {
			b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
			b.Add(time.UnixMilli(1), nil, nil)
			return b.Batch()
		}
		for round := range int32(2) {
			for i := range int32(3 * maxRefusals) {
				_ = refused.record(new(Server), topic, &wire.ProduceRequestPartition{PartitionIndex: i, Records: batchAt(0)},
					engine.ErrTooManyProducers)
			}
			for i := range int32(3 * maxRefusals) {
				if refused.predecessorError(topic, i, batchAt(1)) == nil || refused.predecessorError(topic, i, batchAt(0)) != nil {
					t.Fatalf("round %d, partition %d: the next batch passes, or the retry does not", round, i)
				}
			}
			time.Sleep(refusalWindow)
			if err := refused.predecessorError(topic, 2*maxRefusals, batchAt(1)); err != nil || len(refused.of) > maxRefusals {
				t.Errorf("after the window: %v, with %d entries", err, len(refused.of))
			}
		}
	})
}
