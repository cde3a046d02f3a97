package proof

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

// This file holds minimized cases of the bugs that the other tests found.

// TestDataDirIsSyncedAfterAFailedStart interrupts a start between creating the data directory and syncing its parent.
// The next start finds the directory and must not assume that it is durable.
func TestDataDirIsSyncedAfterAFailedStart(t *testing.T) {
	mem := disk.NewMem()
	failing := disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "syncdir" && name == "/" {
			return errInjected
		}
		return nil
	})
	if _, err := engine.Open(context.Background(), victim.Options(failing, "/d")); err == nil {
		t.Fatal("Open succeeded although the parent's sync failed")
	}
	l := newLedger()
	p := &player{l: l, rng: newRand(1, 1)}
	if err := p.play(mem, 10, nil); err != nil {
		t.Fatal(err)
	}
	if err := l.check(mem.Crash(newRand(1, 2), 0), "/d"); err != nil {
		t.Error(err)
	}
}

// TestRollAgainAfterAFullDisk checks that a roll on a full disk rejects the batch, and that appends succeed once space
// is free.
func TestRollAgainAfterAFullDisk(t *testing.T) {
	var full atomic.Bool
	full.Store(true)
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "create" && path.Ext(name) == ".log" && path.Base(path.Dir(name)) == "t-0" && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	})
	e, err := engine.Open(context.Background(), victim.Options(fs, "/d"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }() // would repeat the engine's error
	log, err := e.OpenLog("t-0", victim.LogOptions(nil))
	if err != nil {
		t.Fatal(err)
	}
	for seq := uint32(0); err == nil && seq < 2000; seq++ {
		_, err = log.Append(victim.Make(victim.ID{Log: "t-0", Seq: seq}, 2000), victim.Epoch, nil)
	}
	if !errors.Is(err, engine.ErrFull) {
		t.Fatalf("roll returned %v, want ErrFull", err)
	}
	full.Store(false)
	if _, err := log.Append(victim.Make(victim.ID{Log: "t-0", Seq: 999}, 2000), victim.Epoch, nil); err != nil {
		t.Errorf("append after freeing space: %v", err)
	}
}

// TestDropThatIsReplayedIsDurable kills the process after a Drop's frame is written but before it is synced. The next
// start reads the frame from the page cache and durably renames the log directory. A power cut then loses the frame
// before a checkpoint is written. The following start must succeed, with the log either present or gone.
func TestDropThatIsReplayedIsDurable(t *testing.T) {
	mem := disk.NewMem()
	var dropping atomic.Bool
	fs := victim.Around(mem, func(c *victim.Call, do func() error) error {
		if c.Op == "sync" && path.Ext(c.Name) == ".commit" && dropping.Load() {
			return errInjected
		}
		return do()
	})
	l := newLedger()
	l.creating("t-0")
	var e *engine.Engine
	for range 2 { // the second time, the log is in the checkpoint
		var err error
		if e, err = engine.Open(context.Background(), victim.Options(fs, "/d")); err != nil {
			t.Fatal(err)
		}
		if _, err := e.OpenLog("t-0", victim.LogOptions(nil)); err != nil {
			t.Fatal(err)
		}
		if e.Summary().Logs == 1 {
			break
		}
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
	dropping.Store(true)
	l.dropping("t-0", incarnation{})
	if e.Drop("t-0") == nil || e.Close() == nil {
		t.Fatal("Drop or Close succeeded although the sync failed")
	}
	cut := disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "create" && path.Base(name) == "checkpoint.tmp" {
			return errInjected
		}
		return nil
	})
	if _, err := engine.Open(context.Background(), victim.Options(cut, "/d")); !errors.Is(err, errInjected) {
		t.Fatalf("interrupted recovery returned %v", err)
	}
	if err := l.check(mem.Crash(newRand(1, 2), 0), "/d"); err != nil {
		t.Error(err)
	}
}

// TestCheckpointOnAFullDisk simulates another program using up the reserve, so that a checkpoint fails with ENOSPC. The
// engine continues: the old checkpoint is still valid, and the next may succeed.
func TestCheckpointOnAFullDisk(t *testing.T) {
	var full atomic.Bool
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if full.Load() && (op == "create" || op == "write") && path.Base(name) == "checkpoint.tmp" {
			return syscall.ENOSPC
		}
		return nil
	})
	e, err := engine.Open(context.Background(), victim.Options(fs, "/d"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }() // would repeat the engine's error
	w := victim.NewWatcher()
	log, err := e.OpenLog("t-0", victim.LogOptions(w))
	if err != nil {
		t.Fatal(err)
	}
	full.Store(true)
	for seq := range uint32(20) { // more than half a commit-log file, which triggers a checkpoint
		full.Store(seq < 12)
		at, err := log.Append(victim.Make(victim.ID{Log: "t-0", Seq: seq}, 100), victim.Epoch, nil)
		if err == nil {
			err = w.Wait(at.Last + 1)
		}
		if err != nil {
			t.Fatalf("batch %d: %v", seq, err)
		}
	}
}

