package follow

import (
	"log/slog"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/overdue"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

var topic = meta.UUID{1}

// follower copies two partitions from broker 2, in epoch 5, and is given the leader's answers by hand.
type follower struct {
	t    *testing.T
	all  *Followers
	s    *source
	of   [2]*partition.Partition
	role partition.Role
}

func newFollower(t *testing.T, fs disk.FS) *follower {
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	f := &follower{t: t, role: partition.Role{Self: 1, Leader: 2, Epoch: 5, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, MinISR: 1}}
	o := Options{Backoff: time.Hour, Logger: slog.New(slog.DiscardHandler), Rate: func(control.Partition) int64 { return -1 }}
	f.all = New(o)
	f.s = newSource(f.all, 2)
	for n, name := range []string{"t-0", "t-1"} {
		p, err := partition.OpenAs(e, name, f.role, engine.LogOptions{}, &partition.Peers{Lag: time.Hour, ProposeISR: func(*partition.Partition, partition.Role, []int32) {}})
		if err != nil {
			t.Fatal(err)
		}
		f.of[n] = p
		f.all.of[p] = f.s
		f.s.add(p, control.Partition{Topic: topic, Index: int32(n)}, false)
	}
	return f
}

// batchAt is one record as the leader has it at an offset.
func batchAt(at batch.Offset, epoch batch.Epoch) []byte {
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, []byte("x"))
	out := b.Batch()
	out.Stamp(at, epoch)
	return out
}

// told is what the leader says of one partition in an epoch.
func told(index int32, epoch int32, high int64, records ...[]byte) wire.FetchResponsePartition {
	p := wire.FetchResponsePartition{PartitionIndex: index, HighWatermark: high, Tags: &wire.FetchResponseTags{CurrentLeader: &wire.LeaderIDAndEpoch{LeaderID: 2, LeaderEpoch: epoch}}}
	for _, r := range records {
		p.Records = append(p.Records, r...)
	}
	return p
}

// hear takes in an answer.
func (f *follower) hear(all ...wire.FetchResponsePartition) {
	f.t.Helper()
	if err := f.s.takeAll(&wire.FetchResponse{Topics: []wire.FetchResponseTopic{{TopicID: wire.UUID(topic), Partitions: all}}}, nil); err != nil {
		f.t.Fatal(err)
	}
}

// take takes in an answer, and waits until all of it is on the disk, and logs are cut.
func (f *follower) take(all ...wire.FetchResponsePartition) {
	f.t.Helper()
	f.hear(all...)
	f.all.wg.Wait()
	for _, p := range f.of {
		for p.Log().FlushedEnd() < p.Log().EndOffset() {
			time.Sleep(100 * time.Microsecond)
		}
	}
}

func (f *follower) has(index int, end, high batch.Offset) {
	f.t.Helper()
	until := time.Now().Add(time.Minute) // who waits for a flush is told after it
	for f.of[index].HighWatermark() < high && time.Now().Before(until) {
		time.Sleep(100 * time.Microsecond)
	}
	if p := f.of[index]; p.Log().EndOffset() != end || p.HighWatermark() != high {
		f.t.Errorf("partition %d has %d records, of which %d count; want %d and %d", index, p.Log().EndOffset(), p.HighWatermark(), end, high)
	}
}

