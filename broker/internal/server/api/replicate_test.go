package api

import (
	"context"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetchAsFollower fetches a partition from offset 0 with a size limit, on a new follower connection.
func (f *fixture) fetchAsFollower(ctx context.Context, t *testing.T, topic *topics.Topic, p *partition.Partition,
	limit int32) (*followerConn, wire.FetchResponse) {
	t.Helper()
	c := f.Session(listen.Peer{}).(*session)
	c.setIdentity(&Identity{Broker: true})
	frame := listen.NewRequestBuffer(frameOf(13, &wire.FetchRequest{ReplicaID: 1, MaxBytes: limit, Topics: []wire.FetchRequestTopic{
		{TopicID: wire.UUID(topic.ID),
			Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: int32(p.Epoch()), LastFetchedEpoch: -1,
				PartitionMaxBytes: 1 << 20}}},
	}}))
	defer frame.Release()
	fetch, err := c.Serve(ctx, frame)
	if err != nil {
		t.Fatal(err)
	}
	var out listen.Out
	if err := fetch.Finish(ctx, &out); err != nil {
		t.Fatal(err)
	}
	response, err := out.Flatten()
	if err != nil {
		t.Fatal(err)
	}
	var resp wire.FetchResponse
	_, body, err := wire.DecodeResponseHeader(response[wire.SizePrefixBytes:], wire.KeyFetch, 13)
	if err == nil {
		err = wire.Decode(&resp, 13, body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c.follower, resp
}

// replica.fetch.response.max.bytes may be 0. Without a first batch nothing would be replicated, and acks=all would wait
// forever.
func TestFollowerAlwaysGetsOneBatch(t *testing.T) {
	f := newFixture(t)
	topic, p := f.replicated(t, topics.Spec{Name: "t", Partitions: 1})
	var b batch.Builder
	b.Add(time.Now(), nil, []byte("x"))
	flushed := partition.NewFuture()
	if _, err := p.AppendLocal(b.Batch(), nil, flushed); err != nil {
		t.Fatal(err)
	}
	if err := flushed.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, got := f.fetchAsFollower(t.Context(), t, topic, p, 0)
	if len(got.Topics) != 1 || len(got.Topics[0].Partitions[0].Records) == 0 {
		t.Errorf("got %+v", got)
	}
}

// An idle partition does not retain its followers' closed connections.
func TestClosedFollowersAreUnregistered(t *testing.T) {
	f := newFixture(t)
	topic, p := f.replicated(t, topics.Spec{Name: "idle", Partitions: 1})
	connect := func() (*followerConn, context.CancelFunc) {
		t.Helper()
		ctx, disconnect := context.WithCancel(t.Context())
		follower, _ := f.fetchAsFollower(ctx, t, topic, p, 1<<20)
		return follower, disconnect
	}
	var all []*followerConn
	for range 3 {
		one, disconnect := connect()
		disconnect()
		for gone := false; !gone; time.Sleep(time.Millisecond) {
			one.mu.Lock()
			gone = one.session.Closed()
			one.mu.Unlock()
		}
		all = append(all, one)
	}
	last, disconnect := connect()
	defer disconnect()
	var b batch.Builder
	b.Add(time.Now(), nil, []byte("x"))
	if _, err := p.AppendLocal(b.Batch(), nil, nil); err != nil {
		t.Fatal(err)
	}
	<-last.reader.C
	for i, one := range append(all, last) {
		if woken := len(one.reader.TakeReady(10)); woken > 0 != (one == last) {
			t.Errorf("connection %d of %d was woken for %d partitions", i+1, len(all)+1, woken)
		}
	}
}
