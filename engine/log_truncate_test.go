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
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/tools/testenv"
)

// scarceCheckpoints returns a disk on which checkpoints fail while shortage is set.
func scarceCheckpoints(fs disk.FS, shortage *atomic.Bool) disk.FS {
	return disk.Inject(fs, func(op disk.Op, name string) error {
		if shortage.Load() && op == "create" && strings.HasSuffix(name, logdir.CheckpointFile+disk.TmpSuffix) {
			return syscall.EMFILE
		}
		return nil
	})
}

// cutLog checkpoints a log of ten records, and starts truncating it to five while checkpoints fail.
func cutLog(t *testing.T, mem *disk.Mem, shortage *atomic.Bool) (e *Engine, l *Log, w *watcher, cut chan error) {
	t.Helper()
	e = mustOpen(t, smallOptions(scarceCheckpoints(mem, shortage), "/d"))
	w = newWatcher()
	l = mustLog(t, e, "t-0", LogOptions{Observer: w})
	for range 10 {
		appendAll(t, l, w, makeBatch("old", 1, 0))
	}
	if err := e.checkpoints.await(); err != nil {
		t.Fatal(err)
	}
	shortage.Store(true)
	cut = make(chan error, 1)
	go func() { cut <- l.Truncate(5) }()
	synctest.Wait()
	if len(cut) > 0 {
		t.Fatalf("Truncate returned %v before its checkpoint", <-cut)
	}
	w.Reset(0)
	return e, l, w, cut
}

// Until a checkpoint records a truncation, recovery would restore the removed batches and skip any appended after them.
// Appends must therefore wait.
func TestNoAppendBeforeTruncateIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		var shortage atomic.Bool
		e, l, w, cut := cutLog(t, mem, &shortage)
		appended := make(chan error, 1)
		go func() {
			_, err := l.Append(makeBatch("new", 3, 0), 3, nil)
			appended <- err
		}()
		time.Sleep(10 * e.o.retryBackoff) // simulated time
		if len(cut)+len(appended) > 0 {
			t.Fatal("Truncate or Append went on without a checkpoint")
		}
		shortage.Store(false)
		if err := errors.Join(<-cut, <-appended, w.Wait(8)); err != nil {
			t.Fatal(err)
		}
		after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), "/d"))
		got := strings.Join(values(t, mustLog(t, after, "t-0", LogOptions{}), 0, 1<<20), " ")
		if strings.Count(got, "old") != 5 || strings.Count(got, "new") != 3 {
			t.Errorf("after a crash there are %s; want 5 old records and 3 new ones", got)
		}
		if err := errors.Join(e.Close(), after.Close()); err != nil {
			t.Error(err)
		}
	})
}

// If the engine is closed while a Truncate waits, the final checkpoint records the new end, and the next start removes
// the rest.
func TestCloseWhileTruncateWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		var shortage atomic.Bool
		e, _, _, cut := cutLog(t, mem, &shortage)
		resume, closed := make(chan struct{}), make(chan error, 1)
		e.tasks.Do(func() { <-resume }) // Close waits for this before its last checkpoint
		go func() { closed <- e.Close() }()
		if err := <-cut; err == nil {
			t.Error("Truncate succeeded, but the bytes are still there")
		}
		shortage.Store(false)
		close(resume)
		must(t, <-closed)
		if found := corruptions(t, mem); len(found) > 0 {
			t.Errorf("offline verification: %+v", found)
		}
		e = mustOpen(t, smallOptions(mem, "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		if l.EndOffset() != 5 {
			t.Fatalf("the log ends at %d, want 5", l.EndOffset())
		}
		appendAll(t, l, w, makeBatch("new", 1, 0))
		if got := values(t, l, 0, 1<<20); len(got) != 6 || !strings.Contains(got[5], "new") {
			t.Errorf("%q", got)
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// The file of a segment that compaction merged into its neighbor is deleted when its last reader is done. By then
// another segment may have its name.
func TestRetiredSegmentSparesItsSuccessor(t *testing.T) {
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01}
	l := mustLog(t, e, "t-0", lo)
	fill := func() {
		for i := range 160 {
			appendAll(t, l, w, keyed(strings.Repeat("k", 1+i), strings.Repeat("x", 100), int64(i))) // each key stays
		}
		awaitSealed(t, l)
	}
	resize := func(segmentBytes int64) {
		lo.SegmentBytes = segmentBytes
		if err := l.SetOptions(lo); err != nil {
			t.Fatal(err)
		}
	}
	appendAll(t, l, w, keyed("first", "stays", 0))
	fill()
	l.mu.Lock()
	second := l.segments.list[1].seg.Base
	l.mu.Unlock()
	span, err := l.Read(second, l.FlushedEnd(), 1)
	if err != nil {
		t.Fatal(err)
	}
	resize(9000) // neighbors are merged
	fill()
	compactNow(t, e, l)
	w.Reset(0)
	if err := l.Truncate(second); err != nil {
		t.Fatal(err)
	}
	resize(100)
	appendAll(t, l, w, keyed("new", "value", 1))
	l.mu.Lock()
	last := l.segments.list[len(l.segments.list)-1].seg.Base
	l.mu.Unlock()
	if last != second {
		t.Fatalf("the new segment begins at %d, and should at %d", last, second)
	}
	span.Release()
	swept := make(chan struct{})
	if !e.tasks.Do(func() { close(swept) }) {
		t.Fatal("the task queue is closed")
	}
	<-swept
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	l = mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{Compact: true})
	if got, _ := latest(t, l); got["new"] != "value" || got["first"] != "stays" {
		t.Errorf("after a restart there are %v", got)
	}
	entries, err := mem.ReadDir("/d/t-0")
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range entries {
		if strings.HasSuffix(x.Name, ".deleted") {
			t.Errorf("%s is left", x.Name)
		}
	}
}

