package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// These tests put the engine into states in which it must not delete, truncate or overwrite.

// Tiered storage moves the log start offset to where Expired says.
func TestExpiredSparesRecentAndUncommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newSkewedRuns(t, disk.NewMem(), LogOptions{Replicated: true, Tiered: true})
		appendAll(t, x.l, x.w, producedBy(1, 0, false))
		must(t, x.l.writeOut())
		r := ReplicaOf(x.l)
		r.SetLeader(true)
		time.Sleep(2 * time.Minute)
		if start := r.Expired(0, time.Minute); start != 0 {
			t.Error("a record above the high watermark has expired")
		}
		r.SetHighWatermark(1)
		if start := r.Expired(0, time.Minute); start != 1 {
			t.Error("an old, committed record has not expired")
		}
		x.skew.Store(int64(365 * day))
		if start := r.Expired(0, time.Hour); start != 0 {
			t.Error("a recent record has expired by a jump of the clock")
		}
	})
}

func TestRestartRefusals(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	r := ReplicaOf(l)
	r.Fence(3)
	if err := r.ForEpoch(2).Restart(5); !errors.Is(err, ErrFencedLeader) || l.StartOffset() != 0 {
		t.Fatalf("by a deposed leader: the log starts at %d: %v", l.StartOffset(), err)
	}
	appendAll(t, l, w, makeBatch("a", 1, 0))
	for name, err := range map[string]error{"by a leader with records": r.ForEpoch(3).Restart(5), "below 0": r.Restart(-1)} {
		if !errors.Is(err, ErrOffsetOutOfRange) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := values(t, l, 0, 1<<20); len(got) != 1 {
		t.Errorf("the log has %v", got)
	}
}

func TestTruncationKeepsEarlierAborts(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, producedBy(1, 0, true), batch.NumberedMarker(batch.Abort, 1, 0, 0, 1, time.Now()), makeBatch("a", 1, 0))
	must(t, l.Truncate(2))
	if aborted, err := l.Aborted(nil, 0, 2); err != nil || len(aborted) != 1 {
		t.Errorf("the aborted transactions are %+v: %v", aborted, err)
	}
}

// However many producers there are, none expires while its client may still retry.
func TestTooManyProducersOutliveTheirRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.MaxProducers = 1 // with its reserve, 2
		e, w := mustOpen(t, o), newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		e.SetProducerExpiration(6 * time.Minute)
		e.housekeeper.expireProducers(0)
		appendAll(t, l, w, producedBy(1, 0, false), producedBy(2, 0, false))
		synctest.Wait() // for the housekeeper, which those have woken
		for _, c := range []struct {
			idle  time.Duration
			known int
		}{{MinProducerExpiration - 10*time.Second, 2}, {MinProducerExpiration + 10*time.Second, 0}} {
			if e.housekeeper.expireProducers(c.idle); len(l.Producers()) != c.known {
				t.Errorf("after %v, %d producers are known", c.idle, len(l.Producers()))
			}
		}
	})
}

// A corrupt segment waits for its repair. Compaction beyond it would remove tombstones whose records it may still have.
func TestCompactionStopsAtACorruptSegment(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{})
	c.fill(80)
	awaitSealed(t, c.l)
	c.l.mu.Lock()
	corrupt := c.l.segments.list[1]
	c.l.mu.Unlock()
	corrupt.quarantineAll(errors.New("injected corruption"))
	if c.clean(); ReplicaOf(c.l).Cleaned() != corrupt.seg.Base {
		t.Errorf("compaction has reached offset %d, and the corrupt segment starts at %d", ReplicaOf(c.l).Cleaned(), corrupt.seg.Base)
	}
}

func TestCompactionLagIgnoresAJumpOfTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newSkewedRuns(t, disk.NewMem(), LogOptions{Compact: true, MinCompactionLag: time.Hour, SegmentBytes: 1000})
		for range 4 {
			appendAll(t, x.l, x.w, keyed("k", strings.Repeat("x", 600), time.Now().UnixMilli()))
		}
		x.skew.Store(int64(365 * day))
		time.Sleep(30 * time.Minute)
		if cleaned := ReplicaOf(x.l).Cleaned(); cleaned != 0 {
			t.Errorf("within the lag, compaction has reached offset %d", cleaned)
		}
		time.Sleep(time.Hour)
		if ReplicaOf(x.l).Cleaned() == 0 {
			t.Error("after the lag, nothing is compacted")
		}
	})
}

