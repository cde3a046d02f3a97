package api

import (
	"context"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// A broker that adds partitions to several transactions and disconnects early blocks none of them from ending.
func TestDisconnectReleasesAdmissions(t *testing.T) {
	f := newFixture(t)
	if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	ids := []string{"a", "b", "c"}
	var req wire.AddPartitionsToTxnRequest
	producers := map[string]wire.InitProducerIDResponse{}
	for _, id := range ids {
		var p wire.InitProducerIDResponse
		f.call(t, 4, &wire.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}, &p)
		producers[id] = p
		req.Transactions = append(req.Transactions, wire.AddPartitionsToTxnRequestTransaction{
			TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
			Topics: []wire.AddPartitionsToTxnRequestTopic{{Name: "t", Partitions: []int32{0}}},
		})
	}
	frame := listen.NewFrame(frameOf(5, &req))
	defer frame.Release()
	p, err := f.session.Serve(t.Context(), frame)
	if err != nil {
		t.Fatal(err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	var o listen.Out
	_ = p.Finish(gone, &o)
	deadline := time.Now().Add(time.Minute) // only ends a hang
	for _, id := range ids {
		var ended wire.EndTxnResponse
		for ended.ErrorCode = wire.CodeConcurrentTransactions; ended.ErrorCode == wire.CodeConcurrentTransactions; {
			f.call(t, 4, &wire.EndTxnRequest{TransactionalID: id, ProducerID: producers[id].ProducerID,
				ProducerEpoch: producers[id].ProducerEpoch, Committed: true}, &ended)
		}
		if ended.ErrorCode != wire.CodeNone {
			t.Errorf("%s: %v", id, ended.ErrorCode)
		}
		for state := ""; state != txn.CompleteCommit.String(); {
			var all wire.DescribeTransactionsResponse
			f.call(t, 0, &wire.DescribeTransactionsRequest{TransactionalIDs: []string{id}}, &all)
			if state = all.TransactionStates[0].TransactionState; time.Now().After(deadline) {
				t.Fatalf("%s stays in %s", id, state)
			}
		}
	}
}
