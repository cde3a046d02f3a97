package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// openConcurrently opens logs t-0 to t-(n-1) concurrently and returns those that opened.
func openConcurrently(e *Engine, n int) map[string]*Log {
	var mu sync.Mutex
	var wg sync.WaitGroup
	out := map[string]*Log{}
	for i := range n {
		wg.Go(func() {
			if l, err := e.OpenLog(fmt.Sprint("t-", i), LogOptions{}); err == nil {
				mu.Lock()
				out[l.Name()] = l
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return out
}

// Creating a log costs one file sync and one sync of its directory. Concurrent creations share the sync of the data
// directory.
func TestConcurrentCreationsShareASync(t *testing.T) {
	const n = 100
	synctest.Test(t, func(t *testing.T) {
		var files, logDirs, all atomic.Int64
		first := make(chan struct{})
		var counting atomic.Bool
		e := mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			switch {
			case !counting.Load():
			case op == "sync" && path.Base(name) == logdir.MetaFile:
				files.Add(1)
			case op == "syncdir" && name != "/d" && name != "/d/"+logdir.CommitDir:
				logDirs.Add(1)
			case op == "syncdir" && name == "/d":
				if all.Add(1) == 1 {
					<-first
				}
			}
			return nil
		}), "/d"))
		counting.Store(true)
		done := make(chan int)
		go func() { done <- len(openConcurrently(e, n)) }()
		synctest.Wait() // until one syncs the data directory and all others wait for the next sync
		close(first)
		if got := <-done; got != n {
			t.Fatalf("%d logs of %d were made", got, n)
		}
		counting.Store(false)
		if files.Load() != n || logDirs.Load() != n || all.Load() != 2 {
			t.Errorf("%d logs: %d syncs of files, %d of log directories, %d of the data directory; want %d, %d and 2", n,
				files.Load(), logDirs.Load(), all.Load(), n, n)
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// The power is cut at each operation of concurrent log creation. Each log is complete or absent, and present if OpenLog
// returned it.
func TestConcurrentCreationsCutAnywhere(t *testing.T) {
	testenv.Slow(t)
	const logs = 5
	for n := int64(0); ; n++ {
		for _, keep := range []float64{0, 0.5, 1} {
			mem := disk.NewMem()
			cut := &cutter{}
			cut.left.Store(1 << 40)
			e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
			cut.left.Store(n)
			made := openConcurrently(e, logs)
			whole := !cut.off.Load()
			mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), 3)), keep)
			_ = e.Close()
			if whole && len(made) != logs {
				t.Fatalf("%d of %d logs were made on a disk that works", len(made), logs)
			}
			checkMade(t, fmt.Sprintf("cut at operation %d, keeping %v", n, keep), mem, made, logs)
			if whole && keep == 1 {
				t.Logf("%d operations", n)
				return
			}
		}
	}
}

// checkMade checks the state after a power cut.
func checkMade(t *testing.T, when string, mem *disk.Mem, made map[string]*Log, logs int) {
	t.Helper()
	e, err := Open(context.Background(), crashOptions(mem))
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	defer func() { _ = e.Close() }()
	there := strings.Join(e.Names(), " ") + " "
	for name := range made {
		if !strings.Contains(there, name+" ") {
			t.Fatalf("%s: %s was made, and there are %s", when, name, there)
		}
	}
	again := openConcurrently(e, logs)
	if len(again) != logs {
		t.Fatalf("%s: only %d of %d logs can be opened", when, len(again), logs)
	}
	for name, l := range again {
		if at, err := l.Append(makeBatch("x", 1, 0), 1, nil); err != nil || at.Base != 0 {
			t.Fatalf("%s: %s: the first record is %d, %v", when, name, at.Base, err)
		}
	}
	entries, err := mem.ReadDir("/d")
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range entries {
		if strings.HasSuffix(x.Name, ".new") {
			t.Fatalf("%s: %s is left", when, x.Name)
		}
	}
}

