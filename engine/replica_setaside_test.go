package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/tools/testenv"
)

// halfCommitted opens a replicated log with two records, of which the first is committed.
func halfCommitted(t *testing.T, e *Engine, name string, bytes int) {
	w := newWatcher()
	l := mustLog(t, e, name, LogOptions{Observer: w, Replicated: true})
	appendAll(t, l, w, keyed("a", strings.Repeat("x", bytes), 1), keyed("b", "1", 1))
	l.SetHighWatermark(1)
}

func TestCopyKnowsItsCommittedRecords(t *testing.T) {
	for name, x := range map[string]struct {
		prepare func(*Engine) *Engine
		want    Prefix
	}{
		"open":     {func(e *Engine) *Engine { return e }, Prefix{End: 1}},
		"not open": {func(e *Engine) *Engine { must(t, e.Close()); return mustOpen(t, crashOptions(e.o.FS)) }, Prefix{End: 1, Unconfirmed: 2, LastEpoch: 3}},
		"opened again": {func(e *Engine) *Engine {
			must(t, e.Close())
			e = mustOpen(t, crashOptions(e.o.FS))
			mustLog(t, e, "t-0", LogOptions{Replicated: true})
			return e
		}, Prefix{End: 1, Unconfirmed: 2, LastEpoch: 3}},
		"diverged": {func(e *Engine) *Engine {
			must(t, e.Close())
			e = mustOpen(t, crashOptions(e.o.FS))
			must(t, e.MarkDiverged("t-0"))
			return e
		}, Prefix{End: math.MaxInt64}},
	} {
		mem := disk.NewMem()
		e := mustOpen(t, crashOptions(mem))
		halfCommitted(t, e, "t-0", 1000)
		e = x.prepare(e)
		dir, err := e.RemoveLog("t-0", Removal{Copy: PendingCopy})
		must(t, err)
		for _, state := range []CopyState{PendingCopy, LastCopy} {
			e.ResolveCopy(dir, state)
			after := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)))
			all := after.Copies()
			if len(all) != 1 || all[0].Log != "t-0" || all[0].State != state || all[0].Committed.End != x.want.End ||
				all[0].Committed.Unconfirmed != x.want.Unconfirmed || all[0].Committed.LastEpoch != x.want.LastEpoch ||
				after.Stats().SetAsideBytes < 1000 {
				t.Errorf("%s, after a power cut: %+v, want state %d and %+v", name, all, state, x.want)
			}
			e, mem = after, after.o.FS.(*disk.Mem)
		}
		e.ResolveCopy(dir, NoCopy)
		if err := e.Drop("t-0"); !errors.Is(err, ErrNoLog) || e.Stats().LastCopies != 1 {
			t.Errorf("%s: the last copy is deleted: %v", name, err)
		}
		must(t, logdir.Dir{FS: mem, Path: dir}.Delete())
		e.forgetDeletedCopies()
		if len(e.Copies()) > 0 {
			t.Errorf("%s: after the operator has deleted it: %+v", name, e.Copies())
		}
	}
}

// Reservations and replacements of every kind share the free space.
func TestReplacementsShareFreeSpace(t *testing.T) {
	const size = 10_000
	for _, state := range []CopyState{PendingCopy, KeptCopy} {
		d := &limitedDisk{FS: disk.NewMem()}
		d.free.Store(1 << 40)
		e := mustOpen(t, crashOptions(d))
		for n := range 4 {
			halfCommitted(t, e, fmt.Sprint("t-", n), size)
		}
		want := func(what string, wantErr, got error) {
			t.Helper()
			if !errors.Is(got, wantErr) {
				t.Errorf("state %d, %s: %v", state, what, got)
			}
		}
		remove := func(name string, replaced bool) error {
			_, err := e.RemoveLog(name, Removal{Copy: state, Replaced: replaced})
			return err
		}
		d.free.Store(e.o.ReserveBytes + 5*size/2)
		want("the first reservation", nil, e.ReserveCopy("t-0"))
		want("its repetition", nil, e.ReserveCopy("t-0"))
		want("the second copy", nil, remove("t-1", true))
		want("a third reservation", ErrNoRoomForCopy, e.ReserveCopy("t-2"))
		want("a third copy", ErrNoRoomForCopy, remove("t-2", true))
		want("the reserved copy", nil, remove("t-0", true))
		want("a log that is not replaced", nil, remove("t-3", false))
		d.free.Store(1 << 40)
		mustLog(t, e, "t-1", LogOptions{}).ConfirmComplete()
		d.free.Store(e.o.ReserveBytes + 5*size/2)
		want("after a replacement is complete", nil, remove("t-2", true))
	}
}

