package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/tools/testenv"
)

// lostDir returns a data directory with three records in each of a-0 and b-0, either closed or copied from a running
// engine. In the copy, the checkpoint either predates the logs or knows the logs but not their records.
func lostDir(t *testing.T, how string) string {
	t.Helper()
	dir := t.TempDir()
	e := mustOpen(t, smallOptions(disk.OS{}, dir))
	for _, name := range []string{"a-0", "b-0"} {
		w := newWatcher()
		l := mustLog(t, e, name, LogOptions{Observer: w})
		if how == "crashed, known" {
			must(t, e.checkpoints.await())
		}
		appendAll(t, l, w, makeBatch(name, 3, 0))
	}
	if how == "closed" {
		must(t, e.Close())
		return dir
	}
	for {
		after := t.TempDir()
		err := os.CopyFS(after, os.DirFS(dir))
		if errors.Is(err, fs.ErrNotExist) { // the engine gave a new file its name meanwhile
			continue
		}
		must(t, err)
		return after
	}
}

// TestOneLostLogIsOffline damages a log's directory in every way. That log stays offline across restarts and is not
// recreated, and the others are served. The remedy in its error restores it, and it can be dropped.
func TestOneLostLogIsOffline(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	move := func(t *testing.T, dir, from, to string) {
		must(t, os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)))
	}
	for name, c := range map[string]struct {
		harm, back func(t *testing.T, dir string) // back is nil if RepairLogDirs restores it
		says       string
		known      bool // only where the checkpoint knows the log
	}{
		"directory gone": {
			harm: func(t *testing.T, dir string) { move(t, dir, "a-0", "../"+filepath.Base(dir)+"-away") },
			back: func(t *testing.T, dir string) { move(t, dir, "../"+filepath.Base(dir)+"-away", "a-0") }, says: "is missing",
		},
		"directory renamed": {harm: func(t *testing.T, dir string) { move(t, dir, "a-0", "a-0.old") }, says: "was renamed", known: true},
		"log.meta gone": {harm: func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, "a-0", "log.meta"))) },
			says: "log repair", known: true},
		"log.meta corrupt": {harm: func(t *testing.T, dir string) { flip(t, filepath.Join(dir, "a-0", "log.meta"), 17) },
			says: "log repair", known: true},
		"log.meta too short": {harm: func(t *testing.T, dir string) { must(t, os.Truncate(filepath.Join(dir, "a-0", "log.meta"), 5)) },
			says: "log repair", known: true},
	} {
		for _, how := range []string{"closed", "crashed", "crashed, known"} {
			if c.known && how == "crashed" {
				continue
			}
			t.Run(name+", "+how, func(t *testing.T) {
				dir := lostDir(t, how)
				c.harm(t, dir)
				for range 3 { // it stays so
					e := mustOpen(t, smallOptions(disk.OS{}, dir))
					if l, err := e.OpenLog("a-0", LogOptions{Earlier: true}); !errors.Is(err, ErrCorrupt) ||
						!strings.Contains(err.Error(), c.says) {
						t.Fatalf("%v, %v; want ErrCorrupt that says %q", l, err, c.says)
					}
					if got := values(t, mustLog(t, e, "b-0", LogOptions{Earlier: true}), 0, 1000); len(got) != 3 {
						t.Fatalf("the other log has %d of 3 records", len(got))
					}
					if names := e.Names(); !slices.Equal(names, []string{"a-0", "b-0"}) {
						t.Errorf("%v", names)
					}
					must(t, e.Close())
				}
				copied := t.TempDir()
				must(t, os.CopyFS(copied, os.DirFS(dir)))
				if c.back != nil {
					c.back(t, dir)
				} else if steps, err := RepairLogDirs(disk.OS{}, dir, false); err != nil || len(steps) != 1 {
					t.Fatalf("RepairLogDirs: %v, %v", steps, err)
				}
				e := mustOpen(t, smallOptions(disk.OS{}, dir))
				l, err := e.OpenLog("a-0", LogOptions{Earlier: true})
				if c.back != nil && how != "closed" && errors.Is(err, ErrCorrupt) {
					t.Log("the directory misses records that only the commit log had, which is reported:", err)
				} else if err != nil {
					t.Fatal(err)
				} else if got := values(t, l, 0, 1000); len(got) != 3 {
					t.Errorf("%d of 3 records are back", len(got))
				}

				e = mustOpen(t, smallOptions(disk.OS{}, copied))
				if l, err := e.OpenLog("a-0", LogOptions{Earlier: true}); err == nil {
					t.Fatalf("%v", l)
				}
				must(t, e.Drop("a-0"))
				w := newWatcher()
				appendAll(t, mustLog(t, e, "a-0", LogOptions{Observer: w}), w, makeBatch("new", 1, 0))
				must(t, e.Close())
				e = mustOpen(t, smallOptions(disk.OS{}, copied))
				if got := values(t, mustLog(t, e, "a-0", LogOptions{}), 0, 1000); !slices.Equal(got, []string{"0=new-0"}) {
					t.Errorf("dropped and made again: %v", got)
				}
			})
		}
	}
}