// OpenLog and Drop of one name are serialized.
func TestOneNameAtATime(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	var opened, dropped atomic.Int64
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 50 {
				if _, err := e.OpenLog("t-0", LogOptions{}); err == nil {
					opened.Add(1)
				} else if errors.Is(err, ErrFailed) || errors.Is(err, ErrCorrupt) {
					t.Error(err)
				}
				if err := e.Drop("t-0"); err == nil {
					dropped.Add(1)
				} else if errors.Is(err, ErrFailed) || errors.Is(err, ErrCorrupt) {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if opened.Load() != dropped.Load() || opened.Load() < 50 || len(e.Names()) != 0 {
		t.Errorf("opened %d times, dropped %d times, and there are %v", opened.Load(), dropped.Load(), e.Names())
	}
}

// The next start deletes the remains of a dropped log in the background.
func TestDroppedDirsAreDeletedAfterARestart(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "remove" && strings.Contains(name, ".deleted") {
			return errPowerCut
		}
		return nil
	}), "/d"))
	openConcurrently(e, 1)
	if err := errors.Join(e.Drop("t-0"), e.Close()); err != nil {
		t.Fatal(err)
	}
	begun, removed := make(chan struct{}), make(chan struct{})
	e = mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "remove" && strings.HasSuffix(name, ".deleted") {
			<-begun
			close(removed)
		}
		return nil
	}), "/d"))
	close(begun)
	<-removed
	if names := e.Names(); len(names) != 0 {
		t.Errorf("there are %v", names)
	}
}

// During a drop, checkpoints keep the commit log from the drop's LSN. That LSN must not be below what an earlier
// checkpoint has released, or the next start would miss frames.
func TestADropBeginsAboveEveryCheckpoint(t *testing.T) {
	var held atomic.Bool
	e := mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		for op == "sync" && held.Load() {
			runtime.Gosched()
		}
		return nil
	}), "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	mustLog(t, e, "t-1", LogOptions{})
	e.catalog.mu.Lock()
	dropped := make(chan error, 1)
	go func() { dropped <- e.Drop("t-1") }()
	for range 1000 {
		runtime.Gosched()
	}
	written := make(chan struct{})
	go func() { // not here, where the catalog is locked
		defer close(written)
		appendAll(t, l, w, makeBatch("x", 1, 0), makeBatch("x", 1, 0))
	}()
	<-written
	held.Store(true)
	durable := e.committer.Durable() // a checkpoint could record this now
	e.catalog.mu.Unlock()
	var at commit.LSN
	hang.Until(func() bool {
		e.catalog.mu.Lock()
		defer e.catalog.mu.Unlock()
		for _, d := range e.catalog.drops {
			at = d.replayFrom
		}
		return at != 0
	})
	held.Store(false)
	must(t, <-dropped)
	if at < durable {
		t.Errorf("the commit log is kept from LSN %d, but a checkpoint has released everything below %d", at, durable)
	}
}

// awaitSealed waits until all segments but the last are sealed.
func awaitSealed(t *testing.T, l *Log) {
	t.Helper()
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; runtime.Gosched() {
		l.mu.Lock()
		open := 0
		for _, p := range l.segments.list {
			if !p.seg.Sealed() && (p.seg.Size() > 0 || p == l.segments.list[len(l.segments.list)-1]) {
				open++
			}
		}
		l.mu.Unlock()
		if open <= 1 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d segments are not sealed; %v", open, l.e.Err())
		}
	}
}

// A cleanly closed log opens by reading two pages of each segment, and then reads, searches and detects duplicates as
// before.
func TestCleanStartReadsLittle(t *testing.T) {
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	lo := LogOptions{SegmentBytes: 3000, IndexIntervalBytes: 300}
	e := mustOpen(t, o)
	w := newWatcher()
	lo.Observer = w
	l := mustLog(t, e, "t-0", lo)
	for i := range 60 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i), 3, int64(i*10)))
	}
	p := idempotent(5, 1, 0, 2)
	appendAll(t, l, w, p)
	awaitSealed(t, l)
	want := values(t, l, 0, 1000)
	at, ok, err := l.OffsetForTime(333)
	if err != nil || !ok {
		t.Fatal(err)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	var reads atomic.Int64
	o.FS = disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "read" && strings.HasSuffix(name, ".log") {
			reads.Add(1)
		}
		return nil
	})
	again := mustOpen(t, o)
	l2 := mustLog(t, again, "t-0", lo)
	if n, segments := reads.Load(), segmentsOf(l2); n > 2*int64(segments)+1 { // one compares the last batch with the snapshot
		t.Errorf("%d reads of data to open %d segments", n, segments)
	}
	if got := values(t, l2, 0, 1000); !slices.Equal(got, want) {
		t.Errorf("%d records, want %d", len(got), len(want))
	}
	if at2, ok, err := l2.OffsetForTime(333); err != nil || !ok || at2 != at {
		t.Errorf("%+v, %t, %v; want %+v", at2, ok, err, at)
	}
	if dup, err := l2.Append(p, 1, nil); err != nil || !dup.Duplicate || dup.Base != 180 {
		t.Errorf("a batch sent again: %+v, %v", dup, err)
	}
}

