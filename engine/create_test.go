package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/logdir"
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
			at = d.at
		}
		return at != 0
	})
	held.Store(false)
	must(t, <-dropped)
	if at < durable {
		t.Errorf("the commit log is kept from LSN %d, but a checkpoint has released everything below %d", at, durable)
	}
}
