package engine

import (
	"bytes"
	"context"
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

// TestCheckpointIsRebuilt deletes or corrupts the checkpoint, after a clean stop or a crash that left records only in
// the commit log. The start fails and names the remedy, and after RenewCheckpoint all records are present.
func TestCheckpointIsRebuilt(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, how := range []string{"closed", "crashed", "crashed, known"} {
		for _, harm := range []string{"gone", "gone with its copy", "damaged"} {
			t.Run(how+", "+harm, func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, smallOptions(mem, "/d"))
				want := map[string][]string{}
				gone := mustLog(t, e, "gone-0", LogOptions{})
				for _, name := range []string{"a-0", "b-0", "empty-0"} {
					w := newWatcher()
					l := mustLog(t, e, name, LogOptions{Observer: w, SegmentBytes: 2000})
					for i := range 300 {
						if i == 100 && how == "crashed, known" {
							must(t, e.checkpoints.await())
						}
						if name != "empty-0" {
							appendAll(t, l, w, makeBatch(strings.Repeat(name, 40), 1, 0))
						}
					}
					want[name] = values(t, l, 0, 1<<20)
				}
				must(t, e.Drop(gone.Name()))
				if how == "closed" {
					must(t, e.Close())
				}
				after := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
				if err := RebuildCheckpoint(after, "/d"); err == nil {
					t.Fatal("an intact checkpoint was rebuilt")
				}
				if harm == "gone with its copy" {
					must(t, after.Remove("/d/checkpoint.copy"))
				}
				if harm != "damaged" {
					must(t, after.Remove("/d/checkpoint"))
				} else {
					f, err := after.Open("/d/checkpoint")
					must(t, err)
					must(t, f.Truncate(50))
				}
				if _, err := Open(context.Background(), smallOptions(after, "/d")); !errors.Is(err, ErrCorrupt) ||
					!strings.Contains(err.Error(), "log repair") {
					t.Fatalf("%v; want ErrCorrupt that names the remedy", err)
				}
				if err := RebuildCheckpoint(after, "/d"); err != nil {
					t.Fatal(err)
				}
				for range 2 {
					e = mustOpen(t, smallOptions(after, "/d"))
					if names := e.Names(); !slices.Equal(names, []string{"a-0", "b-0", "empty-0"}) {
						t.Errorf("%v", names)
					}
					for name, all := range want {
						w := newWatcher()
						l := mustLog(t, e, name, LogOptions{Observer: w})
						if got := values(t, l, 0, 1<<20); !slices.Equal(got[:min(len(got), len(all))], all) {
							t.Errorf("%s: %d of %d records", name, len(got), len(all))
						}
						appendAll(t, l, w, makeBatch("more", 1, 0))
					}
					must(t, e.Close())
				}
			})
		}
	}
}

// The power is cut at each operation of rebuilding a checkpoint. The rebuild can be repeated, and loses nothing.
func TestRebuildCheckpointCutAnywhere(t *testing.T) {
	testenv.SkipSlowRace(t)
	rebuildCutAnywhere(t, "/d/checkpoint")
	rebuildCutAnywhere(t, "/d/checkpoint", "/d/checkpoint.copy")
}

func rebuildCutAnywhere(t *testing.T, lost ...string) {
	for n := int64(0); ; n++ {
		mem := disk.NewMem()
		e := mustOpen(t, crashOptions(mem))
		var want []string
		for i := range 3 {
			w := newWatcher()
			l := mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: w, SegmentBytes: 1500})
			for range 10 {
				appendAll(t, l, w, makeBatch(strings.Repeat("x", 300), 1, 0))
			}
			want = values(t, l, 0, 1000)
		}
		mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 1)
		for _, name := range lost {
			must(t, mem.Remove(name))
		}
		must(t, mem.SyncDir("/d"))
		cut := &cutter{}
		cut.left.Store(n)
		err := RebuildCheckpoint(disk.Inject(mem, cut.rule), "/d")
		mem = mem.Crash(rand.New(rand.NewPCG(uint64(n), 2)), []float64{0, 0.5, 1}[n%3])
		if whole, _ := CheckpointIntact(mem, "/d"); !whole {
			if err == nil {
				t.Errorf("cut at operation %d: it is not there", n)
			}
			must(t, RebuildCheckpoint(mem, "/d"))
		}
		e = mustOpen(t, crashOptions(mem))
		for i := range 3 {
			l, err := e.OpenLog(fmt.Sprint("t-", i), LogOptions{})
			if err != nil {
				t.Errorf("cut at operation %d: %v", n, err)
			} else if got := values(t, l, 0, 1000); !slices.Equal(got, want) {
				t.Errorf("cut at operation %d: %d records, want %d", n, len(got), len(want))
			}
		}
		if !cut.off.Load() {
			t.Logf("%d operations", n)
			return
		}
	}
}