// After ResetLostLog, a log continues empty at its old end, even after a crash that left its records only in the commit
// log.
func TestGivenUpLogGoesOn(t *testing.T) {
	for _, how := range []string{"closed", "crashed, known"} {
		dir := lostDir(t, how)
		must(t, os.RemoveAll(filepath.Join(dir, "a-0")))
		e := mustOpen(t, smallOptions(disk.OS{}, dir))
		if err := e.ResetLostLog("b-0"); err == nil {
			t.Error("ResetLostLog succeeded on an intact log")
		}
		must(t, e.ResetLostLog("a-0"))
		must(t, e.Close())
		for range 2 {
			e = mustOpen(t, smallOptions(disk.OS{}, dir))
			w := newWatcher()
			l := mustLog(t, e, "a-0", LogOptions{Observer: w, Earlier: true})
			if l.StartOffset() != 3 || l.EndOffset() < 3 {
				t.Fatalf("%s: it goes from %d to %d, want 3", how, l.StartOffset(), l.EndOffset())
			}
			appendAll(t, l, w, makeBatch("more", 2, 0))
			must(t, e.Close())
		}
		if got := values(t, mustLog(t, mustOpen(t, smallOptions(disk.OS{}, dir)), "a-0", LogOptions{}), 3,
			1000); len(got) != 4 || got[0] != "3=more-0" {
			t.Errorf("%s: %v", how, got)
		}
	}
}

// Foreign entries in the data directory are logged once each and left untouched. They block only a log of the same
// name.
func TestForeignEntriesAreIgnored(t *testing.T) {
	dir := lostDir(t, "closed")
	for _, name := range []string{".snapshot", ".Trash-0", "lost+found", "backup"} {
		must(t, os.MkdirAll(filepath.Join(dir, name, "x"), 0o755))
	}
	must(t, os.CopyFS(filepath.Join(dir, "c-0"), os.DirFS(filepath.Join(dir, "a-0"))))
	var said strings.Builder
	o := smallOptions(disk.OS{}, dir)
	o.Logger = slog.New(slog.NewTextHandler(&said, nil))
	e := mustOpen(t, o)
	for _, name := range []string{".snapshot", ".Trash-0", "backup", "c-0"} {
		if n := strings.Count(said.String(), "dir="+filepath.Join(dir, name)+" "); n != 1 {
			t.Errorf("%s: %d lines\n%s", name, n, said.String())
		}
		if _, err := e.OpenLog(name, LogOptions{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "move it out") {
			t.Errorf("%s: %v", name, err)
		}
		must(t, os.Rename(filepath.Join(dir, name), t.TempDir()+"/x"))
		mustLog(t, e, name, LogOptions{})
	}
	for _, name := range []string{"a-0", "b-0"} {
		if got := values(t, mustLog(t, e, name, LogOptions{}), 0, 1000); len(got) != 3 {
			t.Errorf("%s: %v", name, got)
		}
	}
	must(t, e.Err())
}

// lostLog returns a disk on which the directory of a log with three records is missing, after a clean stop or a power
// cut.
func lostLog(t *testing.T, clean bool) *disk.Mem {
	t.Helper()
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	appendAll(t, mustLog(t, e, "a-0", LogOptions{Observer: w}), w, makeBatch("x", 3, 0))
	must(t, e.checkpoints.await())
	if clean {
		must(t, e.Close())
	} else {
		mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	}
	must(t, mem.Rename("/d/a-0", logdir.Deleted(mem, "/d", 99).Path))
	must(t, mem.SyncDir("/d"))
	return mem
}

// givenUp checks that a log continues empty at its old end.
func givenUp(e *Engine) error {
	l, err := e.OpenLog("a-0", LogOptions{Earlier: true, Observer: newWatcher()})
	if err == nil && (l.StartOffset() != 3 || l.EndOffset() != 3) {
		err = fmt.Errorf("it goes from %d to %d, want 3", l.StartOffset(), l.EndOffset())
	}
	if err == nil {
		err = appended(10)(e, l)
	}
	return err
}

// The power is cut at each operation of ResetLostLog. Afterwards the log is reset, or ResetLostLog can be repeated.
func TestResetLostLogCutAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for n := int64(0); ; n++ {
		cut := &cutter{}
		cut.left.Store(1 << 40)
		mem := lostLog(t, n%2 == 0)
		e := mustOpen(t, smallOptions(disk.Inject(mem, cut.rule), "/d"))
		cut.left.Store(n / 2)
		err := e.ResetLostLog("a-0")
		over := !cut.off.Load()
		e = mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), []float64{0, 0.5, 1}[n%3]), "/d"))
		if again := givenUp(e); err == nil && again != nil {
			t.Errorf("cut at operation %d: it was given up, and %v", n/2, again)
		} else if again != nil {
			if err := e.ResetLostLog("a-0"); err != nil {
				t.Errorf("cut at operation %d: %v; it cannot be given up again: %v", n/2, again, err)
			} else if err := givenUp(e); err != nil {
				t.Errorf("cut at operation %d, given up again: %v", n/2, err)
			}
		}
		if over && err == nil && n%2 == 1 {
			t.Logf("%d operations", n/2)
			return
		}
	}
}

// Two consecutive operations of ResetLostLog run out of a resource. A later retry succeeds.
func TestResetLostLogDuringAShortage(t *testing.T) {
	testenv.Slow(t)
	for n := int64(1); ; n++ {
		var left atomic.Int64 // -2: no more
		left.Store(-2)
		e := mustOpen(t, smallOptions(disk.Inject(lostLog(t, false), func(op disk.Op, _ string) error {
			switch op {
			case "create", "syncdir", "rename", "readdir":
				if x := left.Add(-1); x == 0 || x == -1 {
					return syscall.EMFILE
				}
			}
			return nil
		}), "/d"))
		left.Store(n)
		err := retry(func() error { return e.ResetLostLog("a-0") })
		over := left.Swap(0) > 0
		left.Store(-2)
		if err == nil {
			err = givenUp(e)
		}
		if err != nil {
			t.Errorf("operations %d and %d lacked a descriptor: %v", n, n+1, err)
		}
		if over {
			return
		}
	}
}
