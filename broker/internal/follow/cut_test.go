package follow

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/statelog"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// fullForCheckpoints is a disk that has no room for checkpoints while it is full.
func fullForCheckpoints(full *atomic.Bool) disk.FS {
	return disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if full.Load() && op == "write" && strings.Contains(name, "checkpoint") {
			return syscall.ENOSPC
		}
		return nil
	})
}

// TestACutHoldsUpNobodyElse: while a log cannot be cut for want of room, other partitions of the same leader are copied, and whoever wants to leave is told
// at once that it is not over, and later that it is.
func TestACutHoldsUpNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		f := newFollower(t, fullForCheckpoints(&full))
		f.take(told(0, 5, 1, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4)))
		full.Store(true)
		parted := told(0, 5, -1)
		parted.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 4, EndOffset: 1}
		f.hear(parted, told(1, 5, 1, batchAt(0, 5)))
		time.Sleep(time.Minute)
		f.has(1, 1, 1)
		if !f.all.Leave(f.of[1], nil) {
			t.Error("a partition that is not cut cannot be left")
		}
		var free atomic.Bool
		if f.all.Leave(f.of[0], func() { free.Store(true) }) {
			t.Error("a partition is left while its log is cut")
		}
		time.Sleep(time.Minute)
		if free.Load() {
			t.Error("there is no room, and the log is cut")
		}
		full.Store(false)
		time.Sleep(time.Minute)
		if !free.Load() || !f.all.Leave(f.of[0], nil) {
			t.Error("there is room, and the partition cannot be left")
		}
		f.has(0, 1, 1)
		if r := f.s.request(); len(r.Topics) > 0 || len(f.all.of) > 0 {
			t.Errorf("what was left is copied still: %+v, %v", r.Topics, f.all.of)
		}
	})
}

// TestACopyBeginsAnewHoweverLate: what is there of a copy that is to begin anew may lack what others have let go of, or be damaged. For want of a descriptor, or
// of room, it cannot go at once: until it has, the leader is not asked for what follows it.
func TestACopyBeginsAnewHoweverLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var scarce atomic.Bool
		f := newFollower(t, disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if scarce.Load() && op == "open" {
				return syscall.EMFILE
			}
			return nil
		}))
		f.take(told(0, 5, 2, batchAt(0, 4), batchAt(1, 4)))
		f.all.Leave(f.of[0], nil)
		asked := func() (offsets []int64) {
			f.s.mu.Lock()
			f.s.rested()
			f.s.askAll() // another connection knows nothing
			f.s.mu.Unlock()
			f.all.wg.Wait()
			for _, topic := range f.s.request().Topics {
				for _, p := range topic.Partitions {
					if p.PartitionIndex == 0 {
						offsets = append(offsets, p.FetchOffset)
					}
				}
			}
			return offsets
		}
		scarce.Store(true)
		f.s.add(f.of[0], control.Partition{Topic: topic}, true)
		for range 3 {
			if got := asked(); len(got) > 0 {
				t.Fatalf("the leader is asked for %v, and the copy has not begun anew", got)
			}
			time.Sleep(2 * time.Hour) // it rests for one
		}
		scarce.Store(false)
		asked()
		if got := asked(); len(got) != 1 || got[0] != 0 {
			t.Errorf("the leader is asked for %v, and the copy is to begin anew", got)
		}
	})
}

// TestACopyBeginsWhenTheDiskSaysSo: a copy of a compacted log takes nothing before a checkpoint has said with whom it begins, and little is sent for that. Others
// go on meanwhile.
func TestACopyBeginsWhenTheDiskSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		f := newFollower(t, fullForCheckpoints(&full))
		f.all.o.Partition = 1000
		f.role.PartitionEpoch, f.role.ISR = 1, []int32{2}
		f.of[0].SetRole(f.role)
		if err := f.of[0].Log().SetOptions(engine.LogOptions{Compact: true}); err != nil {
			t.Fatal(err)
		}
		asks := func(most int32) {
			t.Helper()
			for _, topic := range f.s.request().Topics {
				for _, p := range topic.Partitions {
					if p.PartitionIndex == 0 && p.PartitionMaxBytes == most {
						return
					}
				}
			}
			t.Errorf("the leader is not asked for %d bytes", most)
		}
		asks(1)
		full.Store(true)
		f.take(told(0, 5, 1, batchAt(0, 5)), told(1, 5, 1, batchAt(0, 5)))
		f.has(0, 0, 0)
		f.has(1, 1, 1)
		asks(-1)
		full.Store(false)
		f.take(told(0, 5, 1, batchAt(0, 5)))
		f.has(0, 0, 0)
		asks(1000)
		f.take(told(0, 5, 1, batchAt(0, 5)))
		f.has(0, 1, 1)
	})
}

func TestTruncationIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		f := newFollower(t, disk.NewMem())
		f.all.states = statelog.New(slog.New(slog.NewTextHandler(&out, nil)))
		f.take(told(0, 5, 1, batchAt(0, 4), batchAt(1, 4), batchAt(2, 4)))
		f.has(0, 3, 1)
		diverged := told(0, 5, -1)
		diverged.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: 4, EndOffset: 2}
		f.hear(diverged)
		synctest.Wait()
		want := `level=INFO msg="truncated log" partition=t-0 epoch=5 leader=2 old_end_offset=3 end_offset=2 old_high_watermark=1`
		if !strings.Contains(out.String(), want) {
			t.Errorf("logged %q, want %q", &out, want)
		}
	})
}
