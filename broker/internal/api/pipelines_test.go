package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// partition makes a topic, t, and gives its only partition.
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

// TestPipelineBehindARefusedBatch has a partition refuse the first of three batches that an idempotent producer has under way, and take batches
// again before the others come. To be told that those are out of order would end the producer, or have it write twice.
func TestPipelineBehindARefusedBatch(t *testing.T) {
	f := newFixture(t)
	p := f.partition(t)
	produce := func(sequence batch.Sequence) wire.ErrorCode {
		t.Helper()
		b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
		b.Add(time.UnixMilli(1), nil, nil)
		var resp wire.ProduceResponse
		f.ask(t, 9, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{{Name: []byte("t"), Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
		return resp.Topics[0].Partitions[0].ErrorCode
	}
	expect := func(sequence batch.Sequence, want wire.ErrorCode) {
		t.Helper()
		if got := produce(sequence); got != want {
			t.Errorf("batch %d: %v, want %v", sequence, got, want)
		}
	}
	alone := func(version int32) {
		p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: version, Replicas: []int32{0}, ISR: []int32{0}, MinISR: 1})
	}
	few := func(version int32) {
		p.SetRole(partition.Role{Epoch: p.Epoch(), PartitionEpoch: version, Replicas: []int32{0, 1}, ISR: []int32{0}, MinISR: 2})
	}
	few(1)
	expect(0, wire.CodeNotEnoughReplicas)
	alone(2)
	expect(1, wire.CodeNotEnoughReplicas) // the log knows nothing of the producer, and would take any
	expect(0, wire.CodeNone)
	few(3)
	expect(1, wire.CodeNotEnoughReplicas)
	alone(4)
	expect(2, wire.CodeNotEnoughReplicas)
	expect(3, wire.CodeNotEnoughReplicas)
	expect(1, wire.CodeNone)
	expect(2, wire.CodeNone)
	expect(4, wire.CodeOutOfOrderSequenceNumber) // nothing was refused: this is a gap
	expect(3, wire.CodeNone)
}

// TestPipelineRefusedForLong: what comes behind a batch that is refused again and again is known by its last refusal.
func TestPipelineRefusedForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refused refusedBatches
		judge := func(sequence batch.Sequence, err error) error {
			b := batch.Builder{Sequenced: true, ProducerID: 5, BaseSequence: sequence}
			b.Add(time.UnixMilli(1), nil, nil)
			return refused.record(new(Server), &wire.ProduceRequestTopic{Name: []byte("t")}, &wire.ProduceRequestPartition{Records: b.Batch()}, err)
		}
		for range 2 {
			_ = judge(1, partition.ErrNotEnoughReplicas)
			time.Sleep(refusalWindow * 3 / 4)
		}
		if err := judge(2, engine.ErrOutOfOrderSequence); err != partition.ErrNotEnoughReplicas {
			t.Errorf("the batch behind it is told %v", err)
		}
	})
}
