package proof

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
)

var faultsFlag = flag.Int("proof.faults", 1, "number of histories that TestEveryOperationFails runs")

// faultOps lists the operations of disk.Inject, including the directory sync.
var faultOps = []disk.Op{
	"create", "open", "rename", "remove", "mkdir", "readdir", "syncdir", "free", "lock", "read", "write", "sync",
	"allocate", "truncate", "size",
}

// errShort simulates a partial read or write.
var errShort = fmt.Errorf("partial transfer: %w", io.ErrShortWrite)

var faultErrors = []error{
	syscall.EIO, syscall.ENOSPC, syscall.EROFS, syscall.EMFILE, syscall.ENOMEM, syscall.EAGAIN, syscall.EINTR, errShort,
}

// fault is one test case: the n-th operation fails, once or from then on.
type fault struct {
	op        disk.Op
	n         int64
	err       error
	permanent bool
	seed      uint64 // selects the history
}

func (f fault) String() string {
	how := "once"
	if f.permanent {
		how = "permanently"
	}
	return fmt.Sprintf("%s number %d fails %s with %v (history %d)", f.op, f.n, how, f.err, f.seed)
}

// faulty is a disk that injects one fault.
type faulty struct {
	fault
	count  atomic.Int64
	healed atomic.Bool
	files  atomic.Int64 // number of open files

	engine atomic.Pointer[engine.Engine]

	mu            sync.Mutex
	hit           string // kind of the first file that the fault hit
	unsurvivable  bool   // the fault hit an operation that may fail the engine
	segmentFailed bool   // a segment write failed; flushes after the engine sees that must not be acknowledged (L5)
	fatal         bool   // no further acknowledgement is allowed (L5)
	violation     error
}

func (f *faulty) around(c *victim.Call, do func() error) error {
	if c.Op == "close" {
		f.files.Add(-1)
		return do()
	}
	err := f.inject(c, do)
	if c.Op == "sync" && kind(c.Name) == "*.commit" {
		f.groupFlushed()
	}
	if err == nil && (c.Op == "create" || c.Op == "open") {
		f.files.Add(1)
	}
	return err
}

func (f *faulty) inject(c *victim.Call, do func() error) error {
	if f.healed.Load() || c.Op != f.op {
		return do()
	}
	if n := f.count.Add(1); n < f.n || n > f.n && !f.permanent {
		return do()
	}
	f.mu.Lock()
	k := kind(c.Name)
	if isFill(c) { // no acknowledgement depends on it
		k = "zeros"
	}
	if f.hit == "" {
		f.hit = k
	}
	f.unsurvivable = f.unsurvivable || !f.survivable(k)
	f.segmentFailed = f.segmentFailed || c.Op == "write" && k == "*.log" && !f.shortage()
	f.fatal = f.fatal || k == "*.commit" && (c.Op == "write" || c.Op == "sync")
	f.mu.Unlock()
	if f.err == errShort {
		f.transferHalf(c)
	}
	if c.Op == "sync" {
		disk.FailWriteBack(c.File)
	}
	if c.Op == "syncdir" && c.Name == "/" && f.err == syscall.EROFS {
		_ = do() // a writable directory in a read-only one is a mount point, whose name is durable
	}
	// wrapped as the OS would
	return fmt.Errorf("%w: %w", errInjected, &fs.PathError{Op: string(c.Op), Path: c.Name, Err: f.err})
}

// groupFlushed records whether the flushed group may still be acknowledged. Segments are written by another goroutine
// than the committer, which may be about to acknowledge when a write fails.
func (f *faulty) groupFlushed() {
	e := f.engine.Load()
	known := e != nil && e.Err() != nil
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fatal = f.fatal || f.segmentFailed && known
}

// transferHalf performs the first half of a write or read.
func (f *faulty) transferHalf(c *victim.Call) {
	switch c.Op {
	case "write":
		all := slices.Concat(c.Bufs...)
		_ = c.File.WriteVec([][]byte{all[:len(all)/2]}, c.Off) // in memory; cannot fail
	case "read":
		c.N, _ = c.File.ReadAt(c.P[:len(c.P)/2], c.Off)
	}
}

