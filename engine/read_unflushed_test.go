package engine

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// pausable is a disk on which a test can stop the flushes of the commit log.
type pausable struct {
	mem     *disk.Mem
	paused  atomic.Bool
	resumed chan struct{}
	outcome error // of the flushes that were stopped
	resume  func()
}

func newPausable(outcome error) *pausable {
	d := &pausable{mem: disk.NewMem(), resumed: make(chan struct{}), outcome: outcome}
	d.resume = sync.OnceFunc(func() { close(d.resumed) })
	return d
}

func (d *pausable) options() Options {
	return smallOptions(disk.Inject(d.mem, func(op disk.Op, name string) error {
		if op == "sync" && strings.HasPrefix(name, "/d/commit/") && d.paused.Load() {
			<-d.resumed
			return d.outcome
		}
		return nil
	}), "/d")
}

// TestReadDuringTheFlush stops the flush of a batch, queues two more, and checks who sees them meanwhile and after either
// outcome (E3).
func TestReadDuringTheFlush(t *testing.T) {
	for name, c := range map[string]struct {
		size    int
		cache   int64
		outcome error
	}{
		"small": {100, 1 << 20, nil}, "large": {40 << 10, 1 << 20, nil}, "large, without a cache": {40 << 10, -1, nil},
		"small, failed": {100, 1 << 20, syscall.EIO}, "large, failed": {40 << 10, 1 << 20, syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, w := newPausable(c.outcome), newWatcher()
			o := d.options()
			o.LargeCacheBytes = c.cache
			e := mustOpen(t, o)
			defer d.resume()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w, Replicated: true})
			appendAll(t, l, w, makeBatch("a", 1, 0))

			d.paused.Store(true)
			var borrowed, sent []batch.Batch
			for i, letter := range []string{"b", "c", "d"} {
				b := makeBatch(strings.Repeat(letter, c.size), 1, 0)
				borrowed, sent = append(borrowed, b), append(sent, bytes.Clone(b))
				sent[i].Stamp(batch.Offset(i+1), 7)
				if at, err := l.Append(b, 7, nil); err != nil || !at.Readable {
					t.Fatalf("append: %+v, %v", at, err)
				}
			}

			if s, err := l.Read(1, math.MaxInt64, 1<<20); err != nil || s.Size() != 0 {
				t.Errorf("Read returns %d unflushed bytes, %v", s.Size(), err)
			}
			if epoch, end, _ := l.EpochEnd(7); epoch != 7 || end != 4 || l.EpochBefore(l.FlushedEnd()) != 3 || l.Stable(3) != 3 {
				t.Errorf("the log ends in epoch %d at %d, and is stable up to %d", epoch, end, l.Stable(3))
			}
			if size, _ := l.UnflushedBelow(3); size != int64(2*len(sent[0])) {
				t.Errorf("%d bytes below offset 3 are unflushed, want two batches of %d", size, len(sent[0]))
			}
			belowEnd, err1 := l.ReadAppended(1, 3, 1<<20)
			defer belowEnd.Release()
			oneBatch, err2 := l.ReadAppended(2, 4, 1)
			defer oneBatch.Release()
			must(t, errors.Join(err1, err2))

			// The spans must outlast the engine, and the producer's memory.
			d.resume()
			if err := w.Wait(4); !errors.Is(err, c.outcome) {
				t.Errorf("flush: %v, want %v", err, c.outcome)
			}
			_ = e.Close()
			for _, b := range borrowed {
				clear(b)
			}
			if got, _ := belowEnd.AppendTo(nil); string(got) != string(sent[0])+string(sent[1]) || belowEnd.Next() != 3 {
				t.Errorf("the read below offset 3 has %d bytes up to offset %d, want two batches", len(got), belowEnd.Next())
			}
			if got, _ := oneBatch.AppendTo(nil); !bytes.Equal(got, sent[1]) || oneBatch.Next() != 3 {
				t.Errorf("the read of one byte has %d bytes up to offset %d, want one batch", len(got), oneBatch.Next())
			}
			if l.ReadableEnd() != l.FlushedEnd() {
				t.Errorf("after the flush, the log is readable up to %d, but flushed up to %d", l.ReadableEnd(), l.FlushedEnd())
			}
		})
	}
}

// lostHeldAfterPowerCut reports what a start on a copy of the disk finds.
func lostHeldAfterPowerCut(t *testing.T, mem *disk.Mem) bool {
	t.Helper()
	e := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
	lost := mustLog(t, e, "t-0", replicated()).LostHeld()
	must(t, e.Close())
	return lost
}

// TestHoldingMark checks E11: the mark is on disk before the log holds anything, and stays until that is flushed.
func TestHoldingMark(t *testing.T) {
	d, w := newPausable(nil), newWatcher()
	e := mustOpen(t, d.options())
	defer d.resume()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, Replicated: true})
	check := func(step string, held batch.Offset, lost bool) {
		t.Helper()
		must(t, e.watermarks.write())
		if got := l.HeldEnd(); got != held {
			t.Errorf("%s: the log holds up to %d, want %d", step, got, held)
		}
		if got := lostHeldAfterPowerCut(t, d.mem); got != lost {
			t.Errorf("%s: after a power cut, LostHeld is %t", step, got)
		}
	}
	appendAll(t, l, w, makeBatch("a", 1, 0))
	d.paused.Store(true)
	_, err := l.Append(makeBatch("b", 1, 0), 3, nil)
	must(t, err)
	check("not allowed", 1, false)

	l.replica.holding.allowed.Store(true) // AllowHolding would start the write.
	if held := l.HeldEnd(); held != 1 {
		t.Errorf("the log holds up to %d before its mark is on disk", held)
	}
	check("allowed", 2, true)

	l.AllowHolding(false)
	check("no longer allowed, but not flushed", 1, true)

	d.resume()
	must(t, w.Wait(2))
	check("flushed", 2, false)

	l.AllowHolding(true)
	check("allowed again", 2, true)
	must(t, e.Close())
	if lostHeldAfterPowerCut(t, d.mem) {
		t.Error("LostHeld is true after a clean stop")
	}
}

func TestLostHeldLastsUntilTheLogIsComplete(t *testing.T) {
	mem := disk.NewMem()
	e := mustOpen(t, smallOptions(mem, "/d"))
	mustLog(t, e, "t-0", replicated()).AllowHolding(true)
	must(t, e.watermarks.write())
	mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)
	must(t, mustOpen(t, smallOptions(mem, "/d")).Close()) // In this run, the log is not opened.

	for run, want := range []bool{true, true, false} {
		e := mustOpen(t, smallOptions(mem, "/d"))
		l := mustLog(t, e, "t-0", replicated())
		if l.LostHeld() != want {
			t.Errorf("run %d: LostHeld is %t", run, !want)
		}
		if run == 1 {
			l.ConfirmComplete()
		}
		must(t, e.Close())
	}
}