// The checkpoint has a position in the last segment with records, which recovery would not find in a compacted file.
// So it must move to the empty successor before an idle log is compacted.
func TestLastSegmentWithRecordsIsCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		x := newSkewedRuns(t, mem, LogOptions{Compact: true, SegmentAge: time.Minute})
		appendAll(t, x.l, x.w, keyed("k", "old", 1), keyed("k", "new", 1))
		time.Sleep(10 * time.Minute)
		if sealed, err := x.l.dir.HasSeal(0); !sealed {
			t.Fatalf("the segment is not sealed: %v", err)
		}
		after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
		if got, n := latest(t, mustLog(t, after, "t-0", LogOptions{Compact: true})); n != 1 || got["k"] != "new" {
			t.Errorf("after a crash, the log has %v in %d records", got, n)
		}
	})
}

// Otherwise the replica might truncate, after a crash, the records that have replaced committed ones.
func TestCompactionSavesTheHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		x := openErasing(t, mem)
		x.fill()
		must(t, x.compact())
		cleaned := ReplicaOf(x.l).Cleaned()
		after := openErasing(t, mem.Crash(rand.New(rand.NewPCG(1, 1)), 0))
		if high := ReplicaOf(after.l).HighWatermark(); cleaned == 0 || high < cleaned {
			t.Errorf("compaction has reached offset %d, and the high watermark after a crash is %d", cleaned, high)
		}
	})
}

// A removal is recorded before it happens (erased.X1), so a tombstone stays while that record cannot be written.
func TestTombstoneWaitsForItsRecord(t *testing.T) {
	mem := disk.NewMem()
	var exhausted atomic.Bool
	x := openErasing(t, disk.Inject(mem, func(op disk.Op, name string) error {
		files, _ := mem.ReadDir("/d/t-0")
		swapping := slices.ContainsFunc(files, func(e disk.Entry) bool { return strings.HasSuffix(e.Name, ".cleaned") })
		if exhausted.Load() && swapping && op == "create" && strings.HasPrefix(name, "/d/t-0/"+logdir.ErasedFile) {
			return syscall.EMFILE
		}
		return nil
	}))
	appendAll(t, x.l, x.w, keyed("deleted", "", 1))
	for _, recorded := range []bool{false, true} {
		exhausted.Store(!recorded)
		for range 2 { // one round sets the delete horizon, and the next removes the tombstone
			x.fill()
			if err := x.compact(); err != nil && !errors.Is(err, ErrResourceExhausted) {
				t.Fatal(err)
			}
		}
		if removed := stored(t, x.l, 0).Count() == 0; removed != recorded || (x.record().Deletes > 0) != recorded {
			t.Errorf("the record can be written: %t; the tombstone is removed: %t; the record is %+v", recorded, removed, x.record())
		}
	}
}

func TestErasedIsAssumedAfterCompactionIsTurnedOff(t *testing.T) {
	mem := disk.NewMem()
	x := openErasing(t, mem)
	x.fill()
	must(t, x.compact())
	must(t, errors.Join(x.e.Close(), mem.Remove("/d/t-0/"+logdir.ErasedFile)))
	r := ReplicaOf(mustLog(t, mustOpen(t, crashOptions(mem)), "t-0", LogOptions{Replicated: true}))
	if got, _ := r.Erased(); r.Cleaned() == 0 || got.Deletes < r.Cleaned() {
		t.Errorf("%+v, want deletes below %d", got, r.Cleaned())
	}
}

// After a disk error the next start needs the commit log, even if the checkpoint's own syncs succeed.
func TestNoCheckpointAfterAConcurrentFailure(t *testing.T) {
	mem := disk.NewMem()
	var failing atomic.Pointer[Engine]
	e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if e := failing.Load(); e != nil && op == "sync" && strings.HasPrefix(name, "/d/t-0/") {
			_ = e.vol.Fail(syscall.EIO)
		}
		return nil
	}), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	failing.Store(e)
	appendAll(t, l, w, makeBatch("a", 1, 0))
	err := e.checkpoints.await()
	saved, readErr := commit.ReadCheckpoint(mem, "/d/"+logdir.CheckpointFile)
	must(t, readErr)
	if !errors.Is(err, ErrFailed) || slices.ContainsFunc(saved.Logs, func(s commit.LogState) bool { return s.End > 0 }) {
		t.Errorf("the checkpoint has %+v: %v", saved.Logs, err)
	}
}