// A repair keeps deleted records deleted. If it has no current copy of the checkpoint, it names the log instead.
func TestRepairRevivesNoDeletedRecord(t *testing.T) {
	const copyFile = "/d/checkpoint.copy"
	for _, state := range []string{"current", "corrupt", "from an earlier start", "from an earlier shutdown"} {
		t.Run(state, func(t *testing.T) {
			mem, copies := disk.NewMem(), map[string][]byte{"corrupt": []byte("nonsense")}
			save := func(as string) {
				content, err := disk.ReadFile(mem, copyFile, 1<<20)
				must(t, err)
				copies[as] = content
			}
			e := mustOpen(t, smallOptions(mem, "/d"))
			save("from an earlier start")
			numbered(t, e, "t-0", 500, LogOptions{})
			must(t, e.Close())
			save("from an earlier shutdown")
			e = mustOpen(t, smallOptions(mem, "/d"))
			l := mustLog(t, e, "t-0", LogOptions{})
			must(t, errors.Join(l.Trim(5), e.Close(), mustOpen(t, smallOptions(mem, "/d")).Close()))
			save("current")

			must(t, errors.Join(disk.ReplaceFile(mem, copyFile, copies[state]), mem.Remove("/d/checkpoint")))
			steps, err := RepairCheckpoint(mem, "/d", nil)
			must(t, err)
			named := slices.ContainsFunc(steps, func(s RepairStep) bool { return s.Path == "/d/t-0" })
			after := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{})
			if named == (state == "current") || (!named && after.StartOffset() != 5) || after.EndOffset() != l.EndOffset() {
				t.Errorf("the log has offsets [%d, %d) after %+v", after.StartOffset(), after.EndOffset(), steps)
			}
		})
	}
}

// The power is cut throughout a compaction, and the checkpoint is lost, with or without its copy.
func TestRepairAfterAnInterruptedCompaction(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for n, finished := int64(0), false; !finished; n++ {
		mem, cut, w, m := disk.NewMem(), &cutter{}, newWatcher(), &model{}
		cut.left.Store(1 << 40)
		e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		o := LogOptions{Observer: w, SegmentBytes: 1200, MinDirtyRatio: 0.01}
		l := mustLog(t, e, compacted, o)
		for i := range 10 {
			// Only the first record of each segment has a key of its own, so compaction leaves a gap after it.
			key := []string{fmt.Sprint(i), "hot", "hot"}[i%3]
			m.values = append(m.values, key+"-"+strings.Repeat("x", 300))
			appendAll(t, l, w, keyed(key, m.values[i], 1))
		}
		// The restart recycles the frames, from which replay could fill a gap.
		must(t, e.Close())
		e = mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		l = mustLog(t, e, compacted, o)
		m.acked, o.Compact = len(m.values), true
		maintenance, _ := l.locks.lockMaintenance()
		must(t, errors.Join(e.checkpoints.await(), l.SetOptions(o)))
		maintenance.seal()
		cut.left.Store(n / 2)
		err := maintenance.compact(&compaction{mapBytes: 16 << 10})
		finished = !cut.off.Load()
		if finished && (err != nil || e.count.recordsCleaned.Load() == 0) {
			t.Fatalf("nothing was compacted: %v", err)
		}
		after := mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)
		maintenance.unlock()
		_ = e.Close()
		if n%2 == 1 {
			must(t, after.Remove("/d/checkpoint.copy"))
		}
		if n%4 == 3 {
			// Older releases seal no segment before the end of the round.
			dir := logdir.In(after, "/d", compacted)
			must(t, errors.Join(dir.Unseal(0), dir.Unseal(3), dir.Unseal(6)))
		}
		must(t, after.Remove("/d/checkpoint"))
		if err := errors.Join(RebuildCheckpoint(after, "/d"), verify(after, map[string]*model{compacted: m})); err != nil {
			t.Fatalf("case %d: %v", n, err)
		}
	}
}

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

// A rebuilt checkpoint ends a log at its first damaged batch, so only the segment shows that more was acknowledged.
func TestDamageBelowARebuiltCheckpoint(t *testing.T) {
	for name, c := range map[string]struct{ batch, at, kept int }{
		"record": {4, 300, 4}, "record of the last batch": {11, 300, 11}, "length": {4, 9, 4}, "magic": {4, 16, 4},
		"lower offset of the last batch": {11, 7, 11}, "impossible offset of the last batch": {11, 1, 11},
		"length of the last batch": {11, 9, 11}, "magic of the last batch": {11, 16, 11},
		"offset": {4, 6, 5}, // looks like a gap from compaction, so the next batch does not continue the log
	} {
		t.Run(name, func(t *testing.T) {
			mem := disk.NewMem()
			e := mustOpen(t, smallOptions(mem, "/d"))
			l, batches := numbered(t, e, "t-0", 500, LogOptions{})
			must(t, e.Close())
			files, _ := mem.ReadDir("/d/commit")
			for _, f := range files {
				must(t, mem.Remove("/d/commit/"+f.Name))
			}
			must(t, errors.Join(mem.Remove("/d/commit"), mem.Remove("/d/checkpoint"), mem.Remove("/d/checkpoint.copy")))
			batches[c.batch][c.at] ^= 8
			overwrite(t, mem, l.dir.File(0), slices.Concat(batches...), 0)
			must(t, RebuildCheckpoint(mem, "/d"))
			for range 2 {
				if got := verdictOf(t, mem, "/d/t-0"); got != "M offline" {
					t.Fatalf("the verdict is %s", got)
				}
				e, _ := restart(t, mem)
				must(t, e.Close())
			}
			salvaged(t, mem, Salvage{GiveUp: []string{"t-0"}})
			holds(t, smallOptions(mem, "/d"), slices.Concat(batches[:c.kept]...))
			if !bytes.Equal(filesBelow(mem, "/d/set-aside"), slices.Concat(batches[c.kept:]...)) {
				t.Error("the rest is not set aside")
			}
		})
	}
}