// TestLosses tells what leaders have said to followers elsewhere, and what these made of it.
func TestLosses(t *testing.T) {
	for _, x := range []struct {
		name   string
		events func(f *follower)
	}{
		{"KAFKA-14704: one answer has a new high watermark, and says where the logs part", func(f *follower) {
			f.take(told(0, 5, 1, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4)))
			f.has(0, 3, 1)
			parted := told(0, 5, 3)
			parted.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 4, EndOffset: 1}
			f.take(parted)
			f.has(0, 1, 1)
			f.take(told(0, 5, 3, batchAt(1, 5), batchAt(2, 5)))
			f.has(0, 3, 3)
		}},
		{"KAFKA-18723: the leader was deposed while it answered, and what it sent is the next one's", func(f *follower) {
			f.take(told(0, 5, 1, batchAt(0, 5)))
			f.take(told(0, 5, 1, batchAt(1, 5), batchAt(2, 6)))
			f.has(0, 2, 1)
		}},
		{"KAFKA-13266: an answer comes when the partition has another leader", func(f *follower) {
			f.take(told(0, 5, 1, batchAt(0, 5)))
			f.has(0, 1, 1)
			f.role.Epoch = 7
			f.of[0].SetRole(f.role)
			f.take(told(0, 5, 2, batchAt(1, 5)))
			f.has(0, 1, 1)
			f.take(told(0, 7, 2, batchAt(1, 7)))
			f.has(0, 2, 2)
		}},
		{"KAFKA-7414: one partition is out of range, and one has a bad record", func(f *follower) {
			f.take(told(0, 5, 1, batchAt(0, 5)), told(1, 5, 1, batchAt(0, 5)))
			gone := told(0, 5, -1)
			gone.ErrorCode, gone.LogStartOffset = wire.CodeOffsetOutOfRange, 10
			f.take(gone, told(1, 5, 2, batchAt(1, 5)))
			f.has(0, 10, 10) // KAFKA-9491: the high watermark goes along
			f.has(1, 2, 2)
			bad := batchAt(10, 5)
			bad[len(bad)-1]++
			f.take(told(0, 5, 11, bad), told(1, 5, 3, batchAt(2, 5)))
			f.has(0, 10, 10)
			f.has(1, 3, 3)
		}},
		{"a question comes late, for there are two: what was asked about is gone, and the follower has what followed", func(f *follower) {
			f.take(told(0, 5, 1, batchAt(0, 5)))
			f.take(told(0, 5, 1, batchAt(1, 5))) // which it says next, and the leader counts on it
			gone := told(0, 5, -1)
			gone.ErrorCode, gone.LogStartOffset = wire.CodeOffsetOutOfRange, 1
			f.take(gone)
			f.has(0, 2, 1)
		}},
		{"an unclean election: the logs part below the start of the follower's, and above that of the leader's", func(f *follower) {
			f.take(told(0, 5, 4, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4), batchAt(3, 4)))
			f.has(0, 4, 4)
			if err := f.of[0].Trim(3); err != nil {
				f.t.Fatal(err)
			}
			parted := told(0, 5, 3)
			parted.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 3, EndOffset: 2}
			f.take(parted)
			f.has(0, 0, 0) // what the leader has from 2 to 3 is to come, too
		}},
		{"an unclean election: the logs part below where the follower's was compacted", func(f *follower) {
			log := f.of[0].Log()
			if err := log.SetOptions(engine.LogOptions{SegmentBytes: 1, Compact: true, MinDirtyRatio: 1e-9}); err != nil {
				f.t.Fatal(err)
			}
			for at := batch.Offset(0); at < 6; at++ {
				var b batch.Builder
				b.Add(time.UnixMilli(1), []byte("key"), []byte("x"))
				of := b.Batch()
				of.Stamp(at, 3+batch.Epoch(at/3))
				f.take(told(0, 5, int64(at)+1, of))
			}
			for until := time.Now().Add(time.Minute); engine.ReplicaOf(log).Cleaned() < 4; time.Sleep(time.Millisecond) {
				if time.Now().After(until) {
					f.t.Fatalf("it is compacted up to %d", engine.ReplicaOf(log).Cleaned())
				}
			}
			parted := told(0, 5, 3)
			parted.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 3, EndOffset: 3}
			f.take(parted)
			f.has(0, 0, 0) // the key's record at 2 has gone here for that at 3
		}},
	} {
		t.Run(x.name, func(t *testing.T) { x.events(newFollower(t, disk.NewMem())) })
	}
}
