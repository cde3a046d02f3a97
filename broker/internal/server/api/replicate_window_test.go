package api

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// TestFollowerWindow: the leader sends beyond a follower's fetch offset until the window is full, commits only what the
// follower acknowledges, and rewinds for a fetch without a window.
func TestFollowerWindow(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	topic, p := f.replicated(t, topics.Spec{Name: "t", Partitions: 1})
	size := int32(0)
	for range 6 {
		var b batch.Builder
		b.Add(time.UnixMilli(1), nil, []byte("x"))
		one := b.Batch()
		size = int32(len(one))
		flushed := partition.NewFuture()
		if _, err := p.AppendLocal(one, nil, flushed); err != nil {
			t.Fatal(err)
		}
		if err := flushed.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	c := f.Session(listen.Peer{}).(*session)
	c.setIdentity(&Identity{Broker: true})
	// fetch sends a fetch that does not wait, and returns the ranges in its response.
	fetch := func(partitions ...wire.FetchRequestPartition) (covered []wire.OffsetRange) {
		resp := followerRequest(t, c, &wire.FetchRequest{
			ReplicaID: 1, MaxBytes: 1 << 20, SessionEpoch: 1,
			Topics: []wire.FetchRequestTopic{{TopicID: wire.UUID(topic.ID), Partitions: partitions}},
		})
		for _, topic := range resp.Topics {
			for _, in := range topic.Partitions {
				if len(in.Records) > 0 {
					covered = append(covered, in.Tags.Covers)
				}
			}
		}
		return covered
	}
	for _, step := range []struct {
		offset int64
		window int32
		want   []int64 // the first offset of each response, until the leader pauses
	}{
		{0, 0, []int64{0}},
		{1, 3 * size, []int64{1, 2, 3}},
		{2, 3 * size, []int64{4}},
		{2, 0, []int64{2}},
		{3, 9 * size, []int64{3, 4, 5}},
	} {
		covered := fetch(wire.FetchRequestPartition{
			CurrentLeaderEpoch: int32(p.Epoch()), LastFetchedEpoch: -1,
			FetchOffset: step.offset, PartitionMaxBytes: size, WindowBytes: step.window,
		})
		for more := fetch(); len(more) > 0; more = fetch() {
			covered = append(covered, more...)
		}
		if !slices.EqualFunc(covered, step.want, func(r wire.OffsetRange, from int64) bool { return r.From == from && r.Next == from+1 }) {
			t.Fatalf("offset %d, window %d: the leader sends %v, want %v", step.offset, step.window, covered, step.want)
		}
		if high := p.HighWatermark(); high != batch.Offset(step.offset) {
			t.Fatalf("the follower acknowledged %d, and the high watermark is %d", step.offset, high)
		}
	}
}

// followerRequest serves a follower's fetch, and decodes the response.
func followerRequest(t *testing.T, c *session, req *wire.FetchRequest) (resp wire.FetchResponse) {
	t.Helper()
	frame := listen.NewRequestBuffer(frameOf(17, req))
	defer frame.Release()
	pending, err := c.Serve(t.Context(), frame)
	if err != nil {
		t.Fatal(err)
	}
	var out listen.Out
	err = pending.Finish(t.Context(), &out)
	body, _ := out.Flatten()
	if err == nil {
		_, body, err = wire.DecodeResponseHeader(body[wire.SizePrefixBytes:], wire.KeyFetch, 17)
	}
	if err == nil {
		err = wire.Decode(&resp, 17, body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp
}
