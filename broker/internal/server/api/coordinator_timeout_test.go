package api

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// Every coordinator request gets a retriable error when its records are not replicated in time.
func TestCoordinatorReplicationTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		if _, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		commit := &wire.OffsetCommitRequest{GroupID: "g", GenerationID: -1,
			Topics: []wire.OffsetCommitRequestTopic{{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 1}}}}}
		f.call(t, 8, commit, new(wire.OffsetCommitResponse))
		id, ids := "x", []wire.InitProducerIDResponse{{}, {}, {}}
		for i, id := range []string{"a", "b", "c"} {
			f.call(t, 4, &wire.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMs: 60_000, ProducerID: -1,
				ProducerEpoch: -1}, &ids[i])
		}
		add := func(i int, id string) *wire.AddPartitionsToTxnRequest {
			return &wire.AddPartitionsToTxnRequest{TransactionalID: id, ProducerID: ids[i].ProducerID,
				ProducerEpoch: ids[i].ProducerEpoch, Topics: []wire.AddPartitionsToTxnRequestTopic{{Name: "t", Partitions: []int32{0}}}}
		}
		f.call(t, 3, add(1, "b"), new(wire.AddPartitionsToTxnResponse))

		f.Cluster = new(members.Cluster)
		// add an in-sync follower that never fetches
		for _, name := range []string{topics.OffsetsTopic, topics.TransactionsTopic} {
			p, err := f.Topics.Topic(name).Partition(0)
			if err != nil {
				t.Fatal(err)
			}
			p.SetRole(partition.Role{Epoch: p.Epoch() + 1, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		code := wire.CodeNone
		for _, x := range []struct {
			version int16
			req     wire.Message
			code    func(wire.Message)
		}{
			{8, commit, func(m wire.Message) { code = m.(*wire.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode }},
			{0, &wire.OffsetDeleteRequest{GroupID: "g",
				Topics: []wire.OffsetDeleteRequestTopic{{Name: "t",
					Partitions: []wire.OffsetDeleteRequestPartition{{}}}}},
				func(m wire.Message) { code = m.(*wire.OffsetDeleteResponse).ErrorCode }},
			{2, &wire.DeleteGroupsRequest{GroupIDs: []string{"g"}},
				func(m wire.Message) { code = m.(*wire.DeleteGroupsResponse).Results[0].ErrorCode }},
			{0, &wire.ConsumerGroupHeartbeatRequest{GroupID: "new", MemberID: "m", RebalanceTimeoutMs: 100,
				SubscribedTopicNames: []string{"t"}, Topics: []wire.ConsumerGroupHeartbeatRequestTopic{}},
				func(m wire.Message) { code = m.(*wire.ConsumerGroupHeartbeatResponse).ErrorCode }},
			{4, &wire.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMs: 60_000, ProducerID: -1,
				ProducerEpoch: -1}, func(m wire.Message) { code = m.(*wire.InitProducerIDResponse).ErrorCode }},
			{3, add(0, "a"), func(m wire.Message) { code = m.(*wire.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode }},
			{3, &wire.EndTxnRequest{TransactionalID: "b", ProducerID: ids[1].ProducerID,
				ProducerEpoch: ids[1].ProducerEpoch, Committed: true}, func(m wire.Message) { code = m.(*wire.EndTxnResponse).ErrorCode }},
			{3, &wire.AddOffsetsToTxnRequest{TransactionalID: "c", ProducerID: ids[2].ProducerID,
				ProducerEpoch: ids[2].ProducerEpoch, GroupID: "g"},
				func(m wire.Message) { code = m.(*wire.AddOffsetsToTxnResponse).ErrorCode }},
		} {
			out, ok := f.do(ctx, frameOf(x.version, x.req))
			if !ok {
				t.Errorf("%v got no response", x.req.Key())
				ctx, cancel = context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				continue
			}
			resp := wire.NewResponse(x.req.Key())
			decodeResponse(t, out, x.version, resp)
			x.code(resp)
			if code != wire.CodeNotCoordinator {
				t.Errorf("%v: %v", x.req.Key(), code)
			}
		}
	})
}

// A cluster's first group may arrive while there is no controller to create __consumer_offsets.
func TestAddOffsetsWithoutAController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Cluster = new(members.Cluster)
		f.Txns.Local = txnDirectoryOf(t, f.Topics, func(ctx context.Context, _ string) (at txn.TopicPartition, err error) {
			<-ctx.Done()
			return at, ctx.Err()
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, ok := f.do(ctx, frameOf(3, &wire.AddOffsetsToTxnRequest{TransactionalID: "x", GroupID: "g"}))
		if !ok || ctx.Err() != nil {
			t.Error("no response")
		}
	})
}

// A request for many coordinators waits only once for a missing controller.
func TestCoordinatorsWithoutAController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.Cluster = new(members.Cluster)
		f.Logger = slog.New(slog.DiscardHandler)
		decides, decided, over := make(chan struct{}), make(chan struct{}), make(chan error)
		go func() {
			over <- f.Store.Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) {
				close(decides)
				<-decided // blocks all other metadata changes
				return nil, nil
			})
		}()
		<-decides
		began := time.Now()
		var resp wire.FindCoordinatorResponse
		f.call(t, 4, &wire.FindCoordinatorRequest{CoordinatorKeys: []string{"a", "b", "c"}}, &resp)
		if took := time.Since(began); took != controlTimeout || len(resp.Coordinators) != 3 {
			t.Errorf("%d results after %v", len(resp.Coordinators), took)
		}
		for _, c := range resp.Coordinators {
			if c.ErrorCode != wire.CodeCoordinatorNotAvailable {
				t.Errorf("%+v", c)
			}
		}
		close(decided)
		if err := <-over; err != nil {
			t.Error(err)
		}
	})
}
