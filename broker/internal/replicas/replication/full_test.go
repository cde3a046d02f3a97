package replication

import (
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// TestFullDiskIsReportedToLeader checks that a follower reports a full disk immediately, because producers wait for it,
// and reports as soon as it has space again.
func TestFullDiskIsReportedToLeader(t *testing.T) {
	var full atomic.Bool
	f := newFollower(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if full.Load() && (op == "create" || op == "allocate") {
			return syscall.ENOSPC
		}
		return nil
	}))
	f.manager.shared.PartitionBytes, f.manager.shared.Node = 1000, 1
	if err := f.partitions[0].Log().SetOptions(engine.LogOptions{SegmentBytes: 1}); err != nil { // each batch needs a new file
		t.Fatal(err)
	}
	f.fetcher.request()
	wantFetch := func(end int64, maxBytes int32) {
		t.Helper()
		if r := f.fetcher.request(); len(r.Topics) != 1 || r.Topics[0].Partitions[0].FetchOffset != end ||
			r.Topics[0].Partitions[0].PartitionMaxBytes != maxBytes {
			t.Errorf("fetched %+v; want offset %d, at most %d bytes", r.Topics, end, maxBytes)
		}
	}
	gets := func(at batch.Offset) {
		t.Helper()
		f.apply(response(0, 5, int64(at)+1, batchAt(at, 5)))
		f.wantOffsets(0, at+1, at+1)
		f.fetcher.acknowledgeFlushed()
	}
	gets(0)
	wantFetch(1, 1000)
	full.Store(true)
	f.apply(response(0, 5, 1, batchAt(1, 5)))
	wantFetch(1, -1)
	full.Store(false)
	gets(1)
	wantFetch(2, 1000) // without waiting for the backoff
	full.Store(true)
	f.manager.shared.Backoff = 0
	f.apply(response(0, 5, 2, batchAt(2, 5)))
	wantFetch(2, -1)
	f.apply(response(0, 5, 2, batchAt(2, 5))) // the retry
	f.releaseDelayed()
	wantFetch(2, -1)
	f.role.PartitionEpoch, f.role.ISR = 1, []int32{2}
	f.partitions[0].SetRole(f.role)
	f.apply(response(0, 5, 2, batchAt(2, 5)))
	f.releaseDelayed()
	if r := f.fetcher.request(); len(r.Topics) > 0 {
		t.Errorf("a full replica outside the ISR fetched again without a backoff: %+v", r.Topics)
	}
	full.Store(false)
	gets(2)
	f.manager.shared.PartitionBytes = 0 // a valid setting, which must not signal a full disk
	wantFetch(3, 0)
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
	log := f.partitions[0].Log()
	if err := log.SetOptions(engine.LogOptions{SegmentBytes: 1}); err != nil { // each batch needs a new file
		t.Fatal(err)
	}
	f.apply(response(0, 5, 1, batchAt(0, 5)))
	f.wantOffsets(0, 1, 1)
	full.Store(true)
	next := response(0, 5, 2, batchAt(1, 5))
	next.LogStartOffset = 1
	f.apply(next)
	testenv.Eventually(t, "the log starts where the leader's does", func() bool { return log.StartOffset() == 1 })
	if log.EndOffset() != 1 {
		t.Error("the disk was not full")
	}
	full.Store(false)
}