// refusingDisk refuses to create files in set-aside/, or anywhere while it is full.
type refusingDisk struct {
	disk.FS
	foreign atomic.Bool // set-aside/ belongs to another user
}

func (d *refusingDisk) Create(name string) (disk.File, error) {
	if d.foreign.Load() && strings.Contains(name, logdir.SetAsideDir) {
		return nil, syscall.EACCES
	}
	if free, _ := d.Free(""); free == 0 {
		return nil, syscall.ENOSPC
	}
	return d.FS.Create(name)
}

func TestRemoveLogWithoutPermissionOrSpace(t *testing.T) {
	mem := disk.NewMem()
	d := &refusingDisk{FS: mem}
	o := crashOptions(d)
	mem.Capacity, o.ReserveBytes = 64<<20, 8<<20
	e := mustOpen(t, o)
	halfCommitted(t, e, "t-0", 1000)
	d.foreign.Store(true)
	if _, err := e.RemoveLog("t-0", Removal{Copy: PendingCopy}); err == nil || e.Err() != nil || e.KnownCommitted("t-0").End != 1 {
		t.Fatalf("with another user's set-aside/: %v; the engine: %v", err, e.Err())
	}
	d.foreign.Store(false)
	must(t, e.checkpoints.await())
	rest, err := mem.Create("/d/rest")
	must(t, err)
	free, _ := mem.Free("")
	must(t, rest.Allocate(free))
	if _, err := e.RemoveLog("t-0", Removal{Copy: PendingCopy}); err != nil || len(e.Copies()) != 1 {
		t.Errorf("on a full disk: %v", err)
	}
}

// restartedReplica returns a log with six records in several segments, which knew two to be committed when it stopped.
func restartedReplica(t *testing.T, o Options) (*Engine, *Log, *watcher) {
	e, w := mustOpen(t, o), newWatcher()
	options := LogOptions{Observer: w, Replicated: true, SegmentBytes: 2500}
	l := mustLog(t, e, "t-0", options)
	for i := range 6 {
		appendAll(t, l, w, keyed(fmt.Sprint("key", i), strings.Repeat("x", 1000), 1))
	}
	l.SetHighWatermark(2)
	must(t, e.Close())
	e = mustOpen(t, o)
	return e, mustLog(t, e, "t-0", options), w
}

// keptOffsets returns the offsets of the intact batches in set-aside/.
func keptOffsets(t *testing.T, e *Engine) (all []batch.Offset) {
	for _, c := range e.Copies() {
		dir := logdir.Dir{FS: e.o.FS, Path: c.Dir}
		bases, err := dir.Segments()
		must(t, err)
		for _, base := range bases {
			rest, err := disk.ReadFile(e.o.FS, dir.File(base), 1<<20)
			must(t, err)
			for len(rest) > 0 {
				b, err := batch.First(rest)
				must(t, err)
				must(t, b.Check())
				if !bytes.Contains(b, fmt.Append(nil, "key", b.BaseOffset())) || c.State != UnconfirmedCopy {
					t.Errorf("offset %d of %+v is not the original record", b.BaseOffset(), c)
				}
				all, rest = append(all, b.BaseOffset()), rest[len(b):]
			}
		}
	}
	return all
}

