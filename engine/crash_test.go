package engine

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/engine/internal/reorder"
	"github.com/streambus/streambus/engine/internal/volume"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	crashSeed   = flag.Uint64("crash.seed", 0, "seed of the first crash history; 0 uses the test tier's seed")
	crashStates = flag.Int("crash.states", testenv.Rounds(200, 20_000), "how many crash states to try")
)

var errPowerCut = errors.New("power cut")

// model is the expected state of one log: every appended batch, and how many records were reported flushed.
type model struct {
	values     []string // of every record, by offset; "" in a follower's offset gap
	bases      []int    // where its batches begin
	acked      int      // records that must be there
	common     int      // of a replicated log; nothing below it is truncated
	epoch      batch.Epoch
	start      int  // target of the last Trim that returned
	asked      int  // target of the last Trim that was called
	gone       bool // Drop returned
	going      bool // Drop was called
	restarting bool // Restart was called and did not return: it may be empty
}

// durability gives each log's durability by name. Data that is acknowledged before it is flushed may be lost in a power
// cut, but not in a process crash, and the remainder has no gap.
var durabilities = map[string]Durability{"t-2": PageCache, "t-3": Interval}

// compacted is the log that is compacted in the background, up to its high watermark. follower is the log that receives
// batches from an imaginary leader.
const (
	compacted = "t-1"
	follower  = "t-4"
)

// keyOf is the key of a record of the compacted log.
func keyOf(value string) string {
	key, _, _ := strings.Cut(value, "-")
	return key
}

// TestCrashAnywhere runs random histories on an in-memory disk, cuts the power at a random operation (and sometimes
// again during recovery), and compares the result with the model (E6): everything acknowledged is present, nothing is
// invented, and no dropped log returns.
func TestCrashAnywhere(t *testing.T) {
	seed := testenv.Seed(*crashSeed)
	seeds := []uint64{189695135606375310} // a padded segment is trimmed away, and the crash loses its successor's file
	for i := range uint64(*crashStates) {
		seeds = append(seeds, seed+i)
	}
	for _, seed := range seeds {
		if err := crashOnce(rand.New(rand.NewPCG(seed, 1))); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine -run TestCrashAnywhere -crash.seed=%d -crash.states=1", err, seed)
		}
	}
	t.Logf("%d crash states, first seed %d", *crashStates, seed)
}

// A checkpoint that overlaps a Drop omits the log while its directory exists. Verification cannot know then that the log
// may have offset gaps, and must leave it alone.
func TestVerifyDuringADrop(t *testing.T) {
	var doomed atomic.Bool
	mem, w := disk.NewMem(), newWatcher()
	e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "rename" && name == "/d/t-0" && doomed.Load() { // a checkpoint must not fail the disk before the drop
			return errPowerCut
		}
		return nil
	}), "/d"))
	b := makeBatch("after a gap", 1, 0)
	b.Stamp(2, 1)
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	if err := errors.Join(l.Receive(b, nil), w.Wait(3), e.checkpoints.await()); err != nil {
		t.Fatal(err)
	}
	doomed.Store(true)
	if err := e.Drop("t-0"); err == nil {
		t.Fatal("the directory was renamed")
	}
	after, name := crashed(mem, 1), "/d/"+logdir.CheckpointFile
	c, err := commit.ReadCheckpoint(after, name)
	if err != nil {
		t.Fatal(err)
	}
	c.Logs, c.LSN = nil, disk.PageSize // the log's frames may be above that checkpoint
	if err := commit.WriteCheckpoint(after, name, c); err != nil {
		t.Fatal(err)
	}
	if found := corruptions(t, after); len(found) > 0 {
		t.Errorf("%+v", found)
	}
	if names := mustOpen(t, smallOptions(after, "/d")).Names(); len(names) > 0 {
		t.Errorf("%v is back", names)
	}
}

