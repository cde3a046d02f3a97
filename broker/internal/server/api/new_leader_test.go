package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Until its followers have fetched, a new leader does not know how much was acknowledged. Too low an offset would look
// like data loss to a consumer, and too high a one may still be truncated (KIP-207, Redpanda issue 5090).
func TestOffsetsOfANewLeader(t *testing.T) {
	f := newFixture(t)
	p := f.partition(t)
	for i := range int64(3) {
		var b batch.Builder
		b.Add(time.UnixMilli(1000+i), nil, nil)
		if err := p.Write(t.Context(), b.Batch()); err != nil {
			t.Fatal(err)
		}
	}
	ask := func(version int16, ts int64) (wire.ErrorCode, int64) {
		t.Helper()
		var resp wire.ListOffsetsResponse
		f.call(t, version, &wire.ListOffsetsRequest{ReplicaID: -1,
			Topics: []wire.ListOffsetsRequestTopic{{Name: "t",
				Partitions: []wire.ListOffsetsRequestPartition{{CurrentLeaderEpoch: -1, Timestamp: ts}}}}}, &resp)
		return resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].Offset
	}
	expect := func(when string, version int16, ts int64, code wire.ErrorCode, want int64) {
		t.Helper()
		if got, at := ask(version, ts); got != code || at != want {
			t.Errorf("%s, version %d, time %d: %v, %d; want %v, %d", when, version, ts, got, at, code, want)
		}
	}
	add := func(ms int64) { // flushed on the leader only
		t.Helper()
		var b batch.Builder
		b.Add(time.UnixMilli(ms), nil, nil)
		at, err := p.Append(b.Batch(), nil, partition.NewFuture())
		if err != nil {
			t.Fatal(err)
		}
		for p.Log().FlushedEnd() <= at.Last {
			time.Sleep(time.Millisecond)
		}
	}
	role := partition.Role{Epoch: p.Epoch() + 1, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1}
	p.SetRole(role)
	add(2000)
	role.Epoch++
	p.SetRole(role)
	for _, ts := range []int64{latestTimestamp, maxTimestamp, 2000} {
		expect("a new leader", 7, ts, wire.CodeOffsetNotAvailable, -1)
	}
	expect("a new leader", 4, latestTimestamp, wire.CodeLeaderNotAvailable, -1)
	expect("a new leader", 7, earliestTimestamp, wire.CodeNone, 0)
	expect("a new leader", 7, 1001, wire.CodeNone, 1) // committed earlier

	follower := partition.Position{Broker: 1, Epoch: role.Epoch, LastEpoch: role.Epoch - 1, End: 4}
	if _, err := (partition.Leader{Partition: p}).RecordFetch(follower, func(int32, int64) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for _, ts := range []int64{maxTimestamp, 2000} {
		expect("follower caught up", 7, ts, wire.CodeNone, 3)
	}
	expect("follower caught up", 7, latestTimestamp, wire.CodeNone, 4)
	add(3000)
	for _, ts := range []int64{maxTimestamp, 3000} {
		expect("follower one record behind", 7, ts, wire.CodeNone, -1)
	}
	expect("follower one record behind", 7, latestTimestamp, wire.CodeNone, 4)
}

// A consumer must not take a new leader's stale high watermark for the end of the partition.
func TestFetchFromANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		p := f.partition(t)
		role := partition.Role{Epoch: p.Epoch(), Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1}
		addAndElect := func() {
			var b batch.Builder
			b.Add(time.UnixMilli(1), nil, nil)
			flushed := partition.NewFuture()
			if _, err := p.AppendLocal(b.Batch(), nil, flushed); err != nil || flushed.Wait(t.Context()) != nil {
				t.Fatal("cannot append:", err)
			}
			role.Epoch++
			p.SetRole(role)
		}
		expect := func(when string, from int64, code wire.ErrorCode, high int64) {
			t.Helper()
			resp := f.fetchRecords(t, &wire.FetchRequest{ReplicaID: -1, SessionEpoch: -1, MaxBytes: 1 << 20,
				Topics: []wire.FetchRequestTopic{{TopicID: wire.UUID(f.Topics.Topic("t").ID),
					Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: -1, FetchOffset: from, PartitionMaxBytes: 1 << 20}}}}})
			if got := resp.Topics[0].Partitions[0]; got.ErrorCode != code || got.HighWatermark != high {
				t.Errorf("%s, from %d: %v with high watermark %d; want %v, %d", when, from, got.ErrorCode, got.HighWatermark, code, high)
			}
		}
		follow := func() {
			at := partition.Position{Broker: 1, Epoch: role.Epoch, LastEpoch: role.Epoch - 1, End: p.Log().EndOffset()}
			if _, err := (partition.Leader{Partition: p}).RecordFetch(at, func(int32, int64) bool { return true }); err != nil {
				t.Error(err)
			}
		}
		addAndElect()
		addAndElect()
		expect("a new leader", 0, wire.CodeNotLeaderOrFollower, -1)
		time.Sleep(settleTime)
		expect("the follower stays away", 0, wire.CodeNone, 1)
		expect("the follower stays away", 1, wire.CodeNotLeaderOrFollower, -1)
		for hello, want := range map[int16]wire.ErrorCode{kafkaJSAPIVersions: wire.CodeNone, 0: wire.CodeNotLeaderOrFollower} {
			f.call(t, hello, &wire.APIVersionsRequest{NodeID: -1}, new(wire.APIVersionsResponse))
			var resp wire.FetchResponse
			f.call(t, kafkaJSFetch, &wire.FetchRequest{ReplicaID: -1, SessionEpoch: -1, Topics: []wire.FetchRequestTopic{{Name: []byte("t"),
				Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: -1, FetchOffset: 1}}}}}, &resp)
			if got := resp.Topics[0].Partitions[0].ErrorCode; got != want {
				t.Errorf("after ApiVersions v%d: %v, want %v", hello, got, want)
			}
		}
		follow()
		expect("the follower has fetched", 2, wire.CodeNone, 2)
		addAndElect()
		time.AfterFunc(leaderWait/2, follow)
		expect("the follower fetches meanwhile", 2, wire.CodeNone, 3)
	})
}
