package replication

import (
	"log/slog"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

var topic = meta.UUID{1}

// follower replicates two partitions from broker 2 in epoch 5. The test supplies the leader's responses.
type follower struct {
	t          *testing.T
	manager    *Manager
	fetcher    *fetcher
	partitions [2]*partition.Partition
	role       partition.Role
}

func newFollower(t *testing.T, fs disk.FS) *follower {
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	f := &follower{t: t, role: partition.Role{Self: 1, Leader: 2, Epoch: 5, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, MinISR: 1}}
	o := Settings{Backoff: time.Hour, Logger: slog.New(slog.DiscardHandler), Rate: func(decisions.Partition) int64 { return -1 }}
	f.manager = New(Options{Settings: o})
	f.fetcher = newFetcher(f.manager, 2)
	for n, name := range []string{"t-0", "t-1"} {
		p, err := partition.OpenAs(e, name, f.role, engine.LogOptions{},
			&partition.Peers{Lag: time.Hour, ProposeISR: func(*partition.Partition, partition.Role, []int32) {}})
		if err != nil {
			t.Fatal(err)
		}
		f.partitions[n] = p
		f.manager.byPartition[p] = &assignment{at: decisions.Partition{Topic: topic, Index: int32(n)}, fetcher: f.fetcher}
		f.fetcher.add(p, decisions.Partition{Topic: topic, Index: int32(n)})
	}
	return f
}

// batchAt returns a batch of one record at an offset.
func batchAt(at batch.Offset, epoch batch.Epoch) []byte {
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, []byte("x"))
	out := b.Batch()
	out.Stamp(at, epoch)
	return out
}

// response builds the leader's response for one partition in an epoch.
func response(index int32, epoch int32, high int64, records ...[]byte) wire.FetchResponsePartition {
	p := wire.FetchResponsePartition{PartitionIndex: index, HighWatermark: high,
		Tags: &wire.FetchResponseTags{CurrentLeader: &wire.LeaderIDAndEpoch{LeaderID: 2, LeaderEpoch: epoch}}}
	for _, r := range records {
		p.Records = append(p.Records, r...)
	}
	return p
}

// deliver applies a response.
func (f *follower) deliver(all ...wire.FetchResponsePartition) {
	f.t.Helper()
	if err := f.fetcher.handleResponse(&wire.FetchResponse{Topics: []wire.FetchResponseTopic{{TopicID: wire.UUID(topic),
		Partitions: all}}}, nil); err != nil {
		f.t.Fatal(err)
	}
}

// releaseDelayed resumes the partitions whose delay has ended, as the fetch loop does.
func (f *follower) releaseDelayed() {
	f.fetcher.mu.Lock()
	defer f.fetcher.mu.Unlock()
	f.fetcher.core.releaseDelayed(time.Now())
	f.fetcher.startRealignments()
}

// apply delivers a response and waits for its flushes and truncations.
func (f *follower) apply(all ...wire.FetchResponsePartition) {
	f.t.Helper()
	f.deliver(all...)
	f.manager.wg.Wait()
	for _, p := range f.partitions {
		for p.Log().FlushedEnd() < p.Log().EndOffset() {
			time.Sleep(100 * time.Microsecond)
		}
	}
}

func (f *follower) wantOffsets(index int, end, high batch.Offset) {
	f.t.Helper()
	until := time.Now().Add(time.Minute) // the high watermark follows shortly after the flush
	for f.partitions[index].HighWatermark() < high && time.Now().Before(until) {
		time.Sleep(100 * time.Microsecond)
	}
	if p := f.partitions[index]; p.Log().EndOffset() != end || p.HighWatermark() != high {
		f.t.Errorf("partition %d has log end offset %d and high watermark %d; want %d and %d", index,
			p.Log().EndOffset(), p.HighWatermark(), end, high)
	}
}