// A trim can remove a segment from its log before it rolls. It then keeps the padding of its last direct write.
func TestVerifyAfterATrim(t *testing.T) {
	var held atomic.Bool
	mem, w := disk.NewMem(), newWatcher()
	e := mustOpen(t, crashOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if held.Load() && op == "create" && strings.HasPrefix(name, "/d/checkpoint") { // which would delete the segment
			return syscall.ENOSPC
		}
		return nil
	})))
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 10_000})
	large := func() batch.Batch { return keyed("k", strings.Repeat("x", 4000), 1) }
	appendAll(t, l, w, large())
	must(t, e.checkpoints.await())
	held.Store(true)
	appendAll(t, l, w, large())
	must(t, l.Trim(2))
	testenv.Eventually(t, "the segment has left the log", func() bool {
		e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
		first, _, err := l.segments.ends()
		return err == nil && first.seg.Base == 2
	})
	appendAll(t, l, w, large())
	after := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	held.Store(false)
	if found := corruptions(t, after); len(found) > 0 {
		t.Errorf("%+v", found)
	}
	if l := mustLog(t, mustOpen(t, crashOptions(after)), "t-0", LogOptions{}); l.StartOffset() != 2 || l.EndOffset() != 3 {
		t.Errorf("the log has offsets [%d, %d)", l.StartOffset(), l.EndOffset())
	}
}

// cutter fails every operation from the n-th on.
type cutter struct {
	left atomic.Int64
	off  atomic.Bool

	full  int64 // one in this many checkpoint attempts finds disk space; 0: all
	tried atomic.Int64
}

func (c *cutter) rule(op disk.Op, name string) error {
	if c.full > 0 && op == "create" && strings.HasSuffix(name, logdir.CheckpointFile+disk.TmpSuffix) && c.tried.Add(1)%c.full != 0 {
		return syscall.ENOSPC
	}
	switch op {
	case "read", "readdir", "size", "open", "free", "lock":
	default:
		if c.left.Add(-1) < 0 {
			c.off.Store(true)
		}
	}
	if c.off.Load() {
		return errPowerCut
	}
	return nil
}

func crashOptions(fs disk.FS) Options {
	return Options{FS: fs, Dir: "/d", CommitFileBytes: 64 << 10, CommitFiles: 3, GroupBytes: 16 << 10, ReserveBytes: -1,
		CacheBytes:     64 << 10,
		WriteOnceBytes: 2500, LargeCacheBytes: 256 << 10,
		CleanerBytes: 16 << 10, CleanBytesPerSecond: 1 << 40, TidyInterval: 1000 * time.Hour, retryBackoff: time.Millisecond}
}

// otherOptions returns crashOptions with another write path and other commit-log file settings, as an operator may
// change them between runs.
func otherOptions(rng *rand.Rand, fs disk.FS) Options {
	o := crashOptions(fs)
	o.CommitInitialBytes = o.CommitFileBytes
	o.CommitFileBytes <<= rng.IntN(2)
	o.CommitFiles = 2 + rng.IntN(3)
	o.IO = []string{"auto", "auto", "buffered"}[rng.IntN(3)]
	o.WriteOnceBytes = []int64{1, 2500, 2500, -1}[rng.IntN(4)]
	return o
}

