package engine

import (
	"errors"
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
)

// scarceCheckpoints is a disk on which no checkpoint can be written while lack is set.
func scarceCheckpoints(fs disk.FS, lack *atomic.Bool) disk.FS {
	return disk.Inject(fs, func(op disk.Op, name string) error {
		if lack.Load() && op == "create" && strings.HasSuffix(name, logdir.CheckpointFile+disk.TmpSuffix) {
			return syscall.EMFILE
		}
		return nil
	})
}

// cutLog is a log of ten records, known to a checkpoint, that is cut to five while no further checkpoint can be written.
func cutLog(t *testing.T, mem *disk.Mem, lack *atomic.Bool) (e *Engine, l *Log, w *watcher, cut chan error) {
	t.Helper()
	e = mustOpen(t, smallOptions(scarceCheckpoints(mem, lack), "/d"))
	w = newWatcher()
	l = mustLog(t, e, "t-0", LogOptions{Observer: w})
	for range 10 {
		appendAll(t, l, w, makeBatch("old", 1, 0))
	}
	if err := e.checkpoints.say(); err != nil {
		t.Fatal(err)
	}
	lack.Store(true)
	cut = make(chan error, 1)
	go func() { cut <- l.Cut(5) }()
	synctest.Wait()
	if len(cut) > 0 {
		t.Fatalf("Cut returned %v before a checkpoint spoke of it", <-cut)
	}
	w.forget()
	return e, l, w, cut
}

// forget lets a watcher begin anew: what it was told before a Cut is not so any more.
func (w *watcher) forget() {
	w.mu.Lock()
	w.end = 0
	w.mu.Unlock()
}

// Until a checkpoint speaks of a cut, a start would bring back what was cut off, and pass over what was appended behind it. So nothing is.
func TestNothingIsAppendedBeforeACutIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		var lack atomic.Bool
		e, l, w, cut := cutLog(t, mem, &lack)
		appended := make(chan error, 1)
		go func() {
			_, err := l.Append(makeBatch("new", 3, 0), 3, nil)
			appended <- err
		}()
		time.Sleep(10 * e.o.lackRetry) // of false time
		if len(cut)+len(appended) > 0 {
			t.Fatal("Cut or Append went on without a checkpoint")
		}
		lack.Store(false)
		if err := errors.Join(<-cut, <-appended, w.wait(8)); err != nil {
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

// An engine that is closed while a Cut waits says in its last checkpoint where the log ends, and the next start removes the rest.
func TestACutThatWaitsWhenTheEngineIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		var lack atomic.Bool
		e, _, _, cut := cutLog(t, mem, &lack)
		room, closed := make(chan struct{}), make(chan error, 1)
		e.errands.do(func() { <-room }) // Close waits for this before its last checkpoint
		go func() { closed <- e.Close() }()
		if err := <-cut; err == nil {
			t.Error("Cut says that it is done, though the bytes are there")
		}
		lack.Store(false)
		close(room)
		must(t, <-closed)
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

// The file of a segment that a compaction joined to its neighbour goes when its last reader is done. By then another segment may have its name.
func TestWhatIsReplacedTakesNoNameAlong(t *testing.T) {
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
	second := l.shelf.parts[1].seg.Base
	l.mu.Unlock()
	span, err := l.Read(second, l.FlushedEnd(), 1)
	if err != nil {
		t.Fatal(err)
	}
	resize(9000) // neighbours are joined
	fill()
	compactNow(t, e, l)
	w.forget()
	if err := l.Cut(second); err != nil {
		t.Fatal(err)
	}
	resize(100)
	appendAll(t, l, w, keyed("new", "value", 1))
	l.mu.Lock()
	last := l.shelf.parts[len(l.shelf.parts)-1].seg.Base
	l.mu.Unlock()
	if last != second {
		t.Fatalf("the new segment begins at %d, and should at %d", last, second)
	}
	span.Release()
	swept := make(chan struct{})
	if !e.errands.do(func() { close(swept) }) {
		t.Fatal("no room for a chore")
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
		if logdir.IsDeleted(x.Name) {
			t.Errorf("%s is left", x.Name)
		}
	}
}

// A compaction of a large log takes minutes. A Cut ends it within a piece.
func TestACutCallsACompactionOff(t *testing.T) {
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
		return l.account.compacted
	})
	cut := make(chan error, 1)
	go func() { cut <- l.Cut(l.EndOffset() - 1) }()
	select {
	case err := <-cut:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute): // only a failure waits for it
		t.Fatal("Cut waits for the compaction")
	}
	if err := (care{l}).atWork(noLimit)(1 << 20); err != nil { // the caretaker may be at it again
		t.Errorf("after the Cut nothing can be done with the log: %v", err)
	}
}

