package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/tools/testenv"
)

// All callers that wait while a checkpoint is being written share the next one, so concurrent truncations share theirs.
func TestWaitersShareACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiting = 64
		var hold atomic.Bool
		goOn := make(chan struct{})
		e := mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if op == "rename" && name == "/d/checkpoint.tmp" && hold.CompareAndSwap(true, false) {
				<-goOn
			}
			return nil
		}), "/d"))
		logs := make([]*Log, waiting)
		for i := range logs {
			w := newWatcher()
			logs[i] = mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: w})
			appendAll(t, logs[i], w, makeBatch("stays", 1, 0), makeBatch("goes", 1, 0))
		}
		for name, wait := range map[string]func(l *Log) error{
			"checkpoints": func(*Log) error { return e.checkpoints.await() },
			"cuts":        func(l *Log) error { return l.Truncate(1) },
		} {
			var all sync.WaitGroup
			hold.Store(true)
			all.Go(func() { _ = e.checkpoints.await() })
			synctest.Wait()
			before := e.Stats().Checkpoints
			for _, l := range logs {
				all.Go(func() {
					if err := wait(l); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
			synctest.Wait()
			goOn <- struct{}{}
			all.Wait()
			if n := e.Stats().Checkpoints - before; n > 3 { // with the one that was held
				t.Errorf("%s: %d checkpoints were written for %d waiters", name, n, waiting)
			}
		}
		for _, l := range logs {
			if l.EndOffset() != 1 {
				t.Errorf("%s ends at %d", l.Name(), l.EndOffset())
			}
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A checkpoint that cannot open a log's directory leaves its sync to the next one, which supersedes the frames.
func TestCheckpointRepeatsTheWorkOfAFailedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var armed atomic.Bool
		mem := disk.NewMem()
		e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "syncdir" && name == "/d/t-0" && armed.Load() {
				return &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
			}
			return nil
		}), "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500})
		armed.Store(true) // for background checkpoints too
		for range 10 {    // into further segments
			appendAll(t, l, w, makeBatch("record", 1, 0))
		}
		if err := e.checkpoints.await(); !errors.Is(err, ErrResourceExhausted) {
			t.Fatalf("the first checkpoint returns %v", err)
		}
		synctest.Wait()
		armed.Store(false)
		must(t, e.checkpoints.await())
		after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
		if got := values(t, mustLog(t, after, "t-0", LogOptions{}), 0, 1000); len(got) != 10 {
			t.Errorf("%d of 10 records survived a power cut", len(got))
		}
		must(t, errors.Join(e.Close(), after.Close()))
	})
}

// countedFS counts the bytes that are written to new files.
type countedFS struct {
	disk.FS
	written *atomic.Int64
}

type countedFile struct {
	disk.File
	written *atomic.Int64
}

func (d countedFS) Create(name string) (disk.File, error) {
	f, err := d.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return countedFile{f, d.written}, nil
}

func (f countedFile) WriteVec(bufs [][]byte, off int64) error {
	for _, b := range bufs {
		f.written.Add(int64(len(b)))
	}
	return f.File.WriteVec(bufs, off)
}

// besideIdle is an engine with a compacted log and idle ones, all in the checkpoint.
type besideIdle struct {
	*Engine
	mem     *disk.Mem
	log     *Log
	written atomic.Int64
	values  map[string]string
	w       *watcher
}

var amendedOptions = LogOptions{SegmentBytes: 300, Compact: true, MinDirtyRatio: 0.01}