func crashOnce(rng *rand.Rand) error {
	mem := disk.NewMem()
	logs := map[string]*model{}
	rounds := 1 + rng.IntN(3) // process runs on this disk
	for round := range rounds {
		cut := &cutter{full: rng.Int64N(4)}
		cut.left.Store(int64(rng.IntN(300)))
		fs := disk.Inject(mem, cut.rule)
		if round%2 == 1 {
			fs = reorder.FS{FS: fs}
		}
		if err := history(rng, fs, logs); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		keep := []float64{0, 0.1, 0.5, 0.9, 1}[rng.IntN(5)]
		mem = mem.Crash(rng, keep)
		for name, m := range logs {
			if durabilities[name] != Fsync && keep < 1 {
				m.acked = 0
			}
		}
		killed := keep == 1
		if rng.IntN(3) == 0 { // a second power cut, during recovery
			killed = false
			again := &cutter{}
			again.left.Store(int64(rng.IntN(40)))
			if e, err := Open(context.Background(), otherOptions(rng, disk.Inject(mem, again.rule))); err == nil {
				_ = e.Close()
			} else if !errors.Is(err, errPowerCut) {
				return fmt.Errorf("round %d: interrupted recovery: %w", round, err)
			}
			mem = mem.Crash(rng, rng.Float64())
			for name, m := range logs {
				if durabilities[name] != Fsync {
					m.acked = 0
				}
			}
		}
		var after disk.FS = mem
		if killed && len(logs) > 0 { // recovery then takes any damage for corruption
			after = booted{mem, "the same boot"}
			if err := recovery.MarkRunning(after, "/d"); err != nil {
				return err
			}
		}
		if len(logs) > 0 && rng.IntN(3) == 0 {
			// The repair of a lost checkpoint must keep every guarantee.
			if err := errors.Join(after.Remove("/d/checkpoint"), RebuildCheckpoint(after, "/d")); err != nil {
				return fmt.Errorf("round %d: repair: %w", round, err)
			}
		}
		var found findings // `streambus log verify` must accept every state that recovery accepts
		if err := inspect.Path(after, "/d", inspect.Options{Verify: true}, &found); len(found) > 0 || err != nil && len(logs) > 0 {
			return fmt.Errorf("round %d: offline verification: %+v, %v", round, found, err)
		}
		if err := verify(after, logs); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

// history appends, creates, drops and restarts at random until the power is cut.
func history(rng *rand.Rand, fs disk.FS, logs map[string]*model) error {
	for range 3 {
		var e *Engine
		if err := retry(func() (err error) { e, err = Open(context.Background(), otherOptions(rng, fs)); return err }); err != nil {
			return nil
		}
		err := runProcess(rng, e, logs)
		e.catalog.mu.Lock()
		closed := e.catalog.closed
		e.catalog.mu.Unlock()
		if e.Close() != nil || err != nil || closed {
			return err
		}
	}
	return nil
}

// runProcess simulates one process run. It returns an error for a violated guarantee, and nil for a power cut.
func runProcess(rng *rand.Rand, e *Engine, logs map[string]*model) error {
	open := map[string]*Log{}
	watch := map[string]*watcher{}
	if rng.IntN(2) == 0 {
		defer inBackground(e, rng.Uint64())()
	}
	var spans []Span // held by slow readers, whatever happens to their segments
	defer func() {
		for _, s := range spans {
			s.Release()
		}
	}()
	defer func() { // flushed, although the test did not wait for it
		for name, w := range watch {
			logs[name].acked = max(logs[name].acked, int(w.End()))
		}
	}()
	for range 10 + rng.IntN(60) {
		name := fmt.Sprintf("t-%d", rng.IntN(5))
		switch rng.IntN(21) {
		case 0:
			if m := logs[name]; m != nil && open[name] != nil {
				m.going = true
				if e.Drop(name) != nil { // it must succeed even during a shortage
					return nil
				}
				delete(open, name)
				delete(watch, name)
				logs[name] = &model{gone: true}
			}
		case 1:
			e.checkpoints.request()
		case 2:
			if m := logs[name]; m != nil && open[name] != nil && !trimOne(rng, open[name], m) {
				return nil
			}
		case 3, 4:
			if m := logs[name]; m != nil && open[name] != nil && !cutOne(rng, open[name], watch[name], m) {
				return nil
			}
		case 8:
			if m := logs[name]; m != nil && open[name] != nil {
				m.epoch++
				open[name].Fence(m.epoch)
				if _, err := open[name].Append(makeBatch("late", 1, 0), m.epoch-1, nil); !errors.Is(err,
					ErrFencedLeader) && !errors.Is(err, ErrClosed) && e.Err() == nil && !disk.IsFull(err) {
					return fmt.Errorf("a leader of epoch %d appends in epoch %d: %v", m.epoch-1, m.epoch, err)
				}
			}
		case 5:
			if found, _ := e.Verify(nil); len(found) > 0 {
				return fmt.Errorf("false corruption report: %v", found)
			}
		case 6:
			if l := open[name]; l != nil {
				start, end := l.StartOffset(), l.FlushedEnd()
				if s, err := l.Read(start+batch.Offset(rng.Int64N(int64(end-start)+1)), end, 1); err == nil {
					spans = append(spans, s)
				}
			}
		case 7:
			if n := len(spans); n > 0 {
				i := rng.IntN(n)
				spans[i].Release()
				spans = slices.Delete(spans, i, i+1)
			}
		default:
			l := open[name]
			if l == nil {
				if logs[name] == nil || logs[name].gone {
					logs[name] = &model{} // from the call on it may exist
				}
				w := newWatcher()
				var err error
				o := LogOptions{Observer: w, SegmentBytes: 6000, IndexIntervalBytes: 500, Durability: durabilities[name],
					FlushInterval: time.Millisecond,
					Compact:       name == compacted, MinDirtyRatio: 0.01, Replicated: name == compacted}
				if err = retry(func() error { l, err = e.OpenLog(name, o); return err }); err != nil {
					return nil
				}
				open[name], watch[name] = l, w
			}
			if !appendOne(rng, l, watch[name], logs[name]) {
				return nil
			}
		}
	}
	return nil
}

// inBackground runs background work on the logs until the returned function is called.
func inBackground(e *Engine, seed uint64) (stop func()) {
	over := make(chan struct{})
	var wg sync.WaitGroup
	var tidying sync.Mutex // an engine has only one such goroutine
	for i := range uint64(2) {
		rng := rand.New(rand.NewPCG(seed, i))
		wg.Go(func() {
			for {
				select {
				case <-over:
					return
				default:
				}
				logs := e.catalog.open()
				if len(logs) == 0 || e.Err() != nil {
					runtime.Gosched()
					continue
				}
				l := logs[rng.IntN(len(logs))]
				switch rng.IntN(6) {
				case 0:
					tidying.Lock()
					e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed()+time.Hour)
					tidying.Unlock()
				case 1:
					_ = e.checkpoints.await()
				case 2:
					_, _ = e.Verify(nil)
				case 3:
					l.tasks.request(taskMaintain)
				case 4:
					o := *l.opts()
					o.SegmentBytes, o.SegmentAge = 3000+rng.Int64N(6000), time.Duration(rng.IntN(2))*time.Minute
					if o.Durability != Fsync {
						o.Durability = Interval + PageCache - o.Durability
					}
					_ = l.SetOptions(o)
				case 5:
					if rng.IntN(30) == 0 {
						_ = e.Close()
						return
					}
				}
				for range rng.IntN(200) {
					runtime.Gosched()
				}
			}
		})
	}
	return func() { close(over); wg.Wait() }
}

// retry repeats an operation that failed because of a temporary shortage.
func retry(f func() error) (err error) {
	for range 20 {
		if err = f(); !disk.IsFull(err) && !disk.IsResourceExhausted(err) {
			break
		}
	}
	return err
}

func appendOne(rng *rand.Rand, l *Log, w *watcher, m *model) bool {
	n := 1 + rng.IntN(3)
	b := makeBatch(fmt.Sprintf("%d-%s", rng.IntN(1e6), strings.Repeat("z", rng.IntN(3000))), n, 0)
	if l.Name() == compacted {
		var keyed batch.Builder
		for range n {
			value := fmt.Sprintf("%d-%s", rng.IntN(8), strings.Repeat("z", rng.IntN(3000)))
			keyed.Add(time.UnixMilli(0), []byte(keyOf(value)), []byte(value))
		}
		b = keyed.Batch()
	}
	var at Appended
	if retry(func() (err error) { at, err = m.give(rng, l, b); return err }) != nil {
		return false
	}
	m.values = append(m.values[:at.Base], valuesOf(b)...)
	for len(m.bases) > 0 && m.bases[len(m.bases)-1] >= int(at.Base) {
		m.bases = m.bases[:len(m.bases)-1]
	}
	m.bases = append(m.bases, int(at.Base))
	if rng.IntN(3) == 0 {
		return true // several in flight
	}
	if w.Wait(at.Last+1) != nil {
		return false
	}
	m.acked = max(m.acked, int(at.Last)+1)
	if l.Name() == compacted && rng.IntN(2) == 0 {
		m.common = int(at.Last) + 1
		l.SetHighWatermark(at.Last + 1)
	}
	return true
}

// give appends a batch, or makes a follower receive it, sometimes after an offset gap.
func (m *model) give(rng *rand.Rand, l *Log, b batch.Batch) (at Appended, err error) {
	if l.Name() != follower {
		return l.Append(b, m.epoch, nil)
	}
	b.Stamp(l.EndOffset()+batch.Offset(max(rng.IntN(8)-4, 0)), 1)
	for len(m.values) < int(b.BaseOffset()) { // it may end there if it receives nothing more
		m.values = append(m.values, "")
	}
	return Appended{Base: b.BaseOffset(), Last: b.LastOffset()}, l.Receive(b, nil)
}

func trimOne(rng *rand.Rand, l *Log, m *model) bool {
	to := min(m.start+rng.IntN(12), int(l.FlushedEnd()))
	m.asked = max(m.asked, to)
	if retry(func() error { return l.Trim(batch.Offset(to)) }) != nil {
		return false
	}
	m.start = max(m.start, to)
	return true
}

// restartOne restarts a follower at a random offset.
func restartOne(rng *rand.Rand, l *Log, w *watcher, m *model) bool {
	at := rng.IntN(int(l.EndOffset()) + 10)
	if w.Wait(l.EndOffset()) != nil {
		return false
	}
	w.Reset(0)
	m.restarting = true
	if retry(func() error { return l.Restart(batch.Offset(at)) }) != nil || int(l.StartOffset()) != at ||
		int(l.EndOffset()) != at {
		return false
	}
	w.Flushed(batch.Offset(at))
	*m = model{values: make([]string, at), start: at, asked: at, acked: at, epoch: m.epoch}
	return true
}

// cutOne truncates before one of the newest batches, or restarts a follower.
func cutOne(rng *rand.Rand, l *Log, w *watcher, m *model) bool {
	if l.Name() == follower && rng.IntN(2) == 0 {
		return restartOne(rng, l, w, m)
	}
	if len(m.bases) == 0 {
		return true
	}
	to := m.bases[len(m.bases)-1-rng.IntN(min(len(m.bases), 6))]
	if to < max(m.asked, m.common) {
		return true
	}
	if w.Wait(l.EndOffset()) != nil {
		return false
	}
	m.acked = min(m.acked, to)
	w.Reset(0)
	if retry(func() error { return l.Truncate(batch.Offset(to)) }) != nil || int(l.EndOffset()) != to {
		return false
	}
	w.Reset(batch.Offset(to))
	m.values = m.values[:to]
	for m.bases[len(m.bases)-1] >= to {
		if m.bases = m.bases[:len(m.bases)-1]; len(m.bases) == 0 {
			break
		}
	}
	return true
}

func valuesOf(b batch.Batch) (out []string) {
	_ = b.Each(func(r batch.Record) bool { out = append(out, string(r.Value)); return true })
	return out
}

// verify recovers, compares with the model, and then adds the surviving unacknowledged records to the model.
func verify(fs disk.FS, logs map[string]*model) error {
	e, err := openAsPlanned(crashOptions(fs))
	if err != nil {
		return fmt.Errorf("recovery: %w", err)
	}
	defer func() { _ = e.Close() }()
	exists := map[string]bool{}
	for _, name := range e.Names() {
		exists[name] = true
	}
	for name, m := range logs {
		if m.gone && exists[name] || !m.gone && !m.going && !exists[name] && m.acked > 0 {
			return fmt.Errorf("log %s: exists %v, dropped %v, %d acknowledged", name, exists[name], m.gone, m.acked)
		}
		if m.going && !exists[name] {
			logs[name] = &model{gone: true}
			continue
		}
		if !exists[name] {
			*m = model{}
			continue
		}
		if err := compare(e, name, m); err != nil {
			return err
		}
	}
	return nil
}

func compare(e *Engine, name string, m *model) error {
	l, err := e.OpenLog(name, LogOptions{IndexIntervalBytes: 500, Durability: durabilities[name],
		Compact: name == compacted, MinDirtyRatio: 0.01})
	if err != nil {
		return err
	}
	start, end := int(l.StartOffset()), int(l.EndOffset())
	if m.restarting && start == end {
		*m = model{values: make([]string, start), start: start, asked: start, acked: start, epoch: m.epoch}
	}
	m.restarting = false
	if start < m.start || start > max(m.asked, m.start) {
		return fmt.Errorf("log %s begins at %d; trimmed to %d, asked for %d", name, start, m.start, m.asked)
	}
	if end < m.acked || end > max(len(m.values), start) {
		return fmt.Errorf("log %s ends at %d, of %d appended %d were acknowledged", name, end, len(m.values), m.acked)
	}
	got, err := readValues(l, batch.Offset(start), 4096)
	if err != nil {
		return fmt.Errorf("log %s: %w", name, err)
	}
	if name == compacted {
		err = m.checkCompacted(got, start, end)
	} else {
		err = m.checkExact(got, start, end)
	}
	if err != nil {
		return fmt.Errorf("log %s: %w", name, err)
	}
	for len(m.values) < end { // lost with the rest of a trimmed unlogged log; never read
		m.values = append(m.values, "")
	}
	m.values, m.acked, m.start, m.asked, m.going = m.values[:end], end, start, start, false
	for len(m.bases) > 0 && m.bases[len(m.bases)-1] >= end {
		m.bases = m.bases[:len(m.bases)-1]
	}
	return nil
}

// checkExact checks that got, read from a log [start, end), is what was appended.
func (m *model) checkExact(got []string, start, end int) error {
	var want []string
	for at := start; at < end; at++ {
		if m.values[at] != "" {
			want = append(want, fmt.Sprintf("%d=%s", at, m.values[at]))
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("it holds %d records in [%d, %d), but %d can be read", len(want), start, end, len(got))
	}
	for i, v := range got {
		if v != want[i] {
			return fmt.Errorf("got record %.60q, want %.60q", v, want[i])
		}
	}
	return nil
}

// checkCompacted checks that got is a subset of what was appended that includes the last record of each key.
func (m *model) checkCompacted(got []string, start, end int) error {
	there := map[int]bool{}
	for _, v := range got {
		var at int
		if _, err := fmt.Sscanf(v, "%d=", &at); err != nil || at < start || at >= end || v != fmt.Sprintf("%d=%s", at, m.values[at]) {
			return fmt.Errorf("in [%d, %d) %.60q is read, which was not appended there", start, end, v)
		}
		there[at] = true
	}
	last := map[string]int{}
	for at := start; at < end; at++ {
		last[keyOf(m.values[at])] = at
	}
	for key, at := range last {
		if !there[at] {
			return fmt.Errorf("in [%d, %d) the last record of key %s, at %d, is not there", start, end, key, at)
		}
	}
	return nil
}

var (
	shortageSeed   = flag.Uint64("shortage.seed", 0, "seed of the first history of TestShortageAnywhere; 0 uses the test tier's seed")
	shortageStates = flag.Int("shortage.states", testenv.Rounds(50, 400), "number of histories that TestShortageAnywhere runs")
)

// scarce fails a random fraction of the operations that need descriptors, memory or disk space.
type scarce struct {
	one int

	mu     sync.Mutex
	rng    *rand.Rand
	struck map[disk.Op]int
}

func (s *scarce) rule(op disk.Op, _ string) error {
	lacks := []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOSPC}
	switch op {
	case "create", "mkdir", "rename":
	case "open", "readdir", "free", "remove":
		lacks = lacks[:3]
	case "allocate":
		lacks = lacks[3:]
	case "syncdir":
		lacks = lacks[:2] // from opening the directory; a failure of the sync itself would be final
	default:
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rng.IntN(s.one) > 0 {
		return nil
	}
	s.struck[op]++
	return lacks[s.rng.IntN(len(lacks))]
}

// relieve makes shortages rarer, because a start needs all its operations to succeed.
func (s *scarce) relieve() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.one += s.one / 5
}

// TestShortageAnywhere runs the histories of TestCrashAnywhere in a process that randomly runs out of descriptors,
// memory and disk space. That must never fail the disk: rejected calls can be repeated, mandatory work is retried, and
// the state after a restart, with or without a power cut, matches the model.
func TestShortageAnywhere(t *testing.T) {
	testenv.SkipSlowRace(t)
	seed := testenv.Seed(*shortageSeed)
	n := *shortageStates
	struck := map[disk.Op]int{}
	for i := range uint64(n) {
		if err := shortageOnce(rand.New(rand.NewPCG(seed+i, 3)), struck); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine -run '^TestShortageAnywhere$' -shortage.seed=%d -shortage.states=1", err, seed+i)
		}
	}
	t.Logf("injected: %v, first seed %d", struck, seed)
	for _, op := range []disk.Op{"create", "open", "readdir", "syncdir", "rename", "remove", "allocate"} {
		if struck[op] == 0 && n >= 50 { // fewer histories are only for reproducing one
			t.Errorf("no %s has failed in %d histories", op, n)
		}
	}
}

