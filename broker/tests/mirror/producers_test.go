package mirror

import (
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// wantProduce sends one batch to partition 0 of the topic t.
func (s *site) wantProduce(b batch.Batch, code wire.ErrorCode) {
	s.t.Helper()
	var resp wire.ProduceResponse
	harness.Dial(s.t, s.addrs[0]).Call(9, harness.ProduceRequest("t", 0, b), &resp)
	if got := resp.Topics[0].Partitions[0]; got.ErrorCode != code {
		s.t.Fatalf("producer %d, sequence %d: %v, want %v", b.ProducerID(), b.BaseSequence(), got.ErrorCode, code)
	}
}

func (s *site) newProducerID() batch.ProducerID {
	s.t.Helper()
	var resp wire.InitProducerIDResponse
	harness.Dial(s.t, s.addrs[0]).Call(4, &wire.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, &resp)
	if resp.ErrorCode != wire.CodeNone {
		s.t.Fatal(resp.ErrorCode)
	}
	return batch.ProducerID(resp.ProducerID)
}

// A producer keeps its ID and its sequence while it moves to the standby and back, beside a producer of the standby.
func TestRunningProducerChangesClusters(t *testing.T) {
	t.Parallel()
	a, b := startSite(t), startSite(t)
	a.create(nil, "t")
	running, fresh := a.newProducerID(), b.newProducerID()
	a.wantProduce(harness.Batch(running, 0, 0, "a0"), wire.CodeNone)
	b.takeOver(a)
	b.wantProduce(harness.Batch(fresh, 0, 0, "b0"), wire.CodeNone)
	b.wantProduce(harness.Batch(fresh, 0, 1, "b1"), wire.CodeNone)
	b.wantProduce(harness.Batch(running, 0, 1, "a1"), wire.CodeNone)
	a.wantReverse(b, admin.ReverseOptions{}, "t kept 0/0/0")
	a.takeOver(b)
	a.wantProduce(harness.Batch(running, 0, 2, "a2"), wire.CodeNone)
	a.wantProduce(harness.Batch(fresh, 0, 2, "b2"), wire.CodeNone)
	a.want("t", "a0 b0 b1 a1 a2 b2")
}

// Apache Kafka and earlier releases count from 0, so two running producers may have one ID. The batch of one does not pass
// for a retry of the other's, also after a restart, and a real retry still does.
func TestProducersWithOneID(t *testing.T) {
	t.Parallel()
	data := harness.MemDir(t)
	broker := harness.Start(t, data)
	s := newSite(t, broker.Endpoint)
	s.create(nil, "t")
	s.wantProduce(harness.Batch(0, 0, 0, "first"), wire.CodeNone)
	for range 2 {
		s.wantProduce(harness.Batch(0, 0, 0, "other"), wire.CodeOutOfOrderSequenceNumber)
		s.wantProduce(harness.Batch(0, 0, 0, "first"), wire.CodeNone)
		broker.Stop()
		broker = harness.Start(t, data)
		s = newSite(t, broker.Endpoint)
	}
	s.wantProduce(harness.Batch(0, 1, 0, "other"), wire.CodeNone) // as clients continue
	s.want("t", "first other")
}