// A missing, corrupt or stale snapshot affects only the time to open the log.
func TestSnapshotIsOnlyACache(t *testing.T) {
	for name, harm := range map[string]func(fs disk.FS) error{
		"none":    func(fs disk.FS) error { return fs.Remove("/d/t-0/recap") },
		"damaged": func(fs disk.FS) error { return poke(fs, "/d/t-0/recap", 70) },
		"half":    func(fs disk.FS) error { return cutTo(fs, "/d/t-0/recap", 100) },
	} {
		t.Run(name, func(t *testing.T) {
			mem := disk.NewMem()
			e := mustOpen(t, smallOptions(mem, "/d"))
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w})
			p := idempotent(5, 1, 0, 2)
			appendAll(t, l, w, p)
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			if err := harm(mem); err != nil {
				t.Fatal(err)
			}
			l2 := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{})
			if l2.EndOffset() != 2 {
				t.Fatalf("it ends at %d", l2.EndOffset())
			}
			if dup, err := l2.Append(p, 1, nil); err != nil || !dup.Duplicate {
				t.Errorf("a batch sent again: %+v, %v", dup, err)
			}
		})
	}
}

// The checkpoint protects the bytes of the active segment that no batch CRC covers (an epoch, the CRC itself), with and
// without a snapshot.
func TestCheckpointPinsThePrefixes(t *testing.T) {
	for _, at := range []int64{0, 7, 10, 13, 17} {
		for _, withSnapshot := range []bool{true, false} {
			mem := disk.NewMem()
			e := mustOpen(t, smallOptions(mem, "/d"))
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w})
			appendAll(t, l, w, idempotent(5, 1, 0, 2))
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			if !withSnapshot {
				if err := mem.Remove("/d/t-0/recap"); err != nil {
					t.Fatal(err)
				}
			}
			if err := poke(mem, "/d/t-0/00000000000000000000.log", at); err != nil {
				t.Fatal(err)
			}
			e = mustOpen(t, smallOptions(mem, "/d"))
			if l, err := e.OpenLog("t-0", LogOptions{}); err == nil { // from a snapshot, which does not read there
				if err := partsOf(l)[0].seg.Sums().Check(0, 1<<30); !errors.Is(err, segment.ErrCorrupt) || !withSnapshot {
					t.Errorf("byte %d, snapshot %t: %v", at, withSnapshot, err)
				}
			} else if !errors.Is(err, ErrCorrupt) {
				t.Errorf("byte %d, snapshot %t: %v", at, withSnapshot, err)
			}
		}
	}
}

// A log that always has batches in flight still gets a snapshot, as of the moment when those batches are written.
func TestSnapshotOfABusyLog(t *testing.T) {
	var hold atomic.Bool
	arrived, goOn := make(chan struct{}), make(chan struct{})
	mem := disk.NewMem()
	o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "sync" && strings.HasPrefix(name, "/d/commit/") && hold.Swap(false) {
			close(arrived)
			<-goOn
		}
		return nil
	}), "/d")
	o.CommitFileBytes, o.CommitFiles = 4<<20, 2 // the log stays in its first file, so no other one is synced
	e := mustOpen(t, o)
	AwaitFiles(t, mem, "/d", o.CommitFiles)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	for i := range 200 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i, strings.Repeat("x", 7000)), 1, 0))
	}
	hold.Store(true)
	p := idempotent(5, 1, 0, 2)
	if _, err := l.Append(p, 1, nil); err != nil {
		t.Fatal(err)
	}
	<-arrived
	if err := l.writePending(); err != nil { // also discards a snapshot that an earlier checkpoint may have drafted
		t.Fatal(err)
	}
	l.mu.Lock()
	l.ckpt.sinceSnapshot = max(l.ckpt.sinceSnapshot, snapshotBytes)
	l.mu.Unlock()
	if err := e.checkpoints.await(); err != nil { // the producer state includes p, which is not even flushed
		t.Fatal(err)
	}
	close(goOn)
	appendAll(t, l, w, makeBatch("behind it", 1, 0))
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	for { // a background task writes it after a checkpoint
		if err := e.checkpoints.await(); err != nil {
			t.Fatal(err)
		}
		if r, err := logstate.Read(mem, "/d/t-0/recap"); err == nil && r.Next >= 201 {
			break
		}
	}
	var bytes atomic.Int64
	o.FS = countReads{mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), &bytes}
	l2 := mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
	if dup, err := l2.Append(p, 1, nil); err != nil || !dup.Duplicate || dup.Base != 200 || l2.EndOffset() != 203 {
		t.Errorf("%+v, %v; it ends at %d", dup, err, l2.EndOffset())
	}
	if n := bytes.Load(); n > 100_000 {
		t.Errorf("%d bytes of the log were read to open it", n)
	}
}