// Compacting a large log takes minutes. A Truncate interrupts it within one read.
func TestTruncateInterruptsCompaction(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1, time.Hour // an hour for each segment
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01})
	for i := range 160 {
		appendAll(t, l, w, keyed(string(rune('a'+i%3)), strings.Repeat("x", 100), int64(i)))
	}
	hang.Until(func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.ckpt.compacted
	})
	cut := make(chan error, 1)
	go func() { cut <- l.Truncate(l.EndOffset() - 1) }()
	select {
	case err := <-cut:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute): // only a failure waits for it
		t.Fatal("Truncate waits for the compaction")
	}
	if err := (maintenanceLock{l}).limiter(pace.Seal)(1 << 20); err != nil { // background compaction may have resumed
		t.Errorf("after the Truncate nothing can be done with the log: %v", err)
	}
}

// Close does not wait for a compaction either, however low its rate limit.
func TestCloseInterruptsCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.CleanerBytes, o.CleanBytesPerSecond = 1<<16, 1 // an hour for each segment
		e := mustOpen(t, o)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01})
		for i := range 160 {
			appendAll(t, l, w, keyed(string(rune('a'+i%3)), strings.Repeat("x", 100), int64(i)))
		}
		must(t, l.writePending())
		time.Sleep(time.Second) // compaction first awaits a paced checkpoint, which Close would finish
		synctest.Wait()
		if ends := l.ends(); !ends.Held(core.MaintenanceLock) {
			t.Fatal("compaction did not start")
		}
		begun := time.Now() // simulated time
		must(t, e.Close())
		if took := time.Since(begun); took > 0 {
			t.Errorf("Close has waited for %v", took)
		}
	})
}

// Truncating the last batches reads little of a log, whatever its length and producers. So does the next start.
func TestTruncateReadsLittle(t *testing.T) {
	testenv.SkipSlowRace(t)
	for name, producer := range map[string]func(i int) batch.Batch{
		"plain":      func(int) batch.Batch { return makeBatch(strings.Repeat("x", 1000), 1, 0) },
		"idempotent": func(i int) batch.Batch { return idempotent(5, 0, batch.Sequence(i), 1) },
	} {
		var bytes atomic.Int64
		mem := disk.NewMem()
		o := smallOptions(nil, "/d")
		o.FS = countReads{mem, &bytes}
		e := mustOpen(t, o)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1 << 20})
		for i := range 4000 {
			appendAll(t, l, w, producer(i))
		}
		if err := l.writePending(); err != nil {
			t.Fatal(err)
		}
		awaitSealed(t, l)
		bytes.Store(0)
		for range 3 {
			if err := l.Truncate(l.EndOffset() - 1); err != nil {
				t.Fatal(err)
			}
		}
		if n := bytes.Load(); n > 3*200_000 {
			t.Errorf("%s: %d bytes were read to cut 3 batches off %d", name, n, l.SizeBytes())
		}
		w.Reset(0)
		appendAll(t, l, w, producer(3997))
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
		bytes.Store(0)
		if l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{}); l.EndOffset() != 3998 || bytes.Load() > 100_000 {
			t.Errorf("%s: the log ends at %d; %d bytes were read to open it", name, l.EndOffset(), bytes.Load())
		}
	}
}

// A log may start inside a batch. Truncating there removes that batch, and the next append becomes the first batch,
// even after a crash whose replay meets the old trim.
func TestTruncateBelowStart(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("old", 3, 0))
	if err := errors.Join(l.Trim(2), l.Truncate(2)); err != nil {
		t.Fatal(err)
	}
	if start, end := l.StartOffset(), l.EndOffset(); start != 0 || end != 0 {
		t.Errorf("the log is [%d, %d), want none", start, end)
	}
	w.Reset(0)
	appendAll(t, l, w, makeBatch("new", 1, 0))
	want := values(t, l, 0, 1000)
	e = mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 2)), 0), "/d"))
	l = mustLog(t, e, "t-0", LogOptions{Earlier: true})
	if got := values(t, l, 0, 1000); len(want) != 1 || !slices.Equal(got, want) || l.StartOffset() != 0 {
		t.Errorf("after a crash the log begins at %d and holds %q, want %q", l.StartOffset(), got, want)
	}
}

