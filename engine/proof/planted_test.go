package proof

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/reorder"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

var plantedFlag = flag.Int("proof.lies", testenv.Size(60, 150), "number of histories within which each planted bug must be caught")

// errPowerCut ends a process run.
var errPowerCut = fmt.Errorf("power cut: %w", errInjected)

// plantedBug is a bug inserted between the engine and its disk or its caller. It imitates what a faulty engine would do
// to the disk; the checks see only the result.
type plantedBug struct {
	name   string
	around func(rng *rand.Rand) func(c *victim.Call, do func() error) error // wraps the in-memory disk; may be nil
	// nil means an owner that overwrites the batch on release
	owner func(b batch.Batch) engine.Owner
	// apply around to the checking restarts instead of the runs
	start bool
}

func isCommit(name string) bool { return path.Ext(name) == ".commit" }

// isFill reports whether a call writes zeros to the prepared commit-log file. A frame or a mark begins with its magic.
func isFill(c *victim.Call) bool { return c.Op == "write" && isCommit(c.Name) && c.Bufs[0][0] == 0 }

func isPlaced(c *victim.Call) bool { return c.Direct && path.Ext(c.Name) == ".log" }

// sometimes applies bug to one in n of the matching operations.
func sometimes(n int, match func(c *victim.Call) bool,
	bug func(c *victim.Call, do func() error) error) func(*rand.Rand) func(*victim.Call, func() error) error {
	return func(rng *rand.Rand) func(*victim.Call, func() error) error {
		var mu sync.Mutex
		return func(c *victim.Call, do func() error) error {
			if !match(c) {
				return do()
			}
			mu.Lock()
			now := rng.IntN(n) == 0
			mu.Unlock()
			if now {
				return bug(c, do)
			}
			return do()
		}
	}
}

func skipOp(*victim.Call, func() error) error { return nil }

// plantedBugs must each fail at least a quarter of the histories. Scheduling decides which ones, whatever the seed, so a
// rarer bug would make the test flaky.
var plantedBugs = []plantedBug{
	{name: "acknowledged before the flush",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "sync" && isCommit(c.Name) }, skipOp)},
	{name: "one flush left out", around: skippedFlush},
	{name: "segments not synced before a checkpoint",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "sync" && path.Ext(c.Name) == ".log" }, skipOp)},
	{name: "direct write not synced", around: sometimes(1, func(c *victim.Call) bool { return c.Op == "sync" && isPlaced(c) }, skipOp)},
	{name: "direct write dropped", around: sometimes(2, func(c *victim.Call) bool { return c.Op == "write" && isPlaced(c) }, skipOp)},
	{name: "direct write forgets the start of its first page",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "write" && isPlaced(c) },
			func(c *victim.Call, do func() error) error {
				head := c.Bufs[0][:disk.SectorSize]
				defer copy(head, slices.Clone(head)) // the engine still needs the staged batch
				clear(head)
				return do()
			})},
	{name: "segment name not synced before a frame refers to it",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "syncdir" && kind(c.Name) == "t-*" }, skipOp)},
	{name: "padding left in a rolled segment",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "truncate" && path.Ext(c.Name) == ".log" }, skipOp)},
	{name: "directories not synced", around: sometimes(1, func(c *victim.Call) bool { return c.Op == "syncdir" }, skipOp)},
	{name: "data directory not synced",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "syncdir" && c.Name == "/d" }, skipOp)},
	{name: "commit-log directory not synced",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "syncdir" && path.Base(c.Name) == "commit" }, skipOp)},
	{name: "failed flush retried", around: retriedSync},
	{name: "write to the commit log dropped",
		around: sometimes(10, func(c *victim.Call) bool { return c.Op == "write" && isCommit(c.Name) }, skipOp)},
	{name: "write to a segment dropped",
		around: sometimes(10, func(c *victim.Call) bool { return c.Op == "write" && path.Ext(c.Name) == ".log" }, skipOp)},
	{name: "write to the wrong place",
		around: sometimes(10, func(c *victim.Call) bool { return c.Op == "write" && path.Ext(c.Name) == ".log" && c.Off > 0 },
			func(c *victim.Call, _ func() error) error { return c.File.WriteVec(c.Bufs, c.Off-1) })},
	{name: "buffers overwritten after a write",
		around: sometimes(10, func(c *victim.Call) bool { return c.Op == "write" && isCommit(c.Name) },
			func(c *victim.Call, do func() error) error {
				err := do()
				for _, b := range c.Bufs[1:] { // the batches
					mine := slices.Clone(b)
					mine[len(mine)-1] ^= 1
					_ = c.File.WriteVec([][]byte{mine}, c.Off+offsetOf(c.Bufs, b)) // in memory; does not fail
				}
				return err
			})},
	{name: "batch reused before it is released", owner: func(b batch.Batch) engine.Owner { return early(b) }},
	{name: "corruption mistaken for the end of the log", around: earlyEnd, start: true},
	{name: "removed files come back",
		around: sometimes(1, func(c *victim.Call) bool { return c.Op == "rename" && path.Ext(c.To) == ".deleted" }, skipOp)},
}

// early is the Owner of a batch that was already modified before its release.
type early batch.Batch

// Release implements engine.Owner.
func (early) Release() {}

func offsetOf(bufs [][]byte, b []byte) (at int64) {
	for _, one := range bufs {
		if &one[0] == &b[0] {
			return at
		}
		at += int64(len(one))
	}
	panic("not one of the buffers")
}

