package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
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
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/tools/testenv"
)

// These tests put the engine into states in which it must not delete, truncate or overwrite.

// Tiered storage moves the log start offset to where Expired says.
func TestExpiredSparesRecentAndUncommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newSkewedRuns(t, disk.NewMem(), LogOptions{Replicated: true, Tiered: true})
		appendAll(t, x.l, x.w, producedBy(1, 0, false))
		must(t, x.l.writePending())
		r := x.l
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
	r := l
	r.Fence(3)
	if err := r.RestartAsLeader(2, 5); !errors.Is(err, ErrFencedLeader) || l.StartOffset() != 0 {
		t.Fatalf("by a deposed leader: the log starts at %d: %v", l.StartOffset(), err)
	}
	appendAll(t, l, w, makeBatch("a", 1, 0))
	for name, err := range map[string]error{"by a leader with records": r.RestartAsLeader(3, 5), "below 0": r.Restart(-1)} {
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
			e.housekeeper.expireProducers(c.idle)
			if len(l.Producers()) != c.known {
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
	c.clean()
	if c.l.Cleaned() != corrupt.seg.Base {
		t.Errorf("compaction has reached offset %d, and the corrupt segment starts at %d", c.l.Cleaned(), corrupt.seg.Base)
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
		if cleaned := x.l.Cleaned(); cleaned != 0 {
			t.Errorf("within the lag, compaction has reached offset %d", cleaned)
		}
		time.Sleep(time.Hour)
		if x.l.Cleaned() == 0 {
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
		cleaned := x.l.Cleaned()
		after := openErasing(t, mem.Crash(rand.New(rand.NewPCG(1, 1)), 0))
		if high := after.l.HighWatermark(); cleaned == 0 || high < cleaned {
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
	r := mustLog(t, mustOpen(t, crashOptions(mem)), "t-0", LogOptions{Replicated: true})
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
	if err := l.TrimAsync(1); !errors.Is(err, ErrFull) {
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

// cleaning is a log whose records are dated by a test clock.
type cleaning struct {
	t     *testing.T
	clock atomic.Int64 // ms
	e     *Engine
	w     *watcher
	o     LogOptions
	l     *Log
	added int
}

// newCleaning returns a log that is not compacted until clean is called.
func newCleaning(t *testing.T, fs disk.FS, o LogOptions) *cleaning {
	c := &cleaning{t: t, w: newWatcher(), o: o}
	c.clock.Store(1_900_000_000_000)
	eo := smallOptions(fs, "/d")
	eo.Now, eo.CleanerBytes, eo.CleanBytesPerSecond, eo.TidyInterval = func() time.Time { return time.UnixMilli(c.clock.Load()) },
		1<<16, 1<<40, time.Hour
	c.e = mustOpen(t, eo)
	c.o.Observer, c.o.SegmentBytes, c.o.IndexIntervalBytes = c.w, 3000, 300
	c.o.Compact, c.o.MinDirtyRatio, c.o.DeleteRetention, c.o.MinCompactionLag = true, 0.01, time.Second, time.Hour
	c.l = mustLog(t, c.e, "t-0", c.o)
	return c
}

func (c *cleaning) put(key, value string) {
	appendAll(c.t, c.l, c.w, keyed(key, value, c.clock.Load()))
}

// fill appends records of n new keys.
func (c *cleaning) fill(n int) {
	for range n {
		c.added++
		c.put(fmt.Sprint("fill", c.added), strings.Repeat("x", 100))
	}
}

// clean advances the clock past the delete retention and compacts everything that is eligible.
func (c *cleaning) clean() {
	c.t.Helper()
	awaitSealed(c.t, c.l)
	if c.o.MinCompactionLag > 0 {
		c.o.MinCompactionLag = 0
		must(c.t, c.l.SetOptions(c.o))
	}
	c.clock.Add(2000)
	c.l.SetHighWatermark(c.l.FlushedEnd())
	if err := compactOnce(c.l); err != nil && !errors.Is(err, errInterrupted) {
		c.t.Fatal(err)
	}
}

// A replica that was offline for longer than the delete retention still gets all tombstones and markers. Otherwise it
// would resurrect a deleted key, or never end a transaction.
func TestTombstonesWaitForALaggingReplica(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{Replicated: true})
	w := newWatcher()
	away := mustLog(t, c.e, "away", LogOptions{Observer: w})
	follow := func() {
		t.Helper()
		if err := copyLog(c.l, away); err != nil {
			t.Fatal(err)
		}
		must(t, w.Wait(away.EndOffset()))
	}
	var producer client
	c.put("deleted", "x")
	appendAll(t, c.l, c.w, producer.data(7, true, [2]string{"aborted", "x"}))
	follow()
	c.put("deleted", "")
	appendAll(t, c.l, c.w, batch.EndTxnMarker(batch.Abort, 7, 0, 1, time.UnixMilli(c.clock.Load())))
	for range 4 {
		c.fill(50)
		c.clean()
	}
	follow()
	if got, _ := latest(t, away); got["deleted"] != "" {
		t.Error("the lagging replica has a deleted key")
	}
	if stable, end := away.Stable(away.FlushedEnd()), away.FlushedEnd(); stable != end {
		t.Errorf("the lagging replica is stable up to %d of %d: it has a transaction that never ends", stable, end)
	}
	c.l.SetReplicatedEnd(math.MaxInt64)
	c.fill(50)
	c.clean()
	if all, err := bytesOf(c.l, 0); err != nil || bytes.Contains(all, []byte("deleted")) {
		t.Errorf("all replicas have the tombstone, and it stays: %v", err)
	}
}

// A log's first segment is trimmed while it is being compacted together with the next ones. Those are then not clean,
// so the tombstones for their records must stay.
func TestTrimBesideACompaction(t *testing.T) {
	var c *cleaning
	var second batch.Offset
	var due atomic.Bool
	c = newCleaning(t, disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "create" && strings.HasSuffix(name, ".cleaned") && due.CompareAndSwap(true, false) {
			return c.l.Trim(second)
		}
		return nil
	}), LogOptions{})
	c.fill(20)
	c.put("deleted", "x")
	c.fill(60)
	c.put("deleted", "")
	c.fill(40)
	awaitSealed(t, c.l)
	c.l.mu.Lock()
	second = c.l.segments.list[1].seg.Base
	c.l.mu.Unlock()
	if second > 20 {
		t.Fatalf("the second segment begins at %d", second)
	}
	c.o.SegmentBytes = 9000 // neighbors are merged
	due.Store(true)
	for range 4 {
		c.clean()
		if got, _ := latest(t, c.l); got["deleted"] != "" || len(got) != c.added-int(second) {
			t.Fatalf("%d keys, want %d; the one that was deleted is %q", len(got), c.added-int(second), got["deleted"])
		}
		c.fill(100)
	}
	if due.Load() || c.l.StartOffset() != second {
		t.Errorf("it was not trimmed: it begins at %d", c.l.StartOffset())
	}
}

// Compaction may leave an empty segment. Retention still applies to the segments after it.
func TestRetentionPassesAnEmptySegment(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{RetentionTime: time.Minute})
	for range 30 {
		appendWithoutEpoch(t, c.l, c.w, keyed("again and again", strings.Repeat("x", 100), c.clock.Load()))
	}
	c.fill(50)
	c.put("again and again", "x")
	c.fill(50)
	c.clean()
	c.l.mu.Lock()
	size := c.l.segments.list[0].seg.Size()
	c.l.mu.Unlock()
	if size > 0 {
		t.Fatalf("the first segment has %d bytes", size)
	}
	c.e.housekeeper.check(c.e.vol.SteadyTime(), c.e.vol.Elapsed())
	if at := c.l.StartOffset(); at != 0 {
		t.Errorf("nothing is old, and the log begins at %d", at)
	}
	c.clock.Add(10 * time.Minute.Milliseconds())
	c.e.housekeeper.check(c.e.vol.SteadyTime(), c.e.vol.Elapsed())
	if at, end := c.l.StartOffset(), c.l.EndOffset(); at != end {
		t.Errorf("all records are too old, and the log is [%d, %d)", at, end)
	}
}

// A follower deletes what its leader has deleted, including a fully trimmed active segment, which an idle log would
// otherwise never roll.
func TestFollowerTrimsItsActiveSegment(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, Replicated: true})
	appendAll(t, l, w, makeBatch("x", 10, 1))
	must(t, l.TrimAsync(10))
	hang.Until(func() bool { return l.StartOffset() >= 10 })
	e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
	if size := l.SizeBytes(); size > 0 {
		t.Errorf("nothing can be read, and %d bytes are kept", size)
	}
}

