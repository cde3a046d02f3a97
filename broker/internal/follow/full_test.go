package follow

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// TestALeaderIsToldOfAFullDisk: the leader hears at once that there is no room for what it has sent, since producers wait for this copy, and as soon as
// there is room again.
func TestALeaderIsToldOfAFullDisk(t *testing.T) {
	var full atomic.Bool
	f := newFollower(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if full.Load() && (op == "create" || op == "allocate") {
			return syscall.ENOSPC
		}
		return nil
	}))
	f.all.o.Partition, f.all.o.Node = 1000, 1
	if err := f.of[0].Log().SetOptions(engine.LogOptions{SegmentBytes: 1}); err != nil { // each batch needs a new file
		t.Fatal(err)
	}
	f.s.request()
	says := func(end int64, most int32) {
		t.Helper()
		if r := f.s.request(); len(r.Topics) != 1 || r.Topics[0].Partitions[0].FetchOffset != end || r.Topics[0].Partitions[0].PartitionMaxBytes != most {
			t.Errorf("it says %+v; want offset %d, at most %d bytes", r.Topics, end, most)
		}
	}
	gets := func(at batch.Offset) {
		t.Helper()
		f.take(told(0, 5, int64(at)+1, batchAt(at, 5)))
		f.has(0, at+1, at+1)
		f.s.flushed()
	}
	gets(0)
	says(1, 1000)
	full.Store(true)
	f.take(told(0, 5, 1, batchAt(1, 5)))
	says(1, -1)
	full.Store(false)
	gets(1)
	says(2, 1000) // and does not rest for what is over
	full.Store(true)
	f.all.o.Backoff = 0
	f.take(told(0, 5, 2, batchAt(2, 5)))
	says(2, -1)
	f.take(told(0, 5, 2, batchAt(2, 5))) // it was tried again
	f.s.rested()
	says(2, -1)
	f.role.PartitionEpoch, f.role.ISR = 1, []int32{2}
	f.of[0].SetRole(f.role)
	f.take(told(0, 5, 2, batchAt(2, 5)))
	f.s.rested()
	if r := f.s.request(); len(r.Topics) > 0 {
		t.Errorf("nobody waits for this copy, and the leader sends it again what there is no room for: %+v", r.Topics)
	}
	full.Store(false)
	gets(2)
	f.all.o.Partition = 0 // as it may be set: that is no full disk
	says(3, 0)
}

// TestFullFollowerDeletesWhatItsLeaderHas checks that a response for which there is no space still moves the log start.
func TestFullFollowerDeletesWhatItsLeaderHas(t *testing.T) {
	var full atomic.Bool
	f := newFollower(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if full.Load() && (op == "create" || op == "allocate") {
			return syscall.ENOSPC
		}
		return nil
	}))
	log := f.of[0].Log()
	if err := log.SetOptions(engine.LogOptions{SegmentBytes: 1}); err != nil { // each batch needs a new file
		t.Fatal(err)
	}
	f.take(told(0, 5, 1, batchAt(0, 5)))
	f.has(0, 1, 1)
	full.Store(true)
	next := told(0, 5, 2, batchAt(1, 5))
	next.LogStartOffset = 1
	f.take(next)
	testenv.Eventually(t, "the log starts where the leader's does", func() bool { return log.StartOffset() == 1 })
	if log.EndOffset() != 1 {
		t.Error("the disk was not full")
	}
	full.Store(false)
}
