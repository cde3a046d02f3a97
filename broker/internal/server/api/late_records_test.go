package api

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Records that follow their transaction's marker would start a hanging transaction (KIP-890).
func TestMarkerDuringVerificationRejectsTheRecords(t *testing.T) {
	id := "x"
	for topic, write := range map[string]func(*testing.T, *fixture, wire.InitProducerIDResponse) wire.ErrorCode{
		"t": func(t *testing.T, f *fixture, p wire.InitProducerIDResponse) wire.ErrorCode {
			b := batch.Builder{ProducerID: batch.ProducerID(p.ProducerID), ProducerEpoch: batch.ProducerEpoch(p.ProducerEpoch),
				Sequenced: true, Transactional: true}
			b.Add(time.Now(), nil, []byte("v"))
			var resp wire.ProduceResponse
			f.call(t, 9, &wire.ProduceRequest{TransactionalID: []byte(id), Acks: -1, TimeoutMs: 30_000, Topics: []wire.ProduceRequestTopic{
				{Name: []byte("t"), Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}}, &resp)
			return resp.Topics[0].Partitions[0].ErrorCode
		},
		topics.OffsetsTopic: func(t *testing.T, f *fixture, p wire.InitProducerIDResponse) wire.ErrorCode {
			var resp wire.TxnOffsetCommitResponse
			f.call(t, 2, &wire.TxnOffsetCommitRequest{TransactionalID: id, GroupID: "g", GenerationID: -1, ProducerID: p.ProducerID,
				ProducerEpoch: p.ProducerEpoch, Topics: []wire.TxnOffsetCommitRequestTopic{
					{Name: "t", Partitions: []wire.TxnOffsetCommitRequestPartition{{CommittedOffset: 1}}}}}, &resp)
			return resp.Topics[0].Partitions[0].ErrorCode
		},
	} {
		t.Run(topic, func(t *testing.T) {
			f := newFixture(t)
			if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: 1}); err != nil {
				t.Fatal(err)
			}
			var p wire.InitProducerIDResponse
			f.call(t, 4, &wire.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMs: 60_000, ProducerID: -1,
				ProducerEpoch: -1}, &p)
			f.call(t, 3, &wire.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				Topics: []wire.AddPartitionsToTxnRequestTopic{{Name: "t", Partitions: []int32{0}}}}, new(wire.AddPartitionsToTxnResponse))
			f.call(t, 3, &wire.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				GroupID: "g"}, new(wire.AddOffsetsToTxnResponse))
			target, err := f.Topics.Topic(topic).Partition(0)
			if err != nil {
				t.Fatal(err)
			}

			locate := f.Txns.Any.Locate
			f.Txns.Any.Locate = func(id string) dispatch.Location {
				_, _ = partition.Leader{Partition: target}.AppendMarker(batch.ProducerID(p.ProducerID),
					batch.ProducerEpoch(p.ProducerEpoch), false, func() error { return nil })
				return locate(id)
			}
			end := target.Log().EndOffset()
			if code := write(t, f, p); code == wire.CodeNone || target.Log().EndOffset() != end {
				t.Errorf("after a marker: %v, and the log grew from %d to %d", code, end, target.Log().EndOffset())
			}
			f.Txns.Any.Locate = locate
			if code := write(t, f, p); code != wire.CodeNone {
				t.Errorf("without a marker: %v", code)
			}
		})
	}
}