func TestTruncationKeepsUnconfirmedRecords(t *testing.T) {
	const mark = -1 // in place of a truncation
	for name, x := range map[string]struct {
		to   []batch.Offset // one record is appended before each truncation
		want string
	}{
		"above the checkpointed high watermark":   {[]batch.Offset{3}, "[3 4 5 6]"},
		"at it":                                   {[]batch.Offset{2}, "[2 3 4 5 6]"},
		"below it, as after an unclean election":  {[]batch.Offset{1}, "[]"},
		"only records of this run":                {[]batch.Offset{6}, "[]"},
		"those that have replaced truncated ones": {[]batch.Offset{5, 5}, "[5 6]"},
		"records of this run, after a mark":       {[]batch.Offset{mark, 6}, "[6 7]"},
		"those that follow the mark":              {[]batch.Offset{mark, 7}, "[]"},
	} {
		mem := disk.NewMem()
		e, l, w := restartedReplica(t, crashOptions(mem))
		for _, to := range x.to {
			appendAll(t, l, w, keyed(fmt.Sprint("key", l.EndOffset()), "x", 1))
			if to == mark {
				e.MarkUnconfirmed()
			} else {
				must(t, l.Truncate(to))
			}
		}
		after := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)))
		if now, later := fmt.Sprint(keptOffsets(t, e)), fmt.Sprint(keptOffsets(t, after)); now != x.want || later != x.want {
			t.Errorf("%s: set-aside/ has offsets %s, and %s after a power cut; want %s", name, now, later, x.want)
		}
	}
}

// A follower restarts its log if it has nothing in common with the leader's, which may have come back empty.
func TestRestartKeepsUnconfirmedRecords(t *testing.T) {
	for at, want := range map[batch.Offset]string{1: "[]", 2: "[2 3 4 5]", 5: "[5]", 6: "[]", 9: "[]"} {
		e, l, _ := restartedReplica(t, crashOptions(disk.NewMem()))
		must(t, l.Restart(at))
		if got := fmt.Sprint(keptOffsets(t, e)); got != want {
			t.Errorf("after a restart at %d, set-aside/ has offsets %s, want %s", at, got, want)
		}
	}
}

func TestTruncationWaitsForItsCopy(t *testing.T) {
	mem := disk.NewMem()
	d := &refusingDisk{FS: mem}
	o := crashOptions(d)
	mem.Capacity, o.ReserveBytes = 64<<20, 8<<20
	e, l, _ := restartedReplica(t, o)
	d.foreign.Store(true)
	if err := l.Truncate(3); err == nil || errors.Is(err, ErrFailed) || l.EndOffset() != 6 {
		t.Fatalf("with another user's set-aside/: %v, and the log ends at %d", err, l.EndOffset())
	}
	d.foreign.Store(false)
	must(t, e.checkpoints.await())
	rest, err := mem.Create("/d/rest")
	must(t, err)
	free, _ := mem.Free("")
	must(t, rest.Allocate(free))
	if err := l.Truncate(3); err != nil || len(keptOffsets(t, e)) != 3 {
		t.Errorf("on a full disk: %v, with offsets %v in set-aside/", err, keptOffsets(t, e))
	}
}

// The copy of an older release has no state file, like one whose creation a crash has interrupted.
func TestTruncatedCopyIsDescribedAndDeleted(t *testing.T) {
	mem := disk.NewMem()
	e, l, _ := restartedReplica(t, crashOptions(mem))
	must(t, l.Truncate(3))
	restart := func() []Copy {
		mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)
		e = mustOpen(t, crashOptions(mem))
		return e.Copies()
	}
	c := restart()[0]
	if c.Log != "t-0" || c.Committed.Epoch == UnknownEpoch {
		t.Errorf("after a restart: %+v", c)
	}
	must(t, mem.Remove(c.Dir+"/"+logdir.KeepFile))
	must(t, mem.SyncDir(c.Dir))
	if c = restart()[0]; c.Log != "t-0" || c.State != UnconfirmedCopy || c.Committed.Epoch != UnknownEpoch {
		t.Errorf("without a state file: %+v", c)
	}
	if sum, err := e.CopyContents(c.Dir); err != nil || sum.Start != 3 || sum.End != 6 || sum.Records != 3 || sum.Corrupt {
		t.Errorf("contents: %+v, %v", sum, err)
	}
	must(t, disk.ReplaceFile(mem, c.Dir+"/notes.txt", nil))
	must(t, mem.SyncDir(c.Dir))
	if c = restart()[0]; c.State != KeptCopy || e.DeleteCopy(c.Dir) == nil {
		t.Errorf("a directory with an operator's file is not protected: %+v", c)
	}
	must(t, mem.Remove(c.Dir+"/notes.txt"))
	must(t, e.DeleteCopy(c.Dir))
	if left := restart(); len(left) > 0 {
		t.Errorf("after the deletion and a power cut: %+v", left)
	}
}