// TestLosses replays responses that have made followers lose data in other systems.
func TestLosses(t *testing.T) {
	for _, x := range []struct {
		name   string
		events func(f *follower)
	}{
		{"KAFKA-14704: one response has a new high watermark and a diverging epoch", func(f *follower) {
			f.apply(response(0, 5, 1, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4)))
			f.wantOffsets(0, 3, 1)
			diverged := response(0, 5, 3)
			diverged.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 4, EndOffset: 1}
			f.apply(diverged)
			f.wantOffsets(0, 1, 1)
			f.apply(response(0, 5, 3, batchAt(1, 5), batchAt(2, 5)))
			f.wantOffsets(0, 3, 3)
		}},
		{"KAFKA-18723: a leader that is replaced during a response sends its successor's records", func(f *follower) {
			f.apply(response(0, 5, 1, batchAt(0, 5)))
			f.apply(response(0, 5, 1, batchAt(1, 5), batchAt(2, 6)))
			f.wantOffsets(0, 2, 1)
		}},
		{"KAFKA-13266: a response arrives after a leader change", func(f *follower) {
			f.apply(response(0, 5, 1, batchAt(0, 5)))
			f.wantOffsets(0, 1, 1)
			f.role.Epoch = 7
			f.partitions[0].SetRole(f.role)
			f.apply(response(0, 5, 2, batchAt(1, 5)))
			f.wantOffsets(0, 1, 1)
			f.apply(response(0, 7, 2, batchAt(1, 7)))
			f.wantOffsets(0, 2, 2)
		}},
		{"KAFKA-7414: one partition is out of range, and one has a bad record", func(f *follower) {
			f.apply(response(0, 5, 1, batchAt(0, 5)), response(1, 5, 1, batchAt(0, 5)))
			gone := response(0, 5, -1)
			gone.ErrorCode, gone.LogStartOffset = wire.CodeOffsetOutOfRange, 10
			f.apply(gone, response(1, 5, 2, batchAt(1, 5)))
			f.wantOffsets(0, 10, 10) // KAFKA-9491: the high watermark moves with the log start
			f.wantOffsets(1, 2, 2)
			bad := batchAt(10, 5)
			bad[len(bad)-1]++
			f.apply(response(0, 5, 11, bad), response(1, 5, 3, batchAt(2, 5)))
			f.wantOffsets(0, 10, 10)
			f.wantOffsets(1, 3, 3)
		}},
		{"an out-of-range error for an earlier fetch arrives after the log has grown past the leader's start", func(f *follower) {
			f.apply(response(0, 5, 1, batchAt(0, 5)))
			f.apply(response(0, 5, 1, batchAt(1, 5))) // the next fetch acknowledges this, and the leader relies on it
			gone := response(0, 5, -1)
			gone.ErrorCode, gone.LogStartOffset = wire.CodeOffsetOutOfRange, 1
			f.apply(gone)
			f.wantOffsets(0, 2, 1)
		}},
		{"unclean election: the logs diverge below the follower's log start and above the leader's", func(f *follower) {
			f.apply(response(0, 5, 4, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4), batchAt(3, 4)))
			f.wantOffsets(0, 4, 4)
			if err := f.partitions[0].Trim(3); err != nil {
				f.t.Fatal(err)
			}
			diverged := response(0, 5, 3)
			diverged.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 3, EndOffset: 2}
			f.apply(diverged)
			f.wantOffsets(0, 0, 0) // the leader's offset 2 must be fetched too
		}},
		{"unclean election: the logs diverge in the follower's compacted range", func(f *follower) {
			log := f.partitions[0].Log()
			if err := log.SetOptions(engine.LogOptions{SegmentBytes: 1, Compact: true, MinDirtyRatio: 1e-9}); err != nil {
				f.t.Fatal(err)
			}
			for at := batch.Offset(0); at < 6; at++ {
				var b batch.Builder
				b.Add(time.UnixMilli(1), []byte("key"), []byte("x"))
				of := b.Batch()
				of.Stamp(at, 3+batch.Epoch(at/3))
				f.apply(response(0, 5, int64(at)+1, of))
			}
			for until := time.Now().Add(time.Minute); log.Cleaned() < 4; time.Sleep(time.Millisecond) {
				if time.Now().After(until) {
					f.t.Fatalf("it is compacted up to %d", log.Cleaned())
				}
			}
			f.role.PartitionEpoch, f.role.ISR = f.role.PartitionEpoch+1, []int32{2}
			f.partitions[0].SetRole(f.role)
			diverged := response(0, 5, 3)
			diverged.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 3, EndOffset: 3}
			f.apply(diverged)
			f.wantOffsets(0, 6, 6)
			if erased, _ := f.partitions[0].Erased(); !erased.Stale { // compaction removed the key's record at 2 in favor of the one at 3
				f.t.Error("the replica does not start over")
			}
		}},
	} {
		t.Run(x.name, func(t *testing.T) { x.events(newFollower(t, disk.NewMem())) })
	}
}