// A log is closed at each directory operation of its compaction. What the next start considers clean must be clean, or
// tombstones would be removed too early.
func TestCloseBesideACompaction(t *testing.T) {
	testenv.Slow(t)
	n := int64(0)
	for closeDuringCompaction(t, n) {
		n += testenv.Stride()
	}
	if n < 20 {
		t.Errorf("a compaction had %d operations", n)
	}
}

// closeDuringCompaction returns false if a compaction has fewer than n operations.
func closeDuringCompaction(t *testing.T, n int64) (more bool) {
	mem := disk.NewMem()
	var c *cleaning
	var due atomic.Bool
	var count atomic.Int64
	closed := make(chan error, 1)
	c = newCleaning(t, disk.Inject(mem, func(op disk.Op, _ string) error {
		names := op == "create" || op == "open" || op == "rename" || op == "remove" || op == "syncdir"
		if names && due.Load() && count.Add(1) == n+1 {
			due.Store(false)
			go func() { closed <- c.e.Close() }()
			hang.Until(c.l.locks.closed)
		}
		return nil
	}), LogOptions{})
	for i := range 100 {
		c.put(fmt.Sprint("key", i%30), strings.Repeat("x", 100))
	}
	awaitSealed(t, c.l)
	c.o.MinCompactionLag = 0
	must(t, c.l.SetOptions(c.o))
	due.Store(true)
	c.l.tasks.request(taskMaintain) // of the maintenance goroutine, which Close waits for
	hang.Until(func() bool { return c.e.count.compactions.Load() > 0 || c.l.locks.closed() })
	if due.Swap(false) {
		return false
	}
	must(t, <-closed)
	l := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{})
	records := 0
	values, err := latestOf(l, &records)
	if after := int(l.EndOffset() - l.Cleaned()); err != nil || l.Cleaned() > 0 && records > len(values)+after {
		t.Errorf("operation %d: %d records of %d keys are left, with %d that are not clean: %v", n, records, len(values), after, err)
	}
	return true
}

