package replication

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// fullForCheckpoints returns a disk on which checkpoints fail with ENOSPC while full is set.
func fullForCheckpoints(full *atomic.Bool) disk.FS {
	return disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if full.Load() && op == "write" && strings.Contains(name, "checkpoint") {
			return syscall.ENOSPC
		}
		return nil
	})
}

// TestTruncationDoesNotBlockOthers checks that a truncation that waits for disk space blocks neither the leader's other
// partitions nor Stop, which reports when it is done.
func TestTruncationDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		f := newFollower(t, fullForCheckpoints(&full))
		f.apply(response(0, 5, 1, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4)))
		full.Store(true)
		diverged := response(0, 5, -1)
		diverged.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 4, EndOffset: 1}
		f.deliver(diverged, response(1, 5, 1, batchAt(0, 5)))
		time.Sleep(time.Minute)
		f.wantOffsets(1, 1, 1)
		if !f.manager.Stop(f.partitions[1], nil) {
			t.Error("Stop failed for a partition that is not being truncated")
		}
		var free atomic.Bool
		if f.manager.Stop(f.partitions[0], func() { free.Store(true) }) {
			t.Error("Stop succeeded during the truncation")
		}
		time.Sleep(time.Minute)
		if free.Load() {
			t.Error("the truncation finished on a full disk")
		}
		full.Store(false)
		time.Sleep(time.Minute)
		if !free.Load() || !f.manager.Stop(f.partitions[0], nil) {
			t.Error("Stop still fails after space was freed")
		}
		f.wantOffsets(0, 1, 1)
		if r := f.fetcher.request(); len(r.Topics) > 0 || len(f.manager.byPartition) > 0 {
			t.Errorf("stopped partitions are still fetched: %+v, %v", r.Topics, f.manager.byPartition)
		}
	})
}

// TestInitialSyncWaitsForCheckpoint checks that a compacted replica appends nothing, and fetches little, until a
// checkpoint has recorded the leader epoch of its initial sync. Other partitions continue meanwhile.
func TestInitialSyncWaitsForCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		f := newFollower(t, fullForCheckpoints(&full))
		f.manager.shared.PartitionBytes = 1000
		f.role.PartitionEpoch, f.role.ISR = 1, []int32{2}
		f.partitions[0].SetRole(f.role)
		if err := f.partitions[0].Log().SetOptions(engine.LogOptions{Compact: true}); err != nil {
			t.Fatal(err)
		}
		wantLimit := func(maxBytes int32) {
			t.Helper()
			for _, topic := range f.fetcher.request().Topics {
				for _, p := range topic.Partitions {
					if p.PartitionIndex == 0 && p.PartitionMaxBytes == maxBytes {
						return
					}
				}
			}
			t.Errorf("no fetch with a limit of %d bytes", maxBytes)
		}
		wantLimit(1)
		full.Store(true)
		f.apply(response(0, 5, 1, batchAt(0, 5)), response(1, 5, 1, batchAt(0, 5)))
		f.wantOffsets(0, 0, 0)
		f.wantOffsets(1, 1, 1)
		wantLimit(-1)
		full.Store(false)
		f.apply(response(0, 5, 1, batchAt(0, 5)))
		f.wantOffsets(0, 0, 0)
		wantLimit(1000)
		f.apply(response(0, 5, 1, batchAt(0, 5)))
		f.wantOffsets(0, 1, 1)
	})
}

// TestRealignmentRunsOnce checks F6 for a replica whose backoff ends during a reset.
func TestRealignmentRunsOnce(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	core, now := f.fetcher.core, time.Now()
	for _, code := range []wire.ErrorCode{wire.CodeKafkaStorageError, wire.CodeOffsetOutOfRange} {
		in := response(0, 5, -1)
		in.ErrorCode, in.LogStartOffset = code, 10
		topics := []wire.FetchResponseTopic{{TopicID: wire.UUID(topic), Partitions: []wire.FetchResponsePartition{in}}}
		if err := core.HandleResponse(now, &wire.FetchResponse{Topics: topics}, nil); err != nil {
			t.Fatal(err)
		}
	}
	started := core.StartRealignments()
	core.Poll(now.Add(f.manager.shared.Backoff), 0)
	if started = append(started, core.StartRealignments()...); len(started) != 1 {
		t.Fatalf("%d resets have started, want 1", len(started))
	}
	core.Realigned(now, started[0], started[0].Run())
	if fetch := core.Request(time.Time{}).Topics[0].Partitions; !slices.ContainsFunc(fetch, func(p wire.FetchRequestPartition) bool {
		return p.PartitionIndex == 0 && p.FetchOffset == 10
	}) {
		t.Errorf("after the reset, the fetch has %+v", fetch)
	}
}

func TestTruncationIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		f := newFollower(t, disk.NewMem())
		f.manager.shared.LogChange = statelog.New(slog.New(slog.NewTextHandler(&out, nil))).Change
		f.apply(response(0, 5, 1, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4)))
		f.wantOffsets(0, 3, 1)
		diverged := response(0, 5, -1)
		diverged.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 4, EndOffset: 2}
		f.deliver(diverged)
		synctest.Wait()
		want := `level=INFO msg="truncated log" partition=t-0 epoch=5 leader=2 old_end_offset=3 end_offset=2 old_high_watermark=1`
		if !strings.Contains(out.String(), want) {
			t.Errorf("logged %q, want %q", &out, want)
		}
	})
}