// countReads is a disk that counts the bytes read of logs.
type countReads struct {
	disk.FS
	bytes *atomic.Int64
}

type countReadsFile struct {
	disk.File
	bytes *atomic.Int64
}

func (d countReads) Open(name string) (disk.File, error) {
	f, err := d.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return countReadsFile{f, d.bytes}, nil
}

func (f countReadsFile) ReadAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

func poke(fs disk.FS, name string, at int64) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	var b [1]byte
	if err := disk.ReadFull(f, b[:], at); err != nil {
		return err
	}
	b[0] ^= 0x10
	return f.WriteVec([][]byte{b[:]}, at)
}

func cutTo(fs disk.FS, name string, n int64) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	return f.Truncate(n)
}

// Verify finds corrupt records, and they are not served. Those before and after them are.
func TestCorruptionIsQuarantined(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 300_000, IndexIntervalBytes: 1000})
	for i := range 70 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i, strings.Repeat("x", 10_000)), 1, 0))
	}
	awaitSealed(t, l)
	if found, err := e.Verify(nil); err != nil || len(found) > 0 {
		t.Fatalf("false corruption report: %v, %v", found, err)
	}
	parts := partsOf(l)
	if len(parts) != 3 {
		t.Fatalf("%d segments", len(parts))
	}
	// The second segment is sealed, so a whole block is quarantined. In the unsealed last segment, only one batch is.
	sealed, active := parts[1], parts[2]
	for _, p := range []*logSegment{sealed, active} {
		if err := poke(mem, p.seg.Path, 100_000); err != nil {
			t.Fatal(err)
		}
	}
	read := int64(0)
	found, err := e.Verify(func(n int) error {
		read += int64(n)
		return nil
	})
	if err != nil || len(found) != 2 {
		t.Fatalf("%v, %v", found, err)
	}
	if most := 3 * l.SizeBytes(); read > most { // suspect data is read twice
		t.Errorf("%d bytes were to be read of %d", read, l.SizeBytes())
	}
	again, _ := e.Verify(nil)
	if len(again) != 2 {
		t.Errorf("the second Verify finds %v", again)
	}
	if d := found[0]; d.First <= sealed.seg.Base || d.Next >= active.seg.Base || d.Next-d.First > 12 {
		t.Errorf("sealed [%d, %d): corrupt range is [%d, %d)", sealed.seg.Base, active.seg.Base, d.First, d.Next)
	}
	if d := found[1]; d.First <= active.seg.Base || d.Next != d.First+1 {
		t.Errorf("active [%d, 70): corrupt range is [%d, %d)", active.seg.Base, d.First, d.Next)
	}
	served, refused := 0, 0
	for o := batch.Offset(0); o < 70; o++ {
		s, err := l.Read(o, 70, 1<<20)
		bad := slices.ContainsFunc(found, func(d Corruption) bool { return o >= d.First && o < d.Next })
		switch {
		case errors.Is(err, ErrCorrupt) && bad:
			refused++
		case err == nil && !bad:
			served++
			b, err := s.AppendTo(nil)
			for len(b) > 0 && err == nil {
				var one batch.Batch
				if one, err = batch.First(b); err == nil {
					err = one.Check()
				}
				if err == nil {
					b = b[len(one):]
				}
			}
			if err != nil {
				t.Fatalf("offset %d: a corrupt batch is served: %v", o, err)
			}
		default:
			t.Fatalf("offset %d, corrupt %t: %v", o, bad, err)
		}
		s.Release()
	}
	if served < 40 || refused < 5 {
		t.Errorf("%d offsets are served, %d refused", served, refused)
	}
}

