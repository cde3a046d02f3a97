package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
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

// A new leader delays a fetch while its high watermark is stale, but only for highWatermarkWait, and never fails it.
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
		elected := time.Now()
		time.Sleep(highWatermarkWait / 2)
		for from := range int64(3) { // below, at and above the high watermark
			expect("the follower stays away", from, wire.CodeNone, 1)
			if waited := time.Since(elected); waited != highWatermarkWait {
				t.Errorf("from %d: responded %v after the election, in virtual time", from, waited)
			}
		}
		follow()
		expect("the follower has fetched", 2, wire.CodeNone, 2)
		addAndElect()
		time.AfterFunc(highWatermarkWait-time.Millisecond, follow)
		expect("the follower fetches meanwhile", 2, wire.CodeNone, 3)
	})
}

// A new leader below min ISR never learns its high watermark. That must not fail a fetch that also has a healthy topic.
func TestFetchBesideADegradedPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		req := wire.FetchRequest{ReplicaID: -1, SessionEpoch: -1, MaxBytes: 1 << 20}
		for n, replicas := range [][]int32{{0, 1}, {0}} {
			topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: []string{"degraded", "healthy"}[n]})
			if err != nil {
				t.Fatal(err)
			}
			p, _ := topic.Local(0)
			role := partition.Role{Epoch: p.Epoch() + 1, Replicas: replicas, ISR: []int32{0}, MinISR: 2}
			p.SetRole(role)
			var b batch.Builder
			b.Add(time.UnixMilli(1), nil, nil)
			flushed := partition.NewFuture()
			if _, err := p.AppendLocal(b.Batch(), nil, flushed); err != nil || flushed.Wait(t.Context()) != nil {
				t.Fatal("cannot append:", err)
			}
			role.Epoch++
			p.SetRole(role)
			req.Topics = append(req.Topics, wire.FetchRequestTopic{TopicID: wire.UUID(topic.ID),
				Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}})
		}
		for _, delay := range []time.Duration{highWatermarkWait, 0} { // in virtual time
			began := time.Now()
			resp := f.fetchRecords(t, &req)
			degraded, healthy := resp.Topics[0].Partitions[0], resp.Topics[1].Partitions[0]
			if degraded.ErrorCode != wire.CodeNone || degraded.HighWatermark != 0 || len(healthy.Records) == 0 || time.Since(began) != delay {
				t.Errorf("after %v, want %v: %+v and %+v", time.Since(began), delay, degraded, healthy)
			}
		}
	})
}

// A consumer without a rack continues on a former leader, but only while that has the new leader's records.
func TestFetchFromAFormerLeader(t *testing.T) {
	f := newFixture(t)
	p := f.partition(t)
	f.wantProduce(t, 0, 1, wire.CodeNone)
	other := f.NodeID + 1
	old, both := int32(p.Epoch()), []int32{f.NodeID, other}
	for n, c := range []struct {
		name          string
		version       int16
		epoch, leader int32
		isr           []int32
		want          wire.ErrorCode
	}{
		{"no epoch", 11, -1, other, both, wire.CodeNone},
		{"the new epoch", 11, old + 1, other, both, wire.CodeNone},
		{"the old epoch", 11, old, other, both, wire.CodeFencedLeaderEpoch},
		{"an old version and epoch", 10, old, other, both, wire.CodeFencedLeaderEpoch},
		{"an old version", 10, -1, other, both, wire.CodeNotLeaderOrFollower},
		{"out of sync", 11, -1, other, []int32{other}, wire.CodeNotLeaderOrFollower},
		{"no leader", 11, -1, -1, both, wire.CodeNotLeaderOrFollower},
	} {
		p.SetRole(partition.Role{Self: f.NodeID, Leader: c.leader, Epoch: batch.Epoch(old + 1), PartitionEpoch: int32(n + 1),
			Replicas: both, ISR: c.isr})
		var resp wire.FetchResponse
		f.call(t, c.version, &wire.FetchRequest{ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1, Topics: []wire.FetchRequestTopic{
			{Name: []byte("t"), Partitions: []wire.FetchRequestPartition{{CurrentLeaderEpoch: c.epoch, FetchOffset: 1}}}}}, &resp)
		if got := resp.Topics[0].Partitions[0]; got.ErrorCode != c.want || (got.HighWatermark == 1) != (c.want == wire.CodeNone) {
			t.Errorf("%s: high watermark %d and %v, want %v", c.name, got.HighWatermark, got.ErrorCode, c.want)
		}
	}
}
