package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/tools/testenv"
)

// scenario is a sequence of steps on a log. If the process ends during a step, the next run must find the log as it was
// before or after that step.
type scenario struct {
	name  string
	o     func(*LogOptions)
	steps []step
	empty bool // the log may also be found empty, at any offset
}

type step = func(*Engine, *Log) error

func received(at batch.Offset) step {
	return func(_ *Engine, l *Log) error {
		b := makeBatch("received", 2, 0)
		b.Stamp(at, 1)
		if err := l.Receive(b, nil); err != nil {
			return err
		}
		return l.opts().Observer.(*watcher).Wait(b.NextOffset())
	}
}

func appended(n int) step {
	return func(_ *Engine, l *Log) error {
		at, err := l.Append(makeBatch(strings.Repeat("a", n), 1, 0), 1, nil)
		if err != nil {
			return err
		}
		return l.opts().Observer.(*watcher).Wait(at.Last + 1)
	}
}

func cutAt(to batch.Offset) step {
	return func(_ *Engine, l *Log) error { return syncWatcher(l, l.Truncate(to)) }
}

// syncWatcher tells the observer where the log ends now.
func syncWatcher(l *Log, err error) error {
	w := l.opts().Observer.(*watcher)
	w.Reset(l.EndOffset())
	return err
}

func trimTo(to batch.Offset) step {
	return func(_ *Engine, l *Log) error { return l.Trim(to) }
}

func restartAt(at batch.Offset) step {
	return func(_ *Engine, l *Log) error { return syncWatcher(l, l.Restart(at)) }
}

func optioned(change func(*LogOptions)) step {
	return func(_ *Engine, l *Log) error {
		o := *l.opts()
		change(&o)
		return l.SetOptions(o)
	}
}

func tidied(e *Engine, l *Log) error {
	e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed()+time.Hour)
	if l.locks.closed() {
		return ErrClosed
	}
	return e.Err()
}

var scenarios = []scenario{
	{name: "append", steps: []step{appended(500), appended(500), appended(900), appended(3000)}},
	{name: "trim", steps: []step{trimTo(3), trimTo(7), trimTo(12)}},
	{name: "truncate the last segment", steps: []step{cutAt(11), appended(100), cutAt(10), appended(100)}},
	{name: "truncate segments", steps: []step{cutAt(5), appended(100)}},
	{name: "truncate all", steps: []step{cutAt(0), appended(100)}},
	{name: "drop", steps: []step{func(e *Engine, _ *Log) error { return e.Drop("t-0") }}},
	{name: "restart above", empty: true, steps: []step{restartAt(100), received(100)}},
	{name: "restart below", empty: true, steps: []step{restartAt(5), received(5)}},
	{name: "restart at its end", empty: true, steps: []step{restartAt(12), received(12)}},
	{name: "restart after a trim", empty: true, steps: []step{trimTo(7), restartAt(2), received(2)}},
	{name: "begin initial sync", empty: true,
		steps: []step{restartAt(100), func(_ *Engine, l *Log) error { return l.BeginInitialSync(1) }, received(105)}},
	{name: "receive", steps: []step{received(12), received(20), received(1000)}},
	{name: "unlogged", steps: []step{optioned(func(o *LogOptions) { o.Durability = PageCache }),
		optioned(func(o *LogOptions) { o.Durability = Fsync }), appended(100)}},
	{name: "retention", o: func(o *LogOptions) { o.RetentionBytes = 1000 }, steps: []step{tidied, appended(10)}},
	{name: "old segments", o: func(o *LogOptions) { o.SegmentAge = time.Minute }, steps: []step{tidied, appended(10)}},
	{name: "verify", steps: []step{func(e *Engine, _ *Log) error { _, err := e.Verify(nil); return err }}},
	{name: "checkpoint", steps: []step{func(e *Engine, _ *Log) error { return e.checkpoints.await() }, appended(100)}},
	{name: "make", steps: []step{func(e *Engine, _ *Log) error { _, err := e.OpenLog("t-1", LogOptions{}); return err }}},
	{name: "make unlogged", steps: []step{func(e *Engine, _ *Log) error {
		_, err := e.OpenLog("t-1", LogOptions{Durability: PageCache})
		return err
	}}},
}