// Nor does Close wait for a compaction, however slow that is to be.
func TestCloseCallsACompactionOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.CleanerBytes, o.CleanBytesPerSecond = 1<<16, 1 // an hour for each segment
		e := mustOpen(t, o)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01})
		for i := range 160 {
			appendAll(t, l, w, keyed(string(rune('a'+i%3)), strings.Repeat("x", 100), int64(i)))
		}
		must(t, l.writeOut())
		synctest.Wait()
		if ends := l.ends(); !ends.Held(core.MaintenanceLock) {
			t.Fatal("nobody compacts the log")
		}
		begun := time.Now() // of false time
		must(t, e.Close())
		if took := time.Since(begun); took > 0 {
			t.Errorf("Close has waited for %v", took)
		}
	})
}

// To cut off its last batch little of a log is read, however long it is, and whoever sent to it. The start after that reads little, too.
func TestCutReadsLittle(t *testing.T) {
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
		if err := l.writeOut(); err != nil {
			t.Fatal(err)
		}
		awaitSealed(t, l)
		bytes.Store(0)
		for range 3 {
			if err := l.Cut(l.EndOffset() - 1); err != nil {
				t.Fatal(err)
			}
		}
		if n := bytes.Load(); n > 3*200_000 {
			t.Errorf("%s: %d bytes were read to cut 3 batches off %d", name, n, l.SizeBytes())
		}
		w.forget()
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

// A log may begin within a batch. Cut there, it loses that batch, and what is appended next is the first that it holds: also after a crash, whose
// replay meets the old trim.
func TestACutBelowTheStart(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("old", 3, 0))
	if err := errors.Join(l.Trim(2), l.Cut(2)); err != nil {
		t.Fatal(err)
	}
	if start, end := l.StartOffset(), l.EndOffset(); start != 0 || end != 0 {
		t.Errorf("the log is [%d, %d), want none", start, end)
	}
	w.forget()
	appendAll(t, l, w, makeBatch("new", 1, 0))
	want := values(t, l, 0, 1000)
	e = mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 2)), 0), "/d"))
	l = mustLog(t, e, "t-0", LogOptions{Earlier: true})
	if got := values(t, l, 0, 1000); len(want) != 1 || !slices.Equal(got, want) || l.StartOffset() != 0 {
		t.Errorf("after a crash the log begins at %d and holds %q, want %q", l.StartOffset(), got, want)
	}
}

// TestNobodyWaitsWithoutACheckpoint: while none can be written, a copy refuses a batch before which offsets are missing, and a change of the durability does not
// wait for a Cut that waits for one.
func TestNobodyWaitsWithoutACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lack atomic.Bool
		e := mustOpen(t, smallOptions(scarceCheckpoints(disk.NewMem(), &lack), "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w})
		appendAll(t, l, w, makeBatch("a", 1, 0), makeBatch("b", 1, 0))
		lack.Store(true)
		gap := func() error { return ReplicaOf(l).Receive(at(5, makeBatch("r", 1, 0)), nil) }
		if err := gap(); !errors.Is(err, ErrScarce) {
			t.Errorf("a batch before which offsets are missing: %v", err)
		}
		cut := make(chan error, 1)
		go func() { cut <- l.Cut(1) }()
		synctest.Wait()
		if err := l.SetOptions(LogOptions{Durability: PageCache}); !errors.Is(err, ErrScarce) {
			t.Errorf("another durability: %v", err)
		}
		lack.Store(false)
		if err := <-cut; err != nil {
			t.Error(err)
		}
		if err := gap(); err != nil {
			t.Error(err)
		}
		if err := w.wait(6); err != nil {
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