func shortageOnce(rng *rand.Rand, struck map[disk.Op]int) error {
	mem, logs := disk.NewMem(), map[string]*model{}
	s := &scarce{one: 30 + rng.IntN(300), rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), struck: struck}
	fs := disk.Inject(mem, s.rule)
	for round := range 3 {
		var e *Engine
		var said strings.Builder
		o := crashOptions(fs)
		o.Logger = slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelError}))
		if err := retry(func() (err error) { s.relieve(); e, err = Open(context.Background(), o); return err }); err != nil {
			return fmt.Errorf("round %d: Open: %w", round, err)
		}
		err := runProcess(rng, e, logs)
		if failed := e.Err(); failed != nil {
			err = errors.Join(err, fmt.Errorf("a temporary shortage failed the engine: %w", failed))
		}
		if err = errors.Join(err, e.Close()); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		if said.Len() > 0 {
			return fmt.Errorf("round %d: %s", round, said.String())
		}
		after := mem
		if rng.IntN(2) == 0 {
			keep := []float64{0, 0.1, 0.5, 0.9, 1}[rng.IntN(5)]
			after = mem.Crash(rng, keep)
			for name, m := range logs {
				if durabilities[name] != Fsync && keep < 1 {
					m.acked = 0
				}
			}
		}
		if err := verify(after, logs); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		mem = after
		fs = disk.Inject(mem, s.rule)
	}
	return nil
}