// unwrittenLog returns a log with one flushed batch, which cannot be written to its segment.
func unwrittenLog(t *testing.T, mem *disk.Mem) *Log {
	var full atomic.Bool
	e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if full.Load() && op == "write" && strings.HasPrefix(name, "/d/t-0/") {
			return syscall.ENOSPC
		}
		return nil
	}), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	full.Store(true)
	t.Cleanup(func() { full.Store(false) })
	appendAll(t, l, w, makeBatch("a", 1, 0))
	return l
}

func TestTrimWaitsForTheSegment(t *testing.T) {
	l := unwrittenLog(t, disk.NewMem())
	if err := ReplicaOf(l).Trim(1); !errors.Is(err, ErrFull) {
		t.Errorf("%v, want ErrFull", err)
	}
}

// While a batch is in no segment, its frame is the only copy.
func TestCheckpointKeepsFramesThatAreInNoSegment(t *testing.T) {
	mem := disk.NewMem()
	err := unwrittenLog(t, mem).e.checkpoints.await()
	after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
	if got := values(t, mustLog(t, after, "t-0", LogOptions{}), 0, 1<<20); err == nil || len(got) != 1 {
		t.Errorf("after a crash the log has %v; the checkpoint: %v", got, err)
	}
}

// ResetLostLog is only for a log that a start has found without its directory.
func TestResetLostLogSparesOtherLogs(t *testing.T) {
	mem := disk.NewMem()
	e, w := mustOpen(t, smallOptions(mem, "/d")), newWatcher()
	appendAll(t, mustLog(t, e, "t-0", LogOptions{Observer: w}), w, makeBatch("a", 1, 0))
	must(t, mem.Rename("/d/t-0", "/d/moved"))
	if err := e.ResetLostLog("t-0"); err == nil {
		t.Fatal("an open log was reset")
	}
	must(t, errors.Join(mem.Rename("/d/moved", "/d/t-0"), e.Close(), poke(mem, "/d/t-0/"+logdir.MetaFile, 5)))
	e = mustOpen(t, smallOptions(mem, "/d"))
	if err := e.ResetLostLog("t-0"); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
		t.Errorf("a corrupt log whose directory exists: %v", err)
	}
}

func TestErasedOfAnotherLogIsNotTrusted(t *testing.T) {
	mem := disk.NewMem()
	x := openErasing(t, mem)
	x.fill()
	must(t, x.compact())
	high := x.l.FlushedEnd()
	must(t, x.e.Close())
	other := erased.File{Record: Erased{Offsets: ErasedOffsets{Compacted: high}}, Log: x.l.id + 1, Name: "t-0"}
	must(t, x.l.dir.WriteErased(other))
	if got := openErasing(t, mem).record(); got.Deletes != high {
		t.Errorf("%+v, want deletes below %d", got, high)
	}
}

// Repair gives a directory a log's name or ID only if no other directory may be that log.
func TestRepairDirsLeavesAmbiguousDirectories(t *testing.T) {
	for _, c := range []struct {
		name   string
		own    string // what has become of the log's directory
		copies int    // directories with other names and the log's ID
		steps  int
	}{
		{"renamed", "missing", 1, 1},
		{"copied twice", "missing", 2, 0},
		{"its ID is corrupt", "corrupt", 0, 1},
		{"its ID is corrupt, and a copy has it", "corrupt", 1, 0},
		{"another log has its name", "replaced", 0, 0},
	} {
		mem := disk.NewMem()
		e := mustOpen(t, smallOptions(mem, "/d"))
		l := mustLog(t, e, "t-0", LogOptions{})
		must(t, e.Close())
		switch c.own {
		case "missing":
			must(t, l.dir.Delete())
		case "corrupt":
			must(t, poke(mem, "/d/t-0/"+logdir.MetaFile, 5))
		case "replaced":
			must(t, l.dir.RewriteMeta(l.id+1))
		}
		for n := range c.copies {
			dir := logdir.In(mem, "/d", fmt.Sprint("copy-", n))
			must(t, errors.Join(mem.MkdirAll(dir.Path), dir.RewriteMeta(l.id)))
		}
		if steps, err := recovery.RepairDirs(mem, "/d", false); err != nil || len(steps) != c.steps {
			t.Errorf("%s: %+v, %v", c.name, steps, err)
		}
	}
}