// The scrubber finds corruption without a call to Verify.
func TestScrubberFindsCorruption(t *testing.T) {
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	o.ScrubInterval, o.ScrubBytesPerSecond = time.Millisecond, 1<<40
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("x", 3, 0))
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	if err := poke(mem, partsOf(l)[0].seg.Path, 80); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); len(l.Corruptions()) == 0; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("the scrubber finds nothing")
		}
	}
	if _, err := l.Read(0, 3, 1000); !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}

// A segment that holds more than the commit log replays shows that the commit log has lost its end. Nothing is
// truncated.
func TestSegmentsProveWhatTheCommitLogLost(t *testing.T) {
	t.Run("in the last segment", func(t *testing.T) { loseEndOfCommitLog(t, 0) })
	t.Run("in others", func(t *testing.T) { loseEndOfCommitLog(t, 1) })
}

func loseEndOfCommitLog(t *testing.T, segmentBytes int64) {
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: segmentBytes})
	mustLog(t, e, "t-1", LogOptions{})
	for i := range 4 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i), 1, 0))
	}
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	crashed := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	names, err := crashed.ReadDir("/d/commit")
	if err != nil {
		t.Fatal(err)
	}
	wiped := false
	for _, n := range names {
		if f, err := crashed.Open("/d/commit/" + n.Name); err == nil && strings.HasSuffix(n.Name, ".commit") && !wiped {
			wiped = true
			size, _ := f.Size()
			from := int64(3 * disk.PageSize) // the header and two frames stay
			if err := f.WriteVec([][]byte{make([]byte, size-from)}, from); err != nil {
				t.Fatal(err)
			}
		}
	}
	o.FS = crashed
	again := mustOpen(t, o)
	if _, err := again.OpenLog("t-0", LogOptions{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "commit log") {
		t.Errorf("half of the commit log is gone: %v", err)
	}
	if _, err := again.OpenLog("t-1", LogOptions{}); err != nil {
		t.Errorf("another log: %v", err)
	}
}

// Verify reports no corruption while a segment is replaced by a compacted one.
func TestVerifyBesideCompaction(t *testing.T) {
	var verify atomic.Pointer[func()]
	o := smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if f := verify.Load(); f != nil && (op == "rename" || op == "syncdir") && strings.HasPrefix(name, "/d/t-0") &&
			verify.CompareAndSwap(f, nil) {
			(*f)()
		}
		return nil
	}), "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300})
	for i := range 160 {
		appendAll(t, l, w, keyed(fmt.Sprint("key", i%30), strings.Repeat("x", 60+i%80), int64(i)))
	}
	awaitSealed(t, l)
	set(t, l, func(o *LogOptions) { o.Compact, o.MinDirtyRatio = true, 0.01 })
	var verified sync.WaitGroup
	again := func() {
		verified.Go(func() {
			if found, err := e.Verify(nil); err != nil || len(found) > 0 {
				t.Errorf("%v, %v", found, err)
			}
		})
		for range 1000 { // as far as it comes
			runtime.Gosched()
		}
	}
	var each func()
	each = func() {
		again()
		verify.Store(&each)
	}
	verify.Store(&each)
	c, _ := l.locks.lockMaintenance()
	if err := c.compact(&compaction{mapBytes: c.l.e.o.CleanerBytes}); err != nil {
		t.Error(err)
	}
	c.unlock()
	verify.Store(nil)
	verified.Wait()
}

// A corrupt side file is found once. From then on, its segment is checked without it.
func TestVerifyGoesOnWithoutASideFile(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300})
	for i := range 60 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 300), 1, int64(i)))
	}
	awaitSealed(t, l)
	flip := func(name string, at int64) {
		t.Helper()
		f, err := mem.Open("/d/t-0/" + name)
		if err != nil {
			t.Fatal(err)
		}
		var b [1]byte
		if err := disk.ReadFull(f, b[:], at); err != nil {
			t.Fatal(err)
		}
		b[0] ^= 1
		if err := f.WriteVec([][]byte{b[:]}, at); err != nil {
			t.Fatal(err)
		}
	}
	flip("00000000000000000000.index", 3)
	for range 3 {
		if found, err := e.Verify(nil); err != nil || len(found) > 0 {
			t.Fatalf("corrupt side file: %v, %v", found, err)
		}
	}
	flip("00000000000000000000.log", 400)
	if found, err := e.Verify(nil); err != nil || len(found) == 0 {
		t.Fatalf("corrupt segment: %v, %v", found, err)
	}
}