func openBesideIdle(tb testing.TB, idle int) *besideIdle {
	x := &besideIdle{mem: disk.NewMem(), values: map[string]string{}, w: newWatcher()}
	o := crashOptions(countedFS{x.mem, &x.written})
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval, o.CommitFileBytes = 1<<14, 1<<40, time.Hour, 4<<20
	lo := amendedOptions
	lo.Observer = x.w
	open := func() {
		var err error
		if x.Engine, err = Open(tb.Context(), o); err == nil {
			x.log, err = x.OpenLog("t-0", lo)
		}
		for n := 0; n < idle && err == nil; n++ {
			_, err = x.OpenLog(fmt.Sprint("idle-", n), LogOptions{})
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
	open()
	if err := x.Close(); err != nil { // new logs request a checkpoint in the background
		tb.Fatal(err)
	}
	open()
	tb.Cleanup(func() { _ = x.Close() })
	return x
}

// compact appends a few segments and compacts them. It returns the bytes that the compaction has written.
func (x *besideIdle) compact(tb testing.TB) int64 {
	c, _ := x.log.locks.lockMaintenance()
	defer c.unlock()
	for i := range 12 {
		key, value := fmt.Sprint(i%2), fmt.Sprint(x.log.EndOffset())
		x.values[key] = value
		at, err := x.log.Append(keyed(key, value, young), 1, nil)
		if err = errors.Join(err, x.w.Wait(at.Base+1), x.log.writePending()); err != nil {
			tb.Fatal(err)
		}
	}
	c.seal()
	before, rounds := x.written.Load(), x.count.compactions.Load()
	if err := c.compact(&compaction{mapBytes: x.o.CleanerBytes}); err != nil || x.count.compactions.Load() == rounds {
		tb.Fatalf("nothing was compacted: %v", err)
	}
	return x.written.Load() - before
}

func TestCompactionCostIgnoresIdleLogs(t *testing.T) {
	testenv.SkipSlowRace(t)
	if small, large := openBesideIdle(t, 20).compact(t), openBesideIdle(t, 200).compact(t); large > 2*small {
		t.Errorf("a compaction wrote %d bytes beside 20 idle logs, and %d beside 200", small, large)
	}
}

func TestAmendedCheckpoint(t *testing.T) {
	const checkpoint, amendment = "/d/checkpoint", "/d/checkpoint" + commit.AmendmentSuffix
	x := openBesideIdle(t, 2)
	x.compact(t)
	x.compact(t)
	read := func(d disk.FS, name string) []byte {
		b, err := disk.ReadFile(d, name, 1<<20)
		must(t, err)
		return b
	}
	recovers := func(d *disk.Mem) {
		t.Helper()
		if found := corruptions(t, d); len(found) > 0 {
			t.Errorf("%+v", found)
		}
		if got, _ := latest(t, mustLog(t, mustOpen(t, crashOptions(d)), "t-0", amendedOptions)); !maps.Equal(got, x.values) {
			t.Errorf("recovered %v, want %v", got, x.values)
		}
	}
	recovers(crashed(x.mem, 1))
	if _, err := commit.ParseCheckpoint(read(x.mem, checkpoint)); !errors.Is(err, commit.ErrCorrupt) {
		t.Errorf("a release without amendments would use the checkpoint: %v", err)
	}
	outdated := read(x.mem, amendment)
	for name, content := range map[string][]byte{"missing": nil, "short": outdated[:len(outdated)-1], "foreign": new(commit.Checkpoint).Append(nil)} {
		d := crashed(x.mem, 1)
		must(t, d.Remove(amendment))
		if content != nil {
			must(t, disk.ReplaceFile(d, amendment, content))
		}
		if intact, err := CheckpointIntact(d, "/d"); intact || len(corruptions(t, d)) == 0 {
			t.Errorf("a %s amendment is not noticed: %v", name, err)
		}
	}

	x.compact(t)
	must(t, x.checkpoints.await())
	d := crashed(x.mem, 1)
	must(t, disk.ReplaceFile(d, amendment, outdated)) // as if its removal were lost
	recovers(d)
}

// BenchmarkScale_Compaction compacts a few records beside idle logs.
func BenchmarkScale_Compaction(b *testing.B) {
	for _, n := range []int{30, 300} {
		b.Run(fmt.Sprint("idle=", n), func(b *testing.B) {
			x, written := openBesideIdle(b, n), int64(0)
			for b.Loop() {
				written += x.compact(b)
			}
			b.ReportMetric(float64(written)/float64(b.N), "written-B/op")
		})
	}
}