// flushed is called on each acknowledgement.
func (f *faulty) flushed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fatal && f.violation == nil {
		f.violation = errors.New("acknowledged after a failed write or sync (L5)")
	}
}

// shortage reports whether the errno means temporary resource exhaustion.
func (f fault) shortage() bool {
	return f.err == syscall.ENOSPC || f.err == syscall.EMFILE || f.err == syscall.ENOMEM
}

// survivable reports whether the engine must survive this fault on this kind of file, by rejecting or retrying the
// operation. That holds for resource exhaustion, except in a commit-log write, on which acknowledgements depend, and in
// any sync that has started.
func (f fault) survivable(kind string) bool {
	switch {
	case !f.shortage(), f.op == "sync":
		return false
	case f.op == "syncdir":
		return f.err == syscall.EMFILE
	}
	return f.op != "write" || kind != "*.commit"
}

const faultBatches = 40

// TestEveryOperationFails replays one history many times and fails a different operation each time: every kind of
// operation, every errno, once and permanently, at every position. It then clears the fault and checks the ledger, with
// and without a power cut.
func TestEveryOperationFails(t *testing.T) {
	testenv.Slow(t)
	seed, repeat := seeded(t)
	for h := range *faultsFlag {
		seed := seed + uint64(h)
		cases := faultCases(seed)
		if *faultsFlag == 1 {
			cases = chooseFaults(cases, newRand(seed, 9))
		}
		cases = append(cases, fault{"syncdir", 1, syscall.EROFS, false, seed}) // of the data directory's parent
		table := runFaults(t, cases, repeat(seed, ""))
		t.Logf("%d runs, each restarted after two power cuts and without one; seed %d\n%s", len(cases), seed, table)
	}
}

// faultCases counts the operations of a fault-free history and returns the cases for each. Goroutine scheduling changes
// the count slightly between runs, so the cases go a little beyond it.
func faultCases(seed uint64) (cases []fault) {
	counts := map[disk.Op]int64{}
	var mu sync.Mutex
	fs := victim.Around(disk.NewMem(), func(c *victim.Call, do func() error) error {
		mu.Lock()
		counts[c.Op]++
		mu.Unlock()
		return do()
	})
	for run := range uint64(2) {
		p := &player{l: newLedger(), rng: newRand(seed, run)}
		p.l.run = uint32(run)
		_ = p.play(fs, faultBatches, nil)
	}
	for _, op := range faultOps {
		for n := int64(1); n <= counts[op]+2; n++ {
			for _, err := range faultErrors {
				if err == errShort && op != "read" && op != "write" {
					continue
				}
				cases = append(cases, fault{op, n, err, false, seed}, fault{op, n, err, true, seed})
			}
		}
	}
	return cases
}

// chooseFaults keeps every EIO and ENOSPC case and a sample of the others. Outside the nightly tier it keeps 300 in
// total.
func chooseFaults(cases []fault, rng *rand.Rand) (out []fault) {
	for _, c := range cases {
		if c.err == syscall.EIO || c.err == syscall.ENOSPC || rng.IntN(8) == 0 {
			out = append(out, c)
		}
	}
	rng.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	if !testenv.Nightly() {
		out = out[:min(300, len(out))]
	}
	return out
}