// TestSealSurvivesTruncate checks that a seal that was due during the exclusive lock runs when the lock is
// released, not at the next retention check.
func TestSealSurvivesTruncate(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.TidyInterval = time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	l, other := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500}), mustLog(t, e, "t-1", LogOptions{})
	looked := func() { // until all earlier requests are processed
		other.tasks.request(taskMaintain)
		hang.Until(func() bool {
			other.mu.Lock()
			defer other.mu.Unlock()
			return other.tasks.requested&taskMaintain == 0
		})
	}
	c, _ := l.locks.lockMaintenance() // nothing is sealed yet
	for range 2 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 400), 1, 0))
	}
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	given := make(chan exclusiveLock)
	go func() {
		a, err := l.locks.lockExclusive()
		if err != nil {
			t.Error(err)
		}
		given <- a
	}()
	hang.Until(l.locks.busy)
	c.unlock()
	a := <-given
	looked()
	a.unlock()
	looked()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segments.list) != 2 || !l.segments.list[0].seg.Sealed() {
		t.Errorf("the first of %d segments is not sealed", len(l.segments.list))
	}
}

// A log whose snapshot is lost is scanned once, not at every start until it has grown.
func TestLostSnapshotIsRewritten(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 100_000})
	for range 1100 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 1000), 1, 0))
	}
	awaitSealed(t, l)
	must(t, e.Close())
	must(t, mem.Remove("/d/t-0/"+logstate.SnapshotFile))
	e = mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "t-0", LogOptions{})
	must(t, e.checkpoints.await())
	o := smallOptions(nil, "/d")
	var bytes atomic.Int64
	o.FS = countReads{mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), &bytes}
	l = mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
	if n, all := bytes.Load(), l.SizeBytes(); n > all/4 {
		t.Errorf("%d bytes of a log of %d were read to open it", n, all)
	}
}

// An idle log ends in an empty segment. Recovery keeps that segment, because the snapshot covers it and its sealed
// predecessor; otherwise the whole log would have to be read.
func TestACrashLeavesAnEmptySegment(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 100_000, SegmentAge: time.Minute})
	for range 1100 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 1000), 1, 0))
	}
	must(t, l.writePending())
	for hours := range time.Duration(2) { // the first check records its age
		must(t, l.segments.rollOld(e.vol.SteadyTime(), e.vol.Elapsed()+hours*time.Hour))
	}
	awaitSealed(t, l)
	segments := segmentsOf(l)
	must(t, e.Close())
	e = mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "t-0", LogOptions{})
	o := smallOptions(nil, "/d")
	var bytes atomic.Int64
	o.FS = countReads{mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), &bytes}
	l = mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
	if n, all := bytes.Load(), l.SizeBytes(); n > all/4 || segmentsOf(l) != segments {
		t.Errorf("%d bytes of a log of %d were read to open it; it has %d segments, and had %d", n, all, segmentsOf(l), segments)
	}
}

// After a Truncate the snapshot covers removed batches. A new one is written even if nothing more is appended.
func TestTruncateIsFollowedByASnapshot(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 100_000})
	for range 1100 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 1000), 1, 0))
	}
	awaitSealed(t, l)
	must(t, l.Truncate(1099))
	due := false
	must(t, e.checkpoints.runs.Exclusive(func() error { // and not during a checkpoint that was requested earlier
		due = e.checkpoints.due.Load()
		return nil
	}))
	if due {
		must(t, e.checkpoints.await())
	}
	o := smallOptions(nil, "/d")
	var bytes atomic.Int64
	o.FS = countReads{mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), &bytes}
	l = mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
	if n, all := bytes.Load(), l.SizeBytes(); n > all/4 {
		t.Errorf("%d bytes of a log of %d were read to open it", n, all)
	}
}