// checkRecoveredCopy takes a disk whose recovery sets the end of t-0 aside. Only that start knows which records those bytes followed.
func checkRecoveredCopy(t *testing.T, fs disk.FS) {
	for _, known := range []bool{true, false} {
		e, _ := restart(t, fs)
		mustLog(t, e, "t-0", LogOptions{Replicated: true})
		all := e.Copies()
		if len(all) != 1 || all[0].State != UnconfirmedCopy || (all[0].Committed.Epoch != UnknownEpoch) != known {
			t.Errorf("the copies are %+v; the epoch should be known: %v", all, known)
		}
		must(t, e.Close())
	}
}

// The power is cut at each operation of CopyLog. A copy that awaits evidence is whole, and goes with its log.
func TestCopyLogCutAnywhere(t *testing.T) {
	testenv.SkipSlowRace(t)
	for n, copied := int64(0), false; !copied; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(1 << 40)
		e := mustOpen(t, crashOptions(disk.Inject(mem, cut.rule)))
		l, batches := numbered(t, e, "t-0", 500, LogOptions{SegmentBytes: 3000})
		end := l.EndOffset()
		cut.left.Store(n)
		_, err := e.CopyLog("t-0", TieredCopy)
		copied = err == nil
		after := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)))
		_ = e.Close()
		copies := slices.DeleteFunc(after.Copies(), func(c Copy) bool { return !c.State.Unresolved() })
		if copied && len(copies) != 1 {
			t.Fatalf("the copies are %+v", copies)
		}
		for _, c := range copies {
			var read []byte
			must(t, after.ScanCopy(c.Dir, 1, 11, func(b batch.Batch) error { read = append(read, b...); return nil }))
			if !bytes.Equal(read, slices.Concat(batches[1:11]...)) {
				t.Errorf("cut at operation %d: the copy has other batches", n)
			}
			if start, all, err := after.CopyExtent(c.Dir); err != nil || start != 0 || all.End != end {
				t.Errorf("cut at operation %d: the copy has offsets [%d, %d), %v", n, start, all.End, err)
			}
			must(t, after.Drop("t-0"))
			if left := after.Copies(); len(left) > 0 {
				t.Errorf("a dropped log leaves %+v", left)
			}
		}
		must(t, after.Close())
	}
}

// overlay is a disk whose lower layer has the directories of seededImage, so that they cannot be renamed. It calls
// before, if that is not nil, ahead of every other operation.
func overlay(mem *disk.Mem, before func(disk.Op, string) error) disk.FS {
	return disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "rename" && slices.Contains([]string{"/d/t-0", "/d/t-0/notes", "/d/renamed"}, name) {
			return syscall.EXDEV
		}
		if before == nil {
			return nil
		}
		return before(op, name)
	})
}

// seededImage returns a data directory whose log t-0 has several segments and a subdirectory with an operator's file,
// and the contents of those files by their paths within the log's directory.
func seededImage(t *testing.T) (*disk.Mem, map[string][]byte) {
	mem, w := disk.NewMem(), newWatcher()
	e := mustOpen(t, smallOptions(mem, "/d"))
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1024})
	appendAll(t, l, w, makeBatch("a", 50, 0), makeBatch("b", 50, 0))
	must(t, e.Close())
	must(t, mem.MkdirAll("/d/t-0/notes"))
	must(t, disk.ReplaceFile(mem, "/d/t-0/notes/why", []byte("keep me")))
	mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	files := map[string][]byte{}
	for _, name := range []string{"00000000000000000000.log", "00000000000000000050.log", "log.meta", "notes/why"} {
		content, err := disk.ReadFile(mem, path.Join("/d/t-0", name), 1<<20)
		must(t, err)
		files[name] = content
	}
	return mem, files
}

// holdsAll reports whether one subdirectory of parent has all the files.
func holdsAll(fs disk.FS, parent string, files map[string][]byte) bool {
	entries, _ := fs.ReadDir(parent)
	return slices.ContainsFunc(entries, func(dir disk.Entry) bool {
		for name, want := range files {
			if got, _ := disk.ReadFile(fs, path.Join(parent, dir.Name, name), 1<<20); !bytes.Equal(got, want) {
				return false
			}
		}
		return true
	})
}