// world returns a disk with a log of 12 records in several segments.
func (d *scenario) world(t *testing.T, fs disk.FS, logger *slog.Logger) (*Engine, *Log) {
	t.Helper()
	o := crashOptions(fs)
	o.TidyInterval, o.ScrubInterval = 100*time.Hour, -1
	if logger != nil {
		o.Logger = logger
	}
	e, err := Open(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 1500, IndexIntervalBytes: 500}
	if d.o != nil {
		d.o(&lo)
	}
	l := mustLog(t, e, "t-0", lo)
	for i := range 12 {
		appendAll(t, l, w, makeBatch(fmt.Sprintf("%d-%s", i, strings.Repeat("x", 300)), 1, 0))
	}
	awaitSealed(t, l)
	return e, l
}

func openedLog(e *Engine, name string) *Log {
	e.catalog.mu.Lock()
	defer e.catalog.mu.Unlock()
	return e.catalog.logs[name]
}

// describe summarizes the contents.
func describe(e *Engine) (string, error) {
	var out strings.Builder
	for _, name := range e.Names() {
		l := openedLog(e, name)
		if l == nil {
			var err error
			if l, err = e.OpenLog(name, LogOptions{Observer: newWatcher(), SegmentBytes: 1500}); err != nil {
				return "", fmt.Errorf("%s: %w", name, err)
			}
		}
		got, err := readValues(l, l.StartOffset(), 1000)
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		for i, v := range got {
			got[i] = v[:min(len(v), 5)]
		}
		fmt.Fprintf(&out, "%s [%d, %d) %v; ", name, l.StartOffset(), l.EndOffset(), got)
	}
	return out.String(), nil
}

// outcomes returns the state before the first step and after each step.
func (d *scenario) outcomes(t *testing.T) (out []string) {
	e, l := d.world(t, disk.NewMem(), nil)
	see := func() {
		s, err := describe(e)
		must(t, err)
		out = append(out, s)
	}
	see()
	for i, f := range d.steps {
		if err := f(e, l); err != nil {
			t.Fatalf("%s, step %d: %v", d.name, i, err)
		}
		see()
	}
	must(t, e.Close())
	return out
}

// check opens the disk, and checks that its state is the outcome of a step from done on and that the log accepts
// appends.
func (d *scenario) check(mem disk.FS, outcomes []string, done int) error {
	e, err := Open(context.Background(), crashOptions(mem))
	if err != nil {
		return err
	}
	defer func() { _ = e.Close() }()
	got, err := describe(e)
	if err != nil {
		return err
	}
	wanted := outcomes[done:min(done+2, len(outcomes))]
	l := openedLog(e, "t-0")
	if empty := d.empty && l != nil && l.StartOffset() == l.EndOffset(); !empty && !slices.Contains(wanted, got) {
		return fmt.Errorf("after %d steps, got\n%s\nwant one of\n%s", done, got, strings.Join(wanted, "\n"))
	}
	for n := 0; l != nil && n < 3; n++ {
		if err := appended(400)(e, l); err != nil {
			return fmt.Errorf("append: %w", err)
		}
	}
	want, err := describe(e)
	if err != nil {
		return err
	}
	if err := e.Close(); err != nil {
		return err
	}
	e, err = Open(context.Background(), crashOptions(mem))
	if err != nil {
		return fmt.Errorf("second start: %w", err)
	}
	defer func() { _ = e.Close() }()
	if got, err := describe(e); err != nil || got != want {
		return fmt.Errorf("second start: %s, want %s: %v", got, want, err)
	}
	return nil
}

func (d *scenario) do(e *Engine, l *Log) (done int, err error) {
	for i, f := range d.steps {
		if err = f(e, l); err != nil {
			return i, err
		}
	}
	return len(d.steps), nil
}

// atEachOperation calls f for each scenario with 1, 2, …, until f reports that the scenario has fewer operations.
func atEachOperation(t *testing.T, f func(t *testing.T, d *scenario, outcomes []string, n int64) (more bool)) {
	step := int64(1)
	if testenv.Race || !testenv.Nightly() {
		step = 7 * testenv.Stride()
	}
	for _, d := range scenarios {
		t.Run(d.name, func(t *testing.T) {
			outcomes, n := d.outcomes(t), int64(1)
			for f(t, &d, outcomes, n) {
				n += step
			}
		})
	}
}