// A length that reaches beyond the file looks like an interrupted write, but the next batch is intact.
func TestFlippedLengthOfAnUnloggedLog(t *testing.T) {
	mem := disk.NewMem()
	l, batches := numbered(t, mustOpen(t, smallOptions(booted{mem, "first"}, "/d")), "t-0", 500, LogOptions{Durability: PageCache})
	after := booted{crashed(mem, 1), "first"}
	must(t, disk.ReplaceFile(after, "/d/checkpoint.running", []byte("first\n")))
	batches[4][9] ^= 4
	must(t, disk.ReplaceFile(after, l.dir.File(0), batches...))
	if got := verdictOf(t, after, "/d/t-0"); got != "I offline" {
		t.Errorf("the verdict is %s", got)
	}
}

// A log whose end is missing, as after restoring an older backup, can be given up without losing its intact records.
func TestGiveUpAMissingEnd(t *testing.T) {
	for name, c := range map[string]struct {
		cut  bool // the last segment keeps one and a half batches instead of being removed
		want int
	}{"cut": {true, 10}, "removed": {false, 9}} {
		for _, frames := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, roomyOptions(mem))
				l, batches := numbered(t, e, "t-0", 500, LogOptions{SegmentBytes: 2000})
				must(t, e.checkpoints.await())
				awaitSealed(t, l)
				if frames {
					must(t, l.SetOptions(LogOptions{Observer: l.opts().Observer}))
					appendAll(t, l, l.opts().Observer.(*watcher), makeBatch("later", 1, 0))
				} else {
					must(t, e.Close())
				}
				after := crashed(mem, 1)
				must(t, after.Remove(l.dir.File(9)))
				if c.cut {
					must(t, disk.ReplaceFile(after, l.dir.File(9), batches[9], batches[10][:300]))
				}
				if got := verdictOf(t, after, "/d/t-0"); got != "D offline" {
					t.Fatalf("the verdict is %s", got)
				}
				salvaged(t, after, Salvage{GiveUp: []string{"t-0"}})
				holds(t, smallOptions(after, "/d"), slices.Concat(batches[:c.want]...))
				if kept := bytes.Contains(filesBelow(after, "/d/set-aside"), []byte("later")); kept != frames {
					t.Errorf("the batch of the frame is set aside: %t", kept)
				}
			})
		}
	}
}

func TestRebuildRefusesToChooseBetweenCopies(t *testing.T) {
	dir := t.TempDir()
	e := mustOpen(t, smallOptions(disk.OS{}, dir))
	mustLog(t, e, "t-0", LogOptions{})
	must(t, e.Close())
	must(t, os.CopyFS(filepath.Join(dir, "t-0.bak"), os.DirFS(filepath.Join(dir, "t-0"))))
	must(t, os.Remove(filepath.Join(dir, "checkpoint")))
	must(t, os.Remove(filepath.Join(dir, "checkpoint.copy")))
	if err := RebuildCheckpoint(disk.OS{}, dir); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "t-0 and t-0.bak") {
		t.Error(err)
	}
}

// A log behind a symbolic link is offline, but gets its frames, so it is whole when its directory is back.
func TestLinkedDirectory(t *testing.T) {
	live, dir, away := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "t-0")
	o := roomyOptions(disk.OS{})
	o.Dir = live
	e := mustOpen(t, o)
	_, batches := numbered(t, e, "t-0", 500, LogOptions{})
	must(t, os.CopyFS(dir, os.DirFS(live)))
	must(t, e.Close())
	name := filepath.Join(dir, "t-0")
	must(t, errors.Join(os.Rename(name, away), os.Symlink(away, name)))
	o.Dir = dir
	e = mustOpen(t, o)
	if _, err := e.OpenLog("t-0", LogOptions{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "symbolic link") {
		t.Error(err)
	}
	must(t, errors.Join(e.Close(), os.Remove(name), os.Rename(away, name)))
	holds(t, o, slices.Concat(batches...))
}

func TestDryRepairChangesNothing(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "t-0", LogOptions{})
	must(t, errors.Join(e.Close(), mem.Remove("/d/t-0/log.meta")))

	// The real run still finds the step, so the dry run has not taken it.
	for _, dry := range []bool{true, false} {
		if steps, err := RepairLogDirs(mem, "/d", dry); len(steps) != 1 || err != nil {
			t.Errorf("with dry=%t: got %v, %v; want one step", dry, steps, err)
		}
	}
}