// removal is a way to take t-0 out of the data directory.
type removal struct {
	name  string
	keeps bool
	do    func(e *Engine) error
}

var removals = []removal{
	{"drop", false, func(e *Engine) error { return e.Drop("t-0") }},
	{"set aside", true, func(e *Engine) error { _, err := e.RemoveLog("t-0", Removal{Copy: KeptCopy}); return err }},
}

// check requires that t-0 is either whole, or gone with its name free and the files that must outlive it intact.
func (r removal) check(t *testing.T, e *Engine, mem *disk.Mem, files map[string][]byte) (gone bool) {
	t.Helper()
	gone = !slices.Contains(e.Names(), "t-0")
	got, want := len(values(t, mustLog(t, e, "t-0", LogOptions{}), 0, 1<<20)), 100
	if gone {
		want = 0
	}
	must(t, e.Close())
	switch {
	case got != want:
		t.Fatalf("the log has %d records, want %d", got, want)
	case gone && r.keeps && !holdsAll(mem, "/d/set-aside", files):
		t.Fatal("no directory in set-aside has all files of the log")
	case gone && !r.keeps && !holdsAll(mem, "/d", map[string][]byte{"notes/why": files["notes/why"]}):
		t.Fatal("the operator's file is gone")
	}
	return gone
}

func TestRemovalFromALowerLayerSurvivesACrashAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for _, r := range removals {
		t.Run(r.name, func(t *testing.T) {
			mem, files := seededImage(t)
			var mu sync.Mutex
			var armed bool
			var crashes []*disk.Mem
			rng := rand.New(rand.NewPCG(2, 2))
			e := mustOpen(t, smallOptions(overlay(mem, func(op disk.Op, _ string) error {
				mu.Lock()
				defer mu.Unlock()
				if armed && slices.Contains([]disk.Op{"mkdir", "rename", "remove", "syncdir"}, op) {
					crashes = append(crashes, mem.Crash(rng, 0), mem.Crash(rng, 0.7), mem.Crash(rng, 1))
				}
				return nil
			}), "/d"))
			arm := func(on bool) {
				mu.Lock()
				defer mu.Unlock()
				armed = on
			}
			arm(true)
			must(t, r.do(e))
			arm(false)
			if !r.check(t, e, mem, files) {
				t.Fatal("the log is still there")
			}
			for _, crashed := range crashes {
				r.check(t, mustOpen(t, smallOptions(overlay(crashed, nil), "/d")), crashed, files)
			}
		})
	}
}

func TestRemovalFromALowerLayerResumesAfterAShortage(t *testing.T) {
	for _, r := range removals {
		for n, reached := int64(1), true; reached; n++ {
			reached = false // a subtest that is filtered out ends the loop
			t.Run(fmt.Sprint(r.name, " ", n), func(t *testing.T) {
				mem, files := seededImage(t)
				var left atomic.Int64
				e := mustOpen(t, smallOptions(overlay(mem, func(op disk.Op, name string) error {
					if op != "sync" && op != "syncdir" && strings.HasPrefix(name, "/d/t-0") && left.Add(-1) == 0 {
						return syscall.ENOSPC
					}
					return nil
				}), "/d"))
				left.Store(n)
				err := r.do(e)
				reached = left.Swap(0) <= 0
				if gone := r.check(t, e, mem, files); gone != (err == nil) {
					t.Fatalf("the removal returns %v, and the log is gone: %v", err, gone)
				}
			})
		}
	}
}

func TestRepairRenamesADirectoryOfALowerLayer(t *testing.T) {
	mem, files := seededImage(t)
	must(t, mem.Rename("/d/t-0", "/d/renamed"))
	_, err := RepairLogDirs(overlay(mem, nil), "/d", false)
	must(t, err)
	if _, err := mem.ReadDir("/d/renamed"); err == nil {
		t.Error("the old directory is still there")
	}
	if (removal{}).check(t, mustOpen(t, smallOptions(mem, "/d")), mem, files) {
		t.Fatal("the log is gone")
	}
}