func runFaults(t *testing.T, cases []fault, repeat string) string {
	var mu sync.Mutex
	results := map[string]map[string]int{}
	var next atomic.Int64
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= int64(len(cases)) || t.Failed() {
					return
				}
				row, outcome, err := runFault(cases[i])
				if err != nil {
					t.Errorf("%v: %v%s", cases[i], err, repeat)
				}
				mu.Lock()
				if results[row] == nil {
					results[row] = map[string]int{}
				}
				results[row][outcome]++
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	var b strings.Builder
	for _, row := range slices.Sorted(maps.Keys(results)) {
		fmt.Fprintf(&b, "  %-34s", row)
		for _, outcome := range slices.Sorted(maps.Keys(results[row])) {
			fmt.Fprintf(&b, "  %s %d", outcome, results[row][outcome])
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// runFault plays two process runs with the fault active and checks the result. row names the failed operation, and
// outcome the engine's reaction.
func runFault(c fault) (row, outcome string, err error) {
	mem := disk.NewMem()
	f := &faulty{fault: c}
	fs := victim.Around(mem, f.around)
	l := newLedger()
	mustFinish(c.String(), func() {
		for run := range uint64(2) {
			p := &player{l: l, rng: newRand(c.seed, run), heal: func() {}, opened: f.engine.Store}
			if c.shortage() {
				p.heal = func() { f.healed.Store(true) }
			}
			err = p.play(fs, faultBatches, f.flushed)
			outcome = worse(outcome, p.outcome())
			if err = errors.Join(err, f.verify(p)); err != nil {
				return
			}
		}
		f.healed.Store(true)
		err = checkRestarts(l, mem, c.seed+uint64(c.n))
	})
	row = fmt.Sprintf("%s %s, error", c.op, f.hit)
	if c.shortage() {
		row = fmt.Sprintf("%s %s, shortage", c.op, f.hit)
	}
	if f.hit == "" {
		row = "not reached"
	}
	return row, outcome, err
}

func (p *player) outcome() string {
	switch {
	case p.e == nil:
		return "c: start refused"
	case p.e.Err() != nil:
		return "b: engine failed"
	case len(p.failures) > 0:
		return "a: refused"
	case p.refused > 0:
		return "a: refused"
	}
	return "0: no effect"
}

func worse(a, b string) string { return max(a, b) }

// verify returns the first violation in one process run.
func (f *faulty) verify(p *player) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.violation != nil {
		return f.violation
	}
	f.fatal, f.segmentFailed = false, false // the next run is a new process
	f.engine.Store(nil)
	if n := f.files.Load(); n != 0 {
		return fmt.Errorf("%d files were left open; engine errors: %w", n, errors.Join(p.failures...))
	}
	for _, err := range p.failures {
		if !errors.Is(err, errInjected) && !errors.Is(err, engine.ErrFailed) && !errors.Is(err, engine.ErrClosed) {
			return fmt.Errorf("unexpected error: %w", err)
		}
		if f.op != "read" && strings.HasPrefix(err.Error(), "Read ") {
			return fmt.Errorf("reads stopped working: %w", err)
		}
	}
	if f.hit != "" && !f.unsurvivable && p.e != nil && p.e.Err() != nil {
		return fmt.Errorf("%s %s: temporary resource exhaustion failed the engine: %w", f.op, f.hit, p.e.Err())
	}
	return nil
}

// checkRestarts checks the ledger after two different power cuts, after a plain restart, and after a remount that
// follows it.
func checkRestarts(l *ledger, mem *disk.Mem, seed uint64) error {
	for i, keep := range []float64{0, 0.6} {
		copied := l.clone()
		if err := copied.check(mem.Crash(newRand(seed, uint64(i)), keep), "/d"); err != nil {
			return fmt.Errorf("after a power cut that kept %.0f %%: %w", 100*keep, err)
		}
	}
	if err := l.check(mem, "/d"); err != nil {
		return fmt.Errorf("after a restart: %w", err)
	}
	if err := l.check(mem.Crash(newRand(seed, 2), 1), "/d"); err != nil {
		return fmt.Errorf("after a restart and a remount: %w", err)
	}
	return nil
}

func (l *ledger) clone() *ledger {
	out := &ledger{logs: map[string]*logModel{}, run: l.run}
	for name, a := range l.logs {
		b := *a
		b.acked = maps.Clone(a.acked)
		out.logs[name] = &b
	}
	return out
}
