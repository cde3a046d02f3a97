package api

import (
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// TestProducerStateCountsAgainstTheResponseLimit has a follower ask twice for an offset below the log start, with room
// for one byte. Each refusal carries the producer state, in a response of its own.
func TestProducerStateCountsAgainstTheResponseLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	topic, p := f.replicated(t, topics.Spec{Name: "t", Partitions: 1})
	b := batch.Builder{ProducerID: 7, Sequenced: true}
	b.Add(time.UnixMilli(1), nil, []byte("x"))
	flushed := partition.NewFuture()
	if _, err := p.AppendLocal(b.Batch(), nil, flushed); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(flushed.Wait(t.Context()), p.Log().Trim(1)); err != nil {
		t.Fatal(err)
	}
	c := f.Session(listen.Peer{}).(*session)
	c.setIdentity(&Identity{Broker: true})
	below := wire.FetchRequestPartition{CurrentLeaderEpoch: int32(p.Epoch()), LastFetchedEpoch: -1}
	for _, requested := range [][]wire.FetchRequestPartition{{below, below}, nil} {
		resp := followerRequest(t, c, &wire.FetchRequest{
			ReplicaID: 1, MaxBytes: 1, SessionEpoch: 1,
			Topics: []wire.FetchRequestTopic{{TopicID: wire.UUID(topic.ID), Partitions: requested}},
		})
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			t.Fatalf("want one partition: %+v", resp)
		}
		if in := resp.Topics[0].Partitions[0]; in.ErrorCode != wire.CodeOffsetOutOfRange || in.Tags.Producers == "" {
			t.Errorf("%v, with %d bytes of producer state", in.ErrorCode, len(in.Tags.Producers))
		}
	}
}