// TestReadErrorIsQuarantinedUntilItPasses checks that unreadable data counts as corrupt, and is served again once the
// disk returns it.
func TestReadErrorIsQuarantinedUntilItPasses(t *testing.T) {
	mem := disk.NewMem()
	var broken atomic.Bool
	o := flipOptions(disk.Inject(mem, func(op disk.Op, _ string) error {
		if op == "read" && broken.Load() {
			return syscall.EIO
		}
		return nil
	}))
	e, err := engine.Open(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }() // irrelevant to this test
	w := victim.NewWatcher()
	log, err := e.OpenLog("t-0", victim.LogOptions(w))
	if err != nil {
		t.Fatal(err)
	}
	var at engine.Appended
	for seq := range uint32(5) {
		if at, err = log.Append(victim.Make(victim.ID{Log: "t-0", Seq: seq}, 20), victim.Epoch, nil); err == nil {
			err = w.Wait(at.Last + 1)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	broken.Store(true)
	if err := victim.Read(log, 0, at.Last+1, 150, nil); !errors.Is(err, syscall.EIO) || !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("failed read returned %v", err)
	}
	if _, err := log.Repair(); !errors.Is(err, engine.ErrNoIntactCopy) || len(log.Corruptions()) == 0 {
		t.Errorf("repair without a source returned %v", err)
	}
	broken.Store(false)
	if written, err := log.Repair(); written != 0 || err != nil {
		t.Errorf("repair of readable data wrote %d bytes: %v", written, err)
	}
	if err := victim.Read(log, 0, at.Last+1, 150, nil); err != nil {
		t.Error(err)
	}
}

// TestNothingIsReadAfterRelease needs -race. A flush fails just after Append has queued a batch, and the batch's owner
// reuses the released memory.
func TestNothingIsReadAfterRelease(t *testing.T) {
	times := testenv.Size(300, 3000)
	for i := range times {
		var left atomic.Int64
		left.Store(int64(30 + i%40))
		fs := disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
			if op == "sync" && left.Add(-1) < 0 {
				return errInjected
			}
			return nil
		})
		p := &player{l: newLedger(), rng: newRand(uint64(i), 1), owner: func(b batch.Batch) engine.Owner { return victim.Scribbler(b) }}
		if err := p.play(fs, 40, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// corruptedOutcome applies change to the "crashed" or "clean" image and returns the outcome.
func corruptedOutcome(t *testing.T, how string, change func(im *image, files map[string][]byte)) string {
	t.Helper()
	for _, im := range buildImages(t, 1) {
		if im.name == how {
			files := maps.Clone(im.files)
			change(im, files)
			return im.outcome(files)
		}
	}
	t.Fatalf("no image %s", how)
	return ""
}

// filesOf lists the files of a kind, sorted.
func filesOf(files map[string][]byte, k string) (out []string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if kind(name) == k {
			out = append(out, name)
		}
	}
	return out
}

// TestLostCommitLogIsNoticed deletes or truncates the commit-log files after a crash. Their contents were acknowledged.
func TestLostCommitLogIsNoticed(t *testing.T) {
	for _, how := range []string{"delete", "cut"} {
		got := corruptedOutcome(t, "crashed", func(_ *image, files map[string][]byte) {
			list := filesOf(files, "*.commit")
			for _, name := range list {
				if how == "cut" {
					files[name] = files[name][:4096]
				} else {
					delete(files, name)
				}
			}
		})
		if got != refused {
			t.Errorf("%s the commit log: %s", how, got)
		}
	}
}

// TestLostSegmentIsNoticed deletes or empties a segment in the middle of a log.
func TestLostSegmentIsNoticed(t *testing.T) {
	for _, how := range []string{"delete", "empty"} {
		got := corruptedOutcome(t, "clean", func(_ *image, files map[string][]byte) {
			name := filesOf(files, "*.log")[2]
			if how == "delete" {
				delete(files, name)
			} else {
				files[name] = nil
			}
		})
		if got != refused {
			t.Errorf("%s a segment: %s", how, got)
		}
	}
}

// TestAnyLostSegmentIsNoticed deletes each segment in turn, including one that replay appends to. Replay recreates a
// segment that is entirely in the commit log.
func TestAnyLostSegmentIsNoticed(t *testing.T) {
	for _, im := range buildImages(t, 1) {
		for _, name := range filesOf(im.files, "*.log") {
			files := maps.Clone(im.files)
			delete(files, name)
			if got := im.outcome(files); got != refused && (got != unaffected || im.name == "clean") {
				t.Errorf("%s, without %s: %s", im.name, name, got)
			}
		}
	}
}

// TestFlippedOffsetOfASealedSegmentIsNoticed flips a bit of a base offset, which the batch's CRC does not cover, in the
// first 4 KiB of a sealed segment. Opening the segment checks those bytes.
func TestFlippedOffsetOfASealedSegmentIsNoticed(t *testing.T) {
	got := corruptedOutcome(t, "clean", func(_ *image, files map[string][]byte) {
		flip("/d/t-0/00000000000000000000.log", 36).do(files)
	})
	if got != refused {
		t.Error(got)
	}
}

// TestSwappedSegmentsAreNoticed swaps the first segments of two logs.
func TestSwappedSegmentsAreNoticed(t *testing.T) {
	got := corruptedOutcome(t, "clean", func(_ *image, files map[string][]byte) {
		a, b := "/d/t-0/00000000000000000000.log", "/d/t-1/00000000000000000000.log"
		files[a], files[b] = files[b], files[a]
	})
	if got != refused {
		t.Error(got)
	}
}

// copyDisk reads all files below dir of a disk, by path.
func copyDisk(fs disk.FS, dir string) (map[string][]byte, error) {
	out := map[string][]byte{}
	entries, err := fs.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.Dir {
			below, err := copyDisk(fs, name)
			if err != nil {
				return nil, err
			}
			for k, v := range below {
				out[k] = v
			}
			continue
		}
		b, err := readFile(fs, name)
		if err != nil {
			return nil, err
		}
		out[name] = b
	}
	return out, nil
}

func readFile(fs disk.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	if err := disk.ReadFull(f, b, 0); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}
