package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A coordinator that gets no response resends a marker, and the original may arrive after the producer has begun its
// next transaction. Under transaction version 1, that transaction has the same epoch.
func TestLateMarkersDoNotEndNextTransaction(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "offsets.topic.num.partitions=1")
	writeLateMarkers(t, b)
	if got := harness.ReadAll(t, b, "t", kgo.ReadCommitted()); !slices.Equal(got, []string{"x", "x", "x"}) {
		t.Errorf("%q", got)
	}
}

// writeLateMarkers commits three records to topic t with numbered markers, and checks that stale markers are fenced.
func writeLateMarkers(t *testing.T, b *harness.Broker) {
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	id := "x"
	var who wire.InitProducerIDResponse
	c.Call(4, &wire.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}, &who)
	var added wire.AddPartitionsToTxnResponse
	c.Call(3, &wire.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: who.ProducerID, ProducerEpoch: who.ProducerEpoch,
		Topics: []wire.AddPartitionsToTxnRequestTopic{{Name: "t", Partitions: []int32{0}}}}, &added)
	var addedOffsets wire.AddOffsetsToTxnResponse
	c.Call(3, &wire.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: who.ProducerID,
		ProducerEpoch: who.ProducerEpoch, GroupID: "g"}, &addedOffsets)
	if who.ErrorCode != 0 || added.Topics[0].Partitions[0].ErrorCode != 0 || addedOffsets.ErrorCode != 0 {
		t.Fatalf("%+v %+v %+v", who, added, addedOffsets)
	}
	sequence := batch.Sequence(0)
	begin := func() { // the coordinator does not see the markers, and treats this as the same transaction
		t.Helper()
		record := batch.Builder{ProducerID: batch.ProducerID(who.ProducerID),
			ProducerEpoch: batch.ProducerEpoch(who.ProducerEpoch), BaseSequence: sequence, Sequenced: true, Transactional: true}
		record.Add(time.UnixMilli(1000), nil, []byte("x"))
		sequence++
		req := harness.ProduceRequest("t", 0, record.Batch())
		req.TransactionalID = []byte(id)
		var produced wire.ProduceResponse
		c.Call(9, req, &produced)
		var committed wire.TxnOffsetCommitResponse
		c.Call(3, &wire.TxnOffsetCommitRequest{TransactionalID: id, ProducerID: who.ProducerID,
			ProducerEpoch: who.ProducerEpoch, GroupID: "g", GenerationID: -1,
			Topics: []wire.TxnOffsetCommitRequestTopic{{Name: "t",
				Partitions: []wire.TxnOffsetCommitRequestPartition{{CommittedOffset: 5}}}}}, &committed)
		if produced.Topics[0].Partitions[0].ErrorCode != 0 || committed.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatalf("%+v %+v", produced, committed)
		}
	}
	end := func(number int64, want wire.ErrorCode) {
		t.Helper()
		var resp wire.WriteTxnMarkersResponse
		c.Call(2, &wire.WriteTxnMarkersRequest{Number: number, Markers: []wire.WriteTxnMarkersRequestMarker{{
			ProducerID: who.ProducerID, ProducerEpoch: who.ProducerEpoch, TransactionResult: true, CoordinatorEpoch: 7,
			Topics: []wire.WriteTxnMarkersRequestTopic{{Name: "t", PartitionIndexes: []int32{0}},
				{Name: "__consumer_offsets", PartitionIndexes: []int32{0}}},
		}}}, &resp)
		for _, at := range resp.Markers[0].Topics {
			if got := at.Partitions[0].ErrorCode; got != want {
				t.Errorf("marker %d, %s: %v, want %v", number, at.Name, got, want)
			}
		}
	}
	begin()
	end(12, wire.CodeNone) // the second one
	end(11, wire.CodeNone) // the first one, while no transaction is open
	begin()
	end(11, wire.CodeTransactionCoordinatorFenced)
	end(12, wire.CodeTransactionCoordinatorFenced)
	end(13, wire.CodeNone)
	begin()
	end(0, wire.CodeNone) // an older broker's, or an administrator's
}