// skippedFlush leaves out one of the commit log's first flushes. The next flush would hide that, so the power fails there.
func skippedFlush(rng *rand.Rand) func(*victim.Call, func() error) error {
	var flushes atomic.Int64
	var cut atomic.Bool
	skipped := 1 + rng.Int64N(10)
	return func(c *victim.Call, do func() error) error {
		if c.Op == "sync" && flushes.Load() >= skipped {
			cut.Store(true)
		}
		switch {
		case cut.Load():
			return errPowerCut
		case c.Op == "sync" && isCommit(c.Name) && flushes.Add(1) == skipped:
			return nil
		}
		return do()
	}
}

// retriedSync imitates an engine that retries a failed flush. Linux reports the error once and marks the pages clean,
// so the disk keeps the old bytes.
func retriedSync(rng *rand.Rand) func(*victim.Call, func() error) error {
	var mu sync.Mutex
	type written struct {
		off int64
		old []byte
	}
	unsynced := map[string][]written{}
	return func(c *victim.Call, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if !isCommit(c.Name) {
			return do()
		}
		switch c.Op {
		case "write":
			n := 0
			for _, b := range c.Bufs {
				n += len(b)
			}
			old := make([]byte, n)
			_, _ = c.File.ReadAt(old, c.Off) // bytes past the end stay zero
			unsynced[c.Name] = append(unsynced[c.Name], written{c.Off, old})
		case "sync":
			lost := unsynced[c.Name]
			delete(unsynced, c.Name)
			if rng.IntN(15) > 0 {
				break
			}
			for _, w := range slices.Backward(lost) {
				_ = c.File.WriteVec([][]byte{w.old}, w.off) // in memory; does not fail
			}
		}
		return do()
	}
}

// earlyEnd imitates a recovery that takes the first bad frame for the end of the commit log: everything past a random
// page reads as zeros.
func earlyEnd(rng *rand.Rand) func(*victim.Call, func() error) error {
	var mu sync.Mutex
	from := map[string]int64{}
	return func(c *victim.Call, do func() error) error {
		err := do()
		if c.Op == "read" && isCommit(c.Name) {
			mu.Lock()
			if from[c.Name] == 0 {
				from[c.Name] = int64(1+rng.IntN(15)) * disk.PageSize
			}
			if at := from[c.Name] - c.Off; at < int64(c.N) {
				clear(c.P[max(0, at):c.N])
			}
			mu.Unlock()
		}
		return err
	}
}

// trial plays up to three process runs with the bug active. Each ends in Close or in a power cut at a random operation,
// and is followed by a ledger check.
func trial(seed uint64, l plantedBug) error {
	rng := newRand(seed, 5)
	mem, model := disk.NewMem(), newLedger()
	_ = mem.MkdirAll("/d") // in memory; cannot fail. TestDataDirIsSyncedAfterAFailedStart covers creation
	_ = mem.SyncDir("/")
	for run := range uint64(3) {
		var left atomic.Int64
		left.Store(int64(rng.IntN(500)))
		fs := disk.FS(mem)
		if l.around != nil && !l.start {
			fs = victim.Around(fs, l.around(newRand(seed, 10+run)))
		}
		fs = disk.Inject(fs, func(op disk.Op, _ string) error {
			switch op {
			case "read", "readdir", "size", "open", "free", "lock":
				if left.Load() >= 0 {
					return nil
				}
			}
			if left.Add(-1) < 0 {
				return errPowerCut
			}
			return nil
		})
		if run == 1 {
			fs = reorder.FS{FS: fs}
		}
		p := &player{l: model, rng: newRand(seed, 20+run), owner: l.owner}
		var err error
		mustFinish(l.name, func() { err = p.play(fs, 60, nil) })
		if err != nil {
			return fmt.Errorf("run %d: %w", run, err)
		}
		for _, err := range p.failures {
			if !errors.Is(err, errInjected) && !errors.Is(err, engine.ErrFailed) && !errors.Is(err, engine.ErrClosed) {
				return fmt.Errorf("run %d: %w", run, err)
			}
		}
		mem = mem.Crash(rng, []float64{0, 0.1, 0.5, 0.9, 1}[rng.IntN(5)])
		after := disk.FS(mem)
		if l.start {
			after = victim.Around(mem, l.around(newRand(seed, 30+run)))
		}
		if err := model.check(after, "/d"); err != nil {
			return fmt.Errorf("after run %d: %w", run, err)
		}
	}
	return nil
}

// TestNoPlantedBug checks that trial passes without a planted bug. It is the control for TestPlantedBugsAreCaught.
func TestNoPlantedBug(t *testing.T) {
	seed, repeat := seeded(t)
	n := *plantedFlag
	for i := range n {
		if err := trial(seed+uint64(i), plantedBug{name: "none"}); err != nil {
			t.Fatalf("%v%s", err, repeat(seed+uint64(i), "-proof.lies=1"))
		}
	}
	t.Logf("%d histories of up to three runs passed; first seed %d", n, seed)
}

// TestPlantedBugsAreCaught checks the checks: they must catch each planted bug within the budget of histories.
func TestPlantedBugsAreCaught(t *testing.T) {
	seed, repeat := seeded(t)
	for _, l := range plantedBugs {
		if l.owner != nil {
			l.owner = reusing(l.owner)
		}
		caught := false
		for i := range *plantedFlag {
			if err := trial(seed+uint64(i), l); err != nil {
				t.Logf("%-42s caught in history %d: %.110v", l.name, i+1, err)
				caught = true
				break
			}
		}
		if !caught {
			t.Errorf("%s: not caught in %d histories%s", l.name, *plantedFlag, repeat(seed, ""))
		}
	}
}

// reusing modifies a batch before Append sees it, like a caller that reuses its buffer too early.
func reusing(owner func(batch.Batch) engine.Owner) func(batch.Batch) engine.Owner {
	return func(b batch.Batch) engine.Owner {
		b[len(b)-1] ^= 1
		return owner(b)
	}
}