// TestNothingBlocksWithoutACheckpoint checks two calls while checkpoints fail: a follower rejects a batch after an
// offset gap, and a durability change does not wait for a blocked Truncate.
func TestNothingBlocksWithoutACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shortage atomic.Bool
		e := mustOpen(t, smallOptions(scarceCheckpoints(disk.NewMem(), &shortage), "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		appendAll(t, l, w, makeBatch("a", 1, 0), makeBatch("b", 1, 0))
		shortage.Store(true)
		gap := func() error { return l.Receive(at(5, makeBatch("r", 1, 0)), nil) }
		if err := gap(); !errors.Is(err, ErrResourceExhausted) {
			t.Errorf("batch after an offset gap: %v", err)
		}
		cut := make(chan error, 1)
		go func() { cut <- l.Truncate(1) }()
		synctest.Wait()
		if err := l.SetOptions(LogOptions{Durability: PageCache}); !errors.Is(err, ErrResourceExhausted) {
			t.Errorf("another durability: %v", err)
		}
		shortage.Store(false)
		if err := <-cut; err != nil {
			t.Error(err)
		}
		if err := gap(); err != nil {
			t.Error(err)
		}
		if err := w.Wait(6); err != nil {
			t.Error(err)
		}
		if got := values(t, l, 0, 10); !slices.Equal(got, []string{"0=a-0", "5=r-0"}) {
			t.Errorf("%v", got)
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// sentLog returns a replicated log of ten committed batches of one record, too large for the tail cache.
func sentLog(t *testing.T, fs disk.FS) (*Log, *watcher) {
	w := newWatcher()
	l := mustLog(t, mustOpen(t, smallOptions(fs, "/d")), "t-0", LogOptions{Observer: w, Replicated: true})
	for i := range 10 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i, strings.Repeat("x", hotBytes)), 1, 0))
	}
	l.SetHighWatermark(10)
	return l, w
}

// A consumer's response may still be in flight when an unclean election removes its records (E10).
func TestSentBytesSurviveTruncation(t *testing.T) {
	for name, remove := range map[string]func(*Log) error{
		"truncate": func(l *Log) error { return l.Truncate(4) },
		"restart":  func(l *Log) error { return l.Restart(0) },
	} {
		t.Run(name, func(t *testing.T) {
			l, w := sentLog(t, disk.NewMem())
			span, err := l.Read(2, 10, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			defer span.Release()
			sent, _ := span.AppendTo(nil)
			if err := remove(l); err != nil {
				t.Fatal(err)
			}
			w.Flushed(l.EndOffset())
			appendAll(t, l, w, makeBatch(strings.Repeat("y", 3*hotBytes), 1, 0))
			values(t, l, 0, 1<<20) // writes the new batch to its segment
			if now, err := span.AppendTo(nil); err != nil || len(sent) == 0 || !bytes.Equal(now, sent) {
				t.Errorf("the %d bytes of the span have changed: %v", len(sent), err)
			}
		})
	}
}

// cutEverywhere runs an operation with a power cut at each of its disk operations in turn, and once without. prepare
// returns the operation; check gets the recovered engine, and whether the operation had succeeded.
func cutEverywhere(t *testing.T, prepare func(disk.FS) (*Log, func() error), check func(e *Engine, done bool)) {
	for n, done := int64(0), false; !done; n++ {
		mem, cut := disk.NewMem(), new(cutter)
		cut.left.Store(math.MaxInt64)
		l, operation := prepare(disk.Inject(mem, cut.rule))
		cut.left.Store(n)
		done = operation() == nil
		cut.off.Store(true)
		_ = l.e.Close()
		e := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, uint64(n))), 0.5), "/d"))
		check(e, done)
		_ = e.Close()
	}
}

func TestPowerCutDuringTruncationOfCommittedRecords(t *testing.T) {
	var want []string
	cutEverywhere(t, func(fs disk.FS) (*Log, func() error) {
		l, _ := sentLog(t, fs)
		want = values(t, l, 0, 1<<20)
		return l, func() error { return l.Truncate(4) }
	}, func(e *Engine, done bool) {
		l := mustLog(t, e, "t-0", LogOptions{Replicated: true})
		end := l.EndOffset()
		if end != 4 && (end != 10 || done) || !slices.Equal(values(t, l, 0, 1<<20), want[:end]) {
			t.Fatalf("the log ends at %d, or its records differ; the truncation had returned: %t", end, done)
		}
		if found, err := e.Verify(nil); err != nil || len(found) > 0 {
			t.Fatal(found, err)
		}
	})
}