// The power is cut, or the process killed, at each operation of each scenario.
func TestScenarioCutAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	atEachOperation(t, func(t *testing.T, d *scenario, outcomes []string, n int64) bool {
		rng := rand.New(rand.NewPCG(uint64(n), 7))
		for _, keep := range []float64{0, 0.5, 1} {
			mem, cut := disk.NewMem(), &cutter{}
			cut.left.Store(never64)
			e, l := d.world(t, disk.Inject(mem, cut.rule), nil)
			cut.left.Store(n - 1)
			done, err := d.do(e, l)
			over := !cut.off.Swap(true)
			_ = e.Close()
			if keep < 1 {
				mem = mem.Crash(rng, keep)
			}
			if bad := d.check(mem, outcomes, done); bad != nil {
				t.Errorf("power cut at operation %d, keeping %.0f %% of unflushed data (%v): %v", n, 100*keep, err, bad)
			}
			if over {
				return false
			}
		}
		return true
	})
}

const never64 = 1 << 40

// The engine is closed at each operation of each scenario. The scenario must not touch the disk after Close returns,
// because another engine may own it.
func TestScenarioClosedAnywhere(t *testing.T) {
	atEachOperation(t, func(t *testing.T, d *scenario, outcomes []string, n int64) bool {
		var left atomic.Int64
		left.Store(never64)
		var over atomic.Bool
		var late atomic.Value // operations that changed the disk after Close
		var said strings.Builder
		var e *Engine
		var l *Log
		closed := make(chan error, 1)
		mem := disk.NewMem()
		e, l = d.world(t, disk.Inject(mem, func(op disk.Op, name string) error {
			if left.Add(-1) == 0 {
				go func() {
					err := e.Close()
					over.Store(true)
					closed <- err
				}()
				hang.Until(func() bool { return closing(e, l) })
			}
			if over.Load() && op != "open" && op != "read" && op != "size" {
				late.Store(fmt.Sprint(op, " ", name))
			}
			return nil
		}), slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn})))
		left.Store(n)
		done, err := d.do(e, l)
		if left.Load() > 0 {
			left.Store(never64)
			must(t, e.Close())
			return false
		}
		if cerr := <-closed; cerr != nil || late.Load() != nil || said.Len() > 0 || err != nil && !errors.Is(err, ErrClosed) {
			t.Errorf("closed at operation %d: %v, %v; after that: %v; %s", n, cerr, err, late.Load(), said.String())
		}
		if bad := d.check(mem, outcomes, done); bad != nil {
			t.Errorf("closed at operation %d (%v): %v", n, err, bad)
		}
		return true
	})
}

// closing reports whether Close has begun: the log is closed, or Close is waiting for an OpenLog or Drop.
func closing(e *Engine, l *Log) bool {
	return e.names.LockAllWaits() || l.locks.closed()
}

// Any failed sync is final, because the next sync of the same file or directory may falsely succeed.
func TestAFailedSyncIsFinal(t *testing.T) {
	testenv.SkipSlowRace(t)
	atEachOperation(t, func(t *testing.T, d *scenario, _ []string, n int64) bool {
		var left atomic.Int64
		left.Store(never64)
		var failed atomic.Value
		e, l := d.world(t, disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if (op == "sync" || op == "syncdir") && left.Add(-1) == 0 {
				failed.Store(fmt.Sprint(op, " ", name))
				return syscall.EIO
			}
			return nil
		}), nil)
		left.Store(n)
		_, _ = d.do(e, l)
		if n%2 == 0 {
			_ = e.checkpoints.await()
		}
		err := e.Close()
		if failed.Load() != nil && err == nil {
			t.Errorf("%v number %d failed, but Close succeeded", failed.Load(), n)
		}
		return failed.Load() != nil
	})
}

// After any one operation runs out of a resource, the scenario succeeds on retry.
func TestScenarioSurvivesAShortage(t *testing.T) {
	testenv.SkipSlowRace(t)
	atEachOperation(t, func(t *testing.T, d *scenario, outcomes []string, n int64) bool {
		var left atomic.Int64
		left.Store(never64)
		mem := disk.NewMem()
		e, l := d.world(t, disk.Inject(mem, func(op disk.Op, _ string) error {
			switch op {
			case "create", "open", "rename", "remove", "mkdir", "syncdir":
				if left.Add(-1) == 0 {
					return syscall.EMFILE
				}
			case "allocate":
				if left.Add(-1) == 0 {
					return syscall.ENOSPC
				}
			}
			return nil
		}), nil)
		left.Store(n)
		for i, f := range d.steps {
			if err := retry(func() error { return f(e, l) }); err != nil {
				t.Errorf("shortage %d, step %d: %v", n, i, err)
			}
		}
		more := left.Load() <= 0
		must(t, e.Close())
		if err := d.check(mem, outcomes, len(d.steps)); err != nil {
			t.Errorf("shortage %d: %v", n, err)
		}
		return more
	})
}
