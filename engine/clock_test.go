package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// skewedRuns opens one directory repeatedly, with a wall clock that a test can move. It needs synctest's clock.
type skewedRuns struct {
	t    *testing.T
	o    Options
	lo   LogOptions
	skew atomic.Int64
	e    *Engine
	l    *Log
	w    *watcher
}

func newSkewedRuns(t *testing.T, fs disk.FS, lo LogOptions) *skewedRuns {
	x := &skewedRuns{t: t, o: smallOptions(fs, "/d"), lo: lo}
	x.o.TidyInterval, x.o.MaxClockJump = time.Minute, 5*time.Second
	x.o.Now = func() time.Time { return time.Now().Add(time.Duration(x.skew.Load())) }
	x.open()
	return x
}

func (x *skewedRuns) open() {
	x.w = newWatcher()
	x.e, x.lo.Observer = mustOpen(x.t, x.o), x.w
	x.l = mustLog(x.t, x.e, "t-0", x.lo)
}

func (x *skewedRuns) restart(skew time.Duration) {
	must(x.t, x.e.Close())
	x.skew.Store(int64(skew))
	x.open()
}

// wantKept lets time pass, and checks whether the log still has its first record.
func (x *skewedRuns) wantKept(passes time.Duration, want bool, when string) {
	x.t.Helper()
	time.Sleep(passes)
	if kept := x.l.StartOffset() == 0; kept != want {
		x.t.Fatalf("%s: the record is kept: %t", when, kept)
	}
}

// A start with the clock ahead expires neither records nor producers, whatever has become of the clock's file.
func TestStartWithTheClockAhead(t *testing.T) {
	const file = "/d/checkpoint.clock"
	for name, damage := range map[string]func(disk.FS) error{
		"intact":  func(disk.FS) error { return nil },
		"missing": func(fs disk.FS) error { return fs.Remove(file) }, // as after an upgrade
		"corrupt": func(fs disk.FS) error { return disk.ReplaceFile(fs, file, []byte("1 2 3 4\n")) },
	} {
		for _, skew := range []time.Duration{50 * time.Minute, 365 * day} {
			t.Run(fmt.Sprint(name, " ", skew), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					mem := disk.NewMem()
					x := newSkewedRuns(t, mem, LogOptions{RetentionTime: 30 * time.Minute})
					appendAll(t, x.l, x.w, producedBy(1, 0, false))
					time.Sleep(5 * time.Minute)
					must(t, errors.Join(x.e.Close(), damage(mem)))
					x.restart(skew)
					x.wantKept(5*time.Minute, true, "at the first start")
					x.restart(skew)
					x.wantKept(5*time.Minute, true, "at the second start")
					if jump := x.e.Stats().ClockJump; jump.Round(time.Minute) != skew {
						t.Errorf("the reported jump is %v", jump)
					}
					x.skew.Store(0)
					x.wantKept(12*time.Minute, true, "after the correction")
					if known := x.l.Producers(); len(known) != 1 {
						t.Errorf("%d producers are known", len(known))
					}
					x.wantKept(5*time.Minute, false, "after its retention time")
				})
			})
		}
	}
}

// The first start without the clock's file replaces the checkpoint, whose time is the only evidence. A power cut at any
// operation of that start must leave one of the two.
func TestStartWithTheClockAheadIsCut(t *testing.T) {
	testenv.SkipSlowRace(t)
	for n, over := int64(0), false; !over; n++ {
		synctest.Test(t, func(t *testing.T) {
			mem := disk.NewMem()
			x := newSkewedRuns(t, mem, LogOptions{RetentionTime: time.Hour})
			appendAll(t, x.l, x.w, producedBy(1, 0, false))
			must(t, x.e.Close())
			time.Sleep(365 * day) // the file system has the wrong time too
			cut, o := &cutter{}, x.o
			cut.left.Store(n)
			o.FS = disk.Inject(mem, cut.rule)
			e, err := Open(t.Context(), o)
			over = !cut.off.Swap(true)
			x.o.FS = mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), 0.5)
			if err == nil {
				_ = e.Close() // the power is off
			}
			x.open()
			x.wantKept(2*time.Minute, true, fmt.Sprint("after a cut at operation ", n))
		})
	}
}

// Real downtime counts after a day, even over restarts, and what was dated meanwhile does not age then.
func TestDowntimeCountsAfterTheWait(t *testing.T) {
	skipDaysUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		x := newSkewedRuns(t, disk.NewMem(), LogOptions{RetentionTime: 3 * day})
		x.o.TidyInterval = 10 * time.Minute
		appendAll(t, x.l, x.w, producedBy(1, 0, false))
		x.restart(10 * day)
		x.wantKept(12*time.Hour, true, "half a day after the start")
		x.restart(10 * day)
		x.wantKept(11*time.Hour, true, "before the wait ends")

		w := newWatcher()
		compacted := mustLog(t, x.e, "c-0", LogOptions{Observer: w, Compact: true, MinDirtyRatio: 0.001, DeleteRetention: 3 * time.Hour,
			SegmentBytes: 1000})
		tombstones := func() int {
			for i := range 4 {
				appendAll(t, compacted, w, keyed("busy", fmt.Sprint(i, strings.Repeat("x", 600)), 1))
			}
			time.Sleep(20 * time.Minute)
			if b := stored(t, compacted, 0); b.BaseOffset() == 0 {
				return int(b.Count())
			}
			return 0
		}
		appendAll(t, compacted, w, keyed("deleted", "", 1), producedBy(2, 0, false))
		tombstones()
		x.wantKept(time.Hour, false, "after the wait")
		if n, known := tombstones(), compacted.Producers(); n != 1 || len(known) != 1 {
			t.Errorf("after the wait: %d tombstones and %d producers of an hour ago are left", n, len(known))
		}
		time.Sleep(2 * time.Hour)
		if n := tombstones(); n != 0 {
			t.Errorf("%d tombstones have outlived their horizon", n)
		}
	})
}