// A start reads little of a long log, even after a crash when compaction has replaced the segment in which the last
// snapshot ended.
func TestSnapshotOutlivesACompaction(t *testing.T) {
	mem := disk.NewMem()
	c := newCleaning(t, mem, LogOptions{})
	c.o.SegmentBytes = 100_000
	must(t, c.l.SetOptions(c.o))
	put := func(from int) {
		for i := from; i < 1200; i++ {
			c.put(fmt.Sprint("key", i), strings.Repeat("x", 1000))
		}
	}
	put(0)
	must(t, c.e.checkpoints.await())
	put(1050)
	c.clean()
	o := smallOptions(nil, "/d")
	var bytes atomic.Int64
	o.FS = countReads{mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), &bytes}
	l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
	if n, all := bytes.Load(), l.SizeBytes(); n > all/4 {
		t.Errorf("%d bytes of a log of %d were read to open it", n, all)
	}
}

func TestRetentionWaitsForTheUpload(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1000, RetentionBytes: 1, Tiered: true})
	for range 10 { // one batch a segment
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 900), 1, 0))
	}
	r := l
	e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
	size := l.SizeBytes() / 10
	if l.StartOffset() != 0 || r.Expired(3*size, 0) != 7 || r.BytesFrom(6) != 4*size || r.BytesFrom(10) != 0 {
		t.Errorf("start %d, expired below %d, %d bytes from offset 6", l.StartOffset(), r.Expired(3*size, 0), r.BytesFrom(6))
	}
	r.SetUploaded(4)
	e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
	if l.StartOffset() != 4 {
		t.Errorf("with 4 records uploaded the log starts at %d", l.StartOffset())
	}
}

func TestTimestampsOfTrimmedRecords(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 2000})
	for _, ms := range []int64{30, 10, 20, 25, 40, 50} { // two batches a segment
		var b batch.Builder
		b.Add(time.UnixMilli(ms), nil, make([]byte, 900))
		appendAll(t, l, w, b.Batch())
	}
	r := l
	if err := l.Trim(5); err != nil || r.Deleted() != (Deleted{0, 4, 30}) || !r.TrimmedSince(40) || r.TrimmedSince(41) {
		t.Errorf("deleted %+v; trimmed since 40 and 41 ms: %t, %t; %v", r.Deleted(), r.TrimmedSince(40), r.TrimmedSince(41), err)
	}
	if err := r.Restart(9); err != nil || r.Deleted() != (Deleted{9, 9, -1}) || r.TrimmedSince(0) {
		t.Errorf("after a restart, deleted %+v: %v", r.Deleted(), err)
	}
}

func TestCompactionWaitsForTheUpload(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{Tiered: true})
	for range 200 {
		c.put("again and again", strings.Repeat("x", 100))
	}
	r := c.l
	for _, uploaded := range []batch.Offset{0, 100} {
		r.SetUploaded(uploaded)
		c.clean()
		if r.Cleaned() > uploaded || uploaded > 0 && r.Cleaned() == 0 {
			t.Fatalf("with %d records uploaded, compaction reached %d", uploaded, r.Cleaned())
		}
	}
}

func TestCompactionAheadOfTheUploadKeepsTombstones(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{Tiered: true})
	c.put("deleted", "old value")
	c.put("deleted", "")
	r := c.l
	r.SetCompactAhead(true)
	for _, uploaded := range []batch.Offset{0, 1, 1, 2} {
		r.SetUploaded(uploaded)
		c.fill(50)
		c.clean()
		all, err := bytesOf(c.l, 0)
		if err != nil || bytes.Contains(all, []byte("old value")) || bytes.Contains(all, []byte("deleted")) != (uploaded < 2) {
			t.Errorf("with %d records uploaded, the tombstone stays: %t; %v", uploaded, bytes.Contains(all, []byte("deleted")), err)
		}
	}
}
