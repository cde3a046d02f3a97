package engine

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

func replicated() LogOptions { return LogOptions{Replicated: true, Observer: newWatcher()} }

// committedLog has the offsets [0, 6) of epoch 1, of which those below 4 are committed.
func committedLog(t *testing.T, e *Engine) *Log {
	t.Helper()
	l := mustLog(t, e, "t-0", replicated())
	for at := batch.Offset(0); at < 6; at += 2 {
		must(t, received(at)(e, l))
	}
	l.SetHighWatermark(4)
	return l
}

// restoredHigh opens a data directory, and returns the high watermark of its log.
func restoredHigh(t *testing.T, fs disk.FS) batch.Offset {
	t.Helper()
	e := mustOpen(t, smallOptions(fs, "/d"))
	high := mustLog(t, e, "t-0", replicated()).HighWatermark()
	must(t, e.Close())
	return high
}

func TestHighWatermarkSurvivesARestart(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	committedLog(t, e)
	must(t, e.Close())
	must(t, mustOpen(t, smallOptions(mem, "/d")).Close()) // a run in which the log is not opened
	if high := restoredHigh(t, mem); high != 4 {
		t.Errorf("high watermark %d after a clean stop, want 4", high)
	}
	must(t, disk.ReplaceFile(mem, "/d/checkpoint.hwm", []byte("garbage")))
	if high := restoredHigh(t, mem); high != 0 {
		t.Errorf("high watermark %d from a corrupt checkpoint, want 0", high)
	}
}

// A follower would otherwise give up its compacted records for a leader that lacks them. The power fails at each operation
// of the compaction; after the last, the checkpoint of the high watermark is lost as well.
func TestCompactedRecordsCountAsCommitted(t *testing.T) {
	testenv.SkipSlowRace(t)
	testenv.Slow(t)
	const records = 30
	for n, done := int64(0), false; !done; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		o := smallOptions(disk.Inject(mem, cut.rule), "/d")
		o.WatermarkInterval = 1000 * time.Hour
		e, lo := mustOpen(t, o), replicated()
		lo.SegmentBytes, lo.Compact, lo.MinDirtyRatio = 1000, true, 0.01
		l := mustLog(t, e, "t-0", lo)
		x, _ := l.locks.lockMaintenance() // no compaction in the background
		for range records {
			appendAll(t, l, lo.Observer.(*watcher), keyed("key", strings.Repeat("x", 50), young))
		}
		must(t, l.writePending())
		x.seal()
		l.SetHighWatermark(records)
		cut.left.Store(n)
		// One swap checks and disarms the power cut, which background maintenance could otherwise trigger in between.
		done = x.compact(&compaction{mapBytes: 1 << 14}) == nil && cut.left.Swap(never64) >= 0
		x.unlock()
		if done {
			must(t, errors.Join(e.Close(), mem.Remove("/d/checkpoint.hwm")))
		}
		after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 1), "/d"))
		l = mustLog(t, after, "t-0", replicated())
		var left int
		_, err := latestOf(l, &left)
		must(t, err)
		if high, removed := l.HighWatermark(), records-left; int(high) < removed || done && removed == 0 {
			t.Errorf("power failure at operation %d: %d records are compacted away, and the high watermark is %d", n, removed, high)
		}
		_ = errors.Join(e.Close(), after.Close())
	}
}

func TestACorruptWatermarkFileMakesLogsSuspect(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	committedLog(t, e)
	must(t, errors.Join(e.Close(), disk.ReplaceFile(mem, "/d/checkpoint.hwm", []byte("garbage"))))
	for run := range 2 {
		e := mustOpen(t, smallOptions(mem, "/d"))
		if !mustLog(t, e, "t-0", replicated()).Suspect() {
			t.Errorf("run %d: the log is not suspect", run)
		}
		must(t, e.Close())
	}
}

// A log that comes back shorter than its high watermark is suspect in every run, until a role clears that.
func TestShortLogIsSuspect(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	l := committedLog(t, e)
	old := mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)
	must(t, received(6)(e, l))
	l.SetHighWatermark(8)
	must(t, e.Close())
	checkpoint, err := disk.ReadFile(mem, "/d/checkpoint.hwm", 1<<20)
	must(t, errors.Join(err, disk.ReplaceFile(old, "/d/checkpoint.hwm", checkpoint)))
	for run, x := range []struct {
		fs             disk.FS
		suspect, clear bool
	}{{mem, false, false}, {old, true, false}, {old, true, true}, {old, false, false}} {
		e := mustOpen(t, smallOptions(x.fs, "/d"))
		r := mustLog(t, e, "t-0", replicated())
		if r.Suspect() != x.suspect {
			t.Errorf("run %d: suspect is %t", run, !x.suspect)
		}
		if x.clear {
			r.ClearSuspect()
		}
		must(t, e.Close())
	}
}

func TestHighWatermarkIsCheckpointedPeriodically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		e := mustOpen(t, smallOptions(mem, "/d"))
		committedLog(t, e)
		time.Sleep(e.o.WatermarkInterval)
		synctest.Wait()
		if high := restoredHigh(t, mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)); high != 4 {
			t.Errorf("high watermark %d after a power failure, want 4", high)
		}
	})
}

// TestHighWatermarkCheckpointCrash cuts the power at each operation of a checkpoint that replaces an older one.
func TestHighWatermarkCheckpointCrash(t *testing.T) {
	for n, done := int64(0), false; !done; n++ {
		mem, cut := disk.NewMem(), &cutter{}
		cut.left.Store(never64)
		o := smallOptions(disk.Inject(mem, cut.rule), "/d")
		o.WatermarkInterval = 1000 * time.Hour
		e := mustOpen(t, o)
		l := committedLog(t, e)
		must(t, e.watermarks.write())
		l.SetHighWatermark(6)
		cut.left.Store(n)
		done = e.watermarks.write() == nil
		cut.off.Store(true)
		_ = e.Close()
		if high := restoredHigh(t, mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)); high != 6 && (done || high != 4) {
			t.Errorf("power failure at operation %d: high watermark %d", n, high)
		}
	}
}

// TestStaleHighWatermarkExposesNothing truncates below the checkpoint, as after an unclean election, and refills the log.
func TestStaleHighWatermarkExposesNothing(t *testing.T) {
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	o.WatermarkInterval = 1000 * time.Hour
	e := mustOpen(t, o)
	l := committedLog(t, e)
	must(t, e.watermarks.write())
	must(t, cutAt(2)(e, l))
	b := makeBatch("uncommitted", 4, 0)
	b.Stamp(2, 2)
	must(t, l.Receive(b, nil))
	must(t, l.opts().Observer.(*watcher).Wait(6))
	if high := restoredHigh(t, mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)); high > 2 {
		t.Errorf("high watermark %d, but only the records below 2 are committed", high)
	}
}