// A shortage is logged once when it begins and once when it ends, however often it occurs, and Shortages lists it
// meanwhile.
func TestShortageIsLoggedOnce(t *testing.T) {
	for _, c := range []struct {
		errno, kind error
		begin, over string
	}{
		{syscall.ENOSPC, ErrFull, "disk is full", "disk space is available again"},
		{syscall.EMFILE, ErrResourceExhausted, "out of file descriptors", "file descriptors and memory are available again"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lacking atomic.Bool
			var said strings.Builder
			o := smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
				if lacking.Load() && (op == "mkdir" || op == "readdir") {
					return c.errno
				}
				return nil
			}), "/d")
			o.Logger = slog.New(slog.NewTextHandler(&said, nil))
			e := mustOpen(t, o)
			lacking.Store(true)
			for range 20 {
				if _, err := e.OpenLog("t-0", LogOptions{}); !errors.Is(err, c.kind) || !errors.Is(err, c.errno) {
					t.Fatalf("%v, want %v", err, c.kind)
				}
				time.Sleep(time.Second)
			}
			if l := e.Shortages(); len(l) != 1 || !errors.Is(l[0].Err, c.kind) || time.Since(l[0].Since) != 20*time.Second {
				t.Errorf("Shortages: %v", l)
			}
			lacking.Store(false)
			time.Sleep(volume.ShortageQuiet + 2*time.Second)
			if l := e.Shortages(); len(l) != 0 {
				t.Errorf("Shortages when it is over: %v", l)
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			if log := said.String(); strings.Count(log, "\n") != 2 ||
				!strings.Contains(log, "level=WARN msg=\""+c.begin) || !strings.Contains(log, c.over) {
				t.Errorf("log:\n%s", log)
			}
		})
	}
}
