package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/tools/testenv"
)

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
	ReplicaOf(c.l).SetHighWatermark(c.l.FlushedEnd())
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
	ReplicaOf(c.l).SetFullISR(true)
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
	must(t, ReplicaOf(l).Trim(10))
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
	if after := int(l.EndOffset() - ReplicaOf(l).Cleaned()); err != nil || ReplicaOf(l).Cleaned() > 0 && records > len(values)+after {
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
