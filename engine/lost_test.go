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
)

// lostDir is a data directory with three records in each of a-0 and b-0, closed, or copied from under a running engine. In the second case
// the logs are younger than the checkpoint, or the checkpoint knows them, and nothing of their records.
func lostDir(t *testing.T, how string) string {
	t.Helper()
	dir := t.TempDir()
	e := mustOpen(t, smallOptions(disk.OS{}, dir))
	for _, name := range []string{"a-0", "b-0"} {
		w := newWatcher()
		l := mustLog(t, e, name, LogOptions{Observer: w})
		if how == "crashed, known" {
			must(t, e.checkpoints.say())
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

// TestOneLostLogIsOffline harms the folder of a log in every way. That log is offline, over restarts too, and is not made anew under the
// same name; the others are served; what its error says brings it back, and it can be dropped.
func TestOneLostLogIsOffline(t *testing.T) {
	move := func(t *testing.T, dir, from, to string) {
		must(t, os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)))
	}
	for name, c := range map[string]struct {
		harm, back func(t *testing.T, dir string) // back: nil: Mend brings it back
		says       string
		known      bool // only where the checkpoint knows the log
	}{
		"folder gone": {
			harm: func(t *testing.T, dir string) { move(t, dir, "a-0", "../"+filepath.Base(dir)+"-away") },
			back: func(t *testing.T, dir string) { move(t, dir, "../"+filepath.Base(dir)+"-away", "a-0") }, says: "is missing",
		},
		"folder renamed":     {harm: func(t *testing.T, dir string) { move(t, dir, "a-0", "a-0.old") }, says: "was renamed", known: true},
		"log.meta gone":      {harm: func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, "a-0", "log.meta"))) }, says: "log repair", known: true},
		"log.meta damaged":   {harm: func(t *testing.T, dir string) { flip(t, filepath.Join(dir, "a-0", "log.meta"), 17) }, says: "log repair", known: true},
		"log.meta too short": {harm: func(t *testing.T, dir string) { must(t, os.Truncate(filepath.Join(dir, "a-0", "log.meta"), 5)) }, says: "log repair", known: true},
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
					if l, err := e.OpenLog("a-0", LogOptions{Earlier: true}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), c.says) {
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
				} else if steps, err := Mend(disk.OS{}, dir, false); err != nil || len(steps) != 1 {
					t.Fatalf("Mend: %v, %v", steps, err)
				}
				e := mustOpen(t, smallOptions(disk.OS{}, dir))
				l, err := e.OpenLog("a-0", LogOptions{Earlier: true})
				if c.back != nil && how != "closed" && errors.Is(err, ErrCorrupt) {
					t.Log("the folder lacks what only the commit log had, which is said, and not served as if it were all:", err)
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

// A log that is given up goes on, empty, where it ended, also after a crash that left its records in the commit log only.
func TestGivenUpLogGoesOn(t *testing.T) {
	for _, how := range []string{"closed", "crashed, known"} {
		dir := lostDir(t, how)
		must(t, os.RemoveAll(filepath.Join(dir, "a-0")))
		e := mustOpen(t, smallOptions(disk.OS{}, dir))
		if err := e.GiveUp("b-0"); err == nil {
			t.Error("a log that is there is given up")
		}
		must(t, e.GiveUp("a-0"))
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
		if got := values(t, mustLog(t, mustOpen(t, smallOptions(disk.OS{}, dir)), "a-0", LogOptions{}), 3, 1000); len(got) != 4 || got[0] != "3=more-0" {
			t.Errorf("%s: %v", how, got)
		}
	}
}

// What somebody else keeps in the data directory is passed over with one line each, is left as it is, and is in the way of nobody but a log
// of the same name, which is refused.
func TestStrangersArePassedOver(t *testing.T) {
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

// lostLog is a disk on which the folder of a log with three records is missing, after a clean stop or after a power cut.
func lostLog(t *testing.T, clean bool) *disk.Mem {
	t.Helper()
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	w := newWatcher()
	appendAll(t, mustLog(t, e, "a-0", LogOptions{Observer: w}), w, makeBatch("x", 3, 0))
	must(t, e.checkpoints.say())
	if clean {
		must(t, e.Close())
	} else {
		mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	}
	must(t, mem.Rename("/d/a-0", logdir.Deleted(mem, "/d", 99).Path))
	must(t, mem.SyncDir("/d"))
	return mem
}

// givenUp says that a log goes on, empty, where it ended.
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

// The power is cut at each operation with which a log is given up. It goes on, or can be given up again.
func TestGiveUpCutAnywhere(t *testing.T) {
	for n := int64(0); ; n++ {
		cut := &cutter{}
		cut.left.Store(1 << 40)
		mem := lostLog(t, n%2 == 0)
		e := mustOpen(t, smallOptions(disk.Inject(mem, cut.rule), "/d"))
		cut.left.Store(n / 2)
		err := e.GiveUp("a-0")
		over := !cut.off.Load()
		e = mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), []float64{0, 0.5, 1}[n%3]), "/d"))
		if again := givenUp(e); err == nil && again != nil {
			t.Errorf("cut at operation %d: it was given up, and %v", n/2, again)
		} else if again != nil {
			if err := e.GiveUp("a-0"); err != nil {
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

// Something is lacking for two operations in a row with which a log is given up. Once it is there, that can be done again.
func TestGiveUpWithoutMeans(t *testing.T) {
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
		err := again(func() error { return e.GiveUp("a-0") })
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
