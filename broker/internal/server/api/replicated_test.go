package api

import (
	"testing"
	"time"

	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// replicated creates a topic whose partition 0 has an in-sync follower.
func (f *fixture) replicated(t *testing.T, s topics.Spec) (*topics.Topic, *partition.Partition) {
	t.Helper()
	topic, err := f.Topics.Create(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	p, err := topic.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	p.SetRole(partition.Role{Epoch: p.Epoch() + 1, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1})
	return topic, p
}

// Records that are not replicated in time are not acknowledged (A1), for producers and mirrors alike.
func TestProduceReplicationTimeout(t *testing.T) {
	for who, c := range map[string]struct{ id, copy string }{"a producer": {"", "false"}, "a mirror": {MirrorID, "true"}} {
		t.Run(who, func(t *testing.T) {
			f := newFixture(t)
			f.Cluster = new(members.Cluster)
			f.replicated(t, topics.Spec{Name: "late", Partitions: 1, Settings: map[string]string{"mirror.enable": c.copy}})
			req := produceRequest("late", wire.UUID{}, c.id, false)
			req.TimeoutMs = 1
			var resp wire.ProduceResponse
			f.call(t, 9, req, &resp)
			if got := resp.Topics[0].Partitions[0]; got.ErrorCode != wire.CodeRequestTimedOut || got.BaseOffset != int64(batch.NoOffset) {
				t.Errorf("got %v, offset %d", got.ErrorCode, got.BaseOffset)
			}
		})
	}
}

// A name resolves to the newest topic, even while this broker still has the previous one open.
func TestLatestTopicAfterRecreation(t *testing.T) {
	here, newest := newFixture(t), newFixture(t)
	here.create(t, "t")
	newest.create(t, "t")
	l := member{view: &metadataView{topics: here.Topics, store: newest.Store}}
	if got, want := l.latestTopic("t"), newest.Topics.Topic("t"); got == nil || got.ID != want.ID {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// The current epoch ends at the log end, so that a writer can see the uncommitted records.
func TestEpochEndsWhereTheLogDoes(t *testing.T) {
	f := newFixture(t)
	_, p := f.replicated(t, topics.Spec{Name: "late", Partitions: 1})
	var b batch.Builder
	b.Add(time.Now(), nil, []byte("x"))
	if _, err := p.AppendLocal(b.Batch(), nil, nil); err != nil {
		t.Fatal(err)
	}
	var resp wire.OffsetForLeaderEpochResponse
	f.call(t, 4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{
		{Name: "late", Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: int32(p.Epoch())}}},
	}}, &resp)
	if got := resp.Topics[0].Partitions[0]; got.EndOffset != 1 || p.HighWatermark() != 0 {
		t.Errorf("%+v, committed up to %d", got, p.HighWatermark())
	}
}
