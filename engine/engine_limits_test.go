package engine

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// At the limit no log opens and no segment rolls, except for reserved logs, until another log is dropped.
func TestSegmentLimit(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	defer func() { must(t, e.Close()) }()
	e.SetSegmentLimit(func() int { return 2 })
	w := newWatcher()
	l := mustLog(t, e, "a-0", LogOptions{SegmentBytes: 1, Observer: w})
	mustLog(t, e, "b-0", LogOptions{})
	if _, err := e.OpenLog("c-0", LogOptions{}); !errors.Is(err, ErrResourceExhausted) || len(e.Names()) != 2 {
		t.Errorf("a third log: %v; logs %v", err, e.Names())
	}
	appendAll(t, l, w, makeBatch("x", 1, 1))
	if _, err := l.Append(makeBatch("y", 1, 1), 0, nil); !errors.Is(err, ErrResourceExhausted) {
		t.Errorf("a roll: %v", err)
	}
	mustLog(t, e, "reserved-0", LogOptions{Reserve: true})
	must(t, errors.Join(e.Drop("b-0"), e.Drop("reserved-0")))
	appendAll(t, l, w, makeBatch("y", 1, 1))
	if n := e.OpenSegments(); n != 2 {
		t.Errorf("%d open segments, want 2", n)
	}
}

// Beyond the limit for new logs, an existing log still rolls and opens.
func TestNewLogLimit(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	e := mustOpen(t, o)
	mustLog(t, e, "a-0", LogOptions{})
	must(t, e.Close())
	e = mustOpen(t, o)
	defer func() { must(t, e.Close()) }()
	e.SetNewLogLimit(func() int { return 0 })
	w := newWatcher()
	l := mustLog(t, e, "a-0", LogOptions{SegmentBytes: 1, Observer: w})
	appendAll(t, l, w, makeBatch("x", 1, 1))
	appendAll(t, l, w, makeBatch("y", 1, 1))
	if _, err := e.OpenLog("b-0", LogOptions{}); !errors.Is(err, ErrResourceExhausted) || e.OpenSegments() != 2 {
		t.Errorf("a new log: %v; %d open segments", err, e.OpenSegments())
	}
}

// A log with tiny or short-lived segments stops at nine tenths of the limit, keeps its records, and rolls as its options
// say once there are descriptors again.
func TestOneLogCannotTakeAllDescriptors(t *testing.T) {
	for name, lo := range map[string]LogOptions{"bytes": {SegmentBytes: 1}, "age": {SegmentAge: time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			o := smallOptions(disk.NewMem(), "/d")
			o.TidyInterval = time.Second
			e := mustOpen(t, o)
			defer func() { must(t, e.Close()) }()
			limit := func(n int) {
				e.SetNewLogLimit(func() int { return n })
				e.SetSegmentLimit(func() int { return n })
			}
			write := func(name string, lo LogOptions) (*Log, func(n int)) {
				w := newWatcher()
				lo.Observer = w
				l := mustLog(t, e, name, lo)
				return l, func(n int) {
					for range n {
						appendAll(t, l, w, makeBatch("x", 1, time.Now().UnixMilli()))
						time.Sleep(3 * time.Second)
					}
				}
			}
			limit(40)
			hasty, hurry := write("hasty-0", lo)
			hurry(100)
			if hasty.Segments() != 36 || hasty.EndOffset() != 100 {
				t.Errorf("%s: %d segments with %d records", name, hasty.Segments(), hasty.EndOffset())
			}
			shop, sell := write("shop-0", LogOptions{SegmentBytes: 1})
			sell(3)
			if shop.Segments() != 3 {
				t.Errorf("%s: another log has %d segments", name, shop.Segments())
			}
			limit(1000)
			hurry(10)
			if hasty.Segments() < 46 {
				t.Errorf("%s: %d segments with enough descriptors", name, hasty.Segments())
			}
		})
	}
}

const testReserve = 4 << 20

// onSmallDisk runs f in virtual time, on an engine whose disk has a reserve and the given bytes more.
func onSmallDisk(t *testing.T, more int64, change func(*Options), f func(e *Engine, free func() int64)) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		mem.Capacity = testReserve + more
		o := Options{FS: mem, Dir: "/d", CommitFileBytes: 256 << 10, CommitFiles: 2, ReserveBytes: testReserve, CacheBytes: -1,
			LargeCacheBytes: -1, ScrubInterval: -1}
		if change != nil {
			change(&o)
		}
		e := mustOpen(t, o)
		f(e, func() int64 { synctest.Wait(); return e.Stats().FreeBytes })
		must(t, e.Close())
	})
}

// fillLog appends records, with keys that repeat after the given number, until the disk refuses one.
func fillLog(t *testing.T, l *Log, keys int) {
	t.Helper()
	for i := 0; ; i++ {
		_, err := l.Append(keyed(fmt.Sprint(i%keys), strings.Repeat("x", 30_000), time.Now().UnixMilli()), 0, nil)
		synctest.Wait()
		if errors.Is(err, ErrFull) {
			return
		}
		must(t, err)
	}
}

// Each kind of log stops at its part of the reserve, and retention then still frees the active segment.
func TestFullDiskCanBeEmptied(t *testing.T) {
	onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
		records := mustLog(t, e, "records-0", LogOptions{RetentionTime: time.Hour})
		for _, x := range []struct {
			log   *Log
			floor int64
		}{
			{records, testReserve},
			{mustLog(t, e, "offsets-0", LogOptions{Reserve: true, Preallocate: true}), testReserve / 2},
			{mustLog(t, e, "metadata-0", LogOptions{Reserve: true, Metadata: true}), testReserve / 16},
		} {
			fillLog(t, x.log, 1)
			if free() < x.floor-disk.PageSize || free() > x.floor+minStep {
				t.Errorf("%s stops with %d bytes free, want %d", x.log.Name(), free(), x.floor)
			}
		}
		time.Sleep(2 * time.Hour)
		if records.SizeBytes() != 0 || free() < 7<<20 {
			t.Errorf("after retention, the log has %d bytes, and %d are free", records.SizeBytes(), free())
		}
	})
}

// Another program takes every free byte, again and again. Retention frees each log all the same.
func TestRetentionOnADiskThatAnotherProgramHasFilled(t *testing.T) {
	testenv.SkipSlowRace(t)
	onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
		var logs []*Log
		for i := range 3 {
			w := newWatcher()
			l := mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: w, RetentionTime: time.Duration(2*i+1) * time.Hour})
			appendAll(t, l, w, keyed("k", strings.Repeat("x", 30_000), time.Now().UnixMilli()))
			logs = append(logs, l)
		}
		other, err := e.o.FS.Create("/other")
		must(t, err)
		var taken int64
		for _, l := range logs {
			taken += free()
			must(t, other.Allocate(taken))
			time.Sleep(2 * time.Hour)
			if l.SizeBytes() != 0 || free() < 30_000 {
				t.Fatalf("after retention, %s has %d bytes, and %d are free", l.Name(), l.SizeBytes(), free())
			}
		}
		must(t, other.Close())
	})
}

// Compaction needs space only for what it keeps. If even that is lacking, it leaves nothing behind.
func TestCompactionOnAFullDisk(t *testing.T) {
	testenv.Slow(t)
	for keys, shrinks := range map[int]bool{3: true, 1 << 30: false} {
		onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
			const segmentBytes = testReserve + 1<<20
			l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: segmentBytes})
			fillLog(t, l, keys)
			size := l.SizeBytes()
			must(t, l.SetOptions(LogOptions{Compact: true, SegmentBytes: segmentBytes}))
			time.Sleep(2*time.Minute + 15*time.Second) // between two attempts
			if shrunk := l.SizeBytes() < size/2; shrunk != shrinks || free() < testReserve*9/10 || e.Err() != nil {
				t.Errorf("with %d keys, %d of %d bytes remain, and %d are free: %v", keys, l.SizeBytes(), size, free(), e.Err())
			}
		})
	}
}

func TestCommitLogLeavesTheReserve(t *testing.T) {
	const file = 1 << 20
	onSmallDisk(t, 2*file+file*3/4, func(o *Options) { o.CommitFileBytes, o.CommitFiles = file, 4 }, func(e *Engine, free func() int64) {
		l := mustLog(t, e, "t-0", LogOptions{})
		for range 3 * file / disk.PageSize { // a frame takes at least a page
			_, err := l.Append(keyed("k", "v", 1), 0, nil)
			must(t, err)
			if free() < testReserve {
				t.Fatalf("%d bytes are free", free())
			}
		}
	})
}

// A seal waits while it would take the space of the metadata, and follows once there is more.
func TestSealWaitsForSpace(t *testing.T) {
	onSmallDisk(t, 8<<20, nil, func(e *Engine, free func() int64) {
		l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 100_000})
		maintenance, _ := l.locks.lockMaintenance()
		for range 4 {
			_, err := l.Append(keyed("k", strings.Repeat("x", 30_000), time.Now().UnixMilli()), 0, nil)
			must(t, err)
		}
		const ballast = "/d/ballast"
		must(t, disk.ReplaceFile(e.o.FS, ballast, make([]byte, free()-testReserve/4)))
		maintenance.unlock()
		sealed := func() bool {
			time.Sleep(10 * time.Minute)
			has, err := l.dir.HasSeal(0)
			must(t, err)
			return has
		}
		if sealed() {
			t.Errorf("sealed with %d bytes free", free())
		}
		must(t, e.o.FS.Remove(ballast))
		if !sealed() {
			t.Errorf("not sealed with %d bytes free", free())
		}
	})
}

// reserveOnly is a disk that has nothing left but the reserve, once full is set.
type reserveOnly struct {
	disk.FS
	full atomic.Bool
}

func (d *reserveOnly) Free(name string) (int64, error) {
	if d.full.Load() {
		return 1 << 20, nil
	}
	return d.FS.Free(name)
}

// TestFullDiskIsReclaimedAtOnce checks that deleted records free their space while the clock stands still.
func TestFullDiskIsReclaimedAtOnce(t *testing.T) {
	for name, steps := range map[string][]string{
		"trim on a full disk":             {"fill", "trim"},
		"trim just before the disk fills": {"trim", "fill"},
		"trim of the active segment":      {"fill", "trim all"},
		"follower behind the leader":      {"fill", "restart"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := &reserveOnly{FS: disk.NewMem()}
				o := smallOptions(fs, "/d")
				o.ReserveBytes = 1 << 20
				e := mustOpen(t, o)
				l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 4096, Observer: newWatcher()})
				for range 3 { // a segment each
					must(t, appended(3000)(e, l))
				}
				for _, step := range steps {
					switch step {
					case "fill":
						fs.full.Store(true)
						if err := appended(3000)(e, l); !errors.Is(err, ErrFull) {
							t.Fatalf("append to a full disk: %v", err)
						}
					case "trim":
						must(t, l.Trim(2))
					case "trim all":
						must(t, l.Trim(3))
					case "restart":
						must(t, l.Restart(100))
					}
					synctest.Wait()
				}
				files, err := fs.ReadDir("/d/t-0")
				must(t, err)
				var segments []string
				for _, f := range files {
					if strings.Contains(f.Name, ".log") {
						segments = append(segments, f.Name)
					}
				}
				if len(segments) != 1 || segments[0] < "00000000000000000002.log" || !strings.HasSuffix(segments[0], ".log") {
					t.Errorf("segments %v remain of a log that starts at %d", segments, l.StartOffset())
				}
			})
		})
	}
}

var fullSeed = flag.Uint64("full.seed", 0, "seed of TestFullNowAndThen; 0 uses the test tier's seed")

// TestFullNowAndThen repeatedly fills the disk completely and frees it, at random times from the start on, while logs
// are created and their durability changes. Each operation must succeed or be rejected whole, the engine must survive,
// all acknowledged data must be readable, and appends must resume each time (E5). Finally the engine is closed, or
// killed on a full disk.
func TestFullNowAndThen(t *testing.T) {
	seed := testenv.Seed(*fullSeed)
	rounds := testenv.Rounds(15, 60)
	refused := 0
	for i := range uint64(rounds) {
		synctest.Test(t, func(t *testing.T) { // a checkpoint that found no space is retried a second later
			n, err := fullOnce(rand.New(rand.NewPCG(seed+i, 2)))
			if err != nil {
				t.Fatalf("%v\nrepeat: go test ./engine -run '^TestFullNowAndThen$' -full.seed=%d", err, seed+i)
			}
			refused += n
		})
	}
	if refused < rounds {
		t.Errorf("only %d appends were refused in %d rounds", refused, rounds)
	}
}

func fullOnce(rng *rand.Rand) (refused int, err error) {
	mem := disk.NewMem()
	var p disk.Failpoints
	o := crashOptions(mem)
	o.Failpoints = &p
	e, err := Open(context.Background(), o)
	if err != nil {
		return 0, err
	}
	defer func() { _ = e.Close() }()
	type log struct {
		*Log
		w      *watcher
		values []string
		change chan error // of a SetOptions in progress; appends wait for it, and it may wait for space
	}
	var logs []*log
	options := func(w *watcher) LogOptions {
		return LogOptions{Observer: w, SegmentBytes: 1 << 20,
			Durability: []Durability{Fsync, Fsync, PageCache, Interval}[rng.IntN(4)], FlushInterval: time.Second}
	}
	change := func(l *log) {
		o := options(nil)
		l.change = make(chan error, 1)
		go func() { l.change <- l.SetOptions(o) }()
	}
	changed := func(l *log) error {
		if l.change == nil {
			return nil
		}
		err := <-l.change
		l.change = nil
		if err != nil && !errors.Is(err, ErrFull) {
			return fmt.Errorf("SetOptions: %w", err)
		}
		return nil
	}
	fill := func(full bool) { p.Set(disk.Fault{Full: full}) }
	fill(rng.IntN(2) == 0)
	// add appends a batch, and tolerates ErrFull.
	add := func(l *log, bytes int) error {
		value := fmt.Sprintf("%d-%s", len(l.values), strings.Repeat("x", bytes))
		var b batch.Builder
		b.Add(time.UnixMilli(1), nil, []byte(value))
		at, err := l.Append(b.Batch(), 0, nil)
		if err == nil {
			l.values = append(l.values, fmt.Sprintf("%d=%s", at.Base, value))
		}
		return err
	}
	for range 3 {
		for range 1 + rng.IntN(80) {
			switch n := rng.IntN(12); {
			case n == 0 || len(logs) == 0:
				w := newWatcher()
				l, err := e.OpenLog(fmt.Sprintf("t-%d", len(logs)), options(w))
				switch {
				case err == nil:
					logs = append(logs, &log{Log: l, w: w})
				case errors.Is(err, ErrFull):
					refused++
				default:
					return refused, fmt.Errorf("OpenLog: %w", err)
				}
			case n == 1:
				fill(rng.IntN(2) == 0)
			case n == 2:
				if err := e.checkpoints.await(); err != nil && !errors.Is(err, ErrFull) {
					return refused, fmt.Errorf("checkpoint: %w", err)
				}
			default:
				l := logs[rng.IntN(len(logs))]
				if l.change != nil && len(l.change) == 0 {
					continue
				}
				if err := changed(l); err != nil {
					return refused, err
				}
				if n == 3 {
					change(l)
					continue
				}
				err := add(l, rng.IntN(12_000))
				if errors.Is(err, ErrFull) {
					refused++
				} else if err != nil {
					return refused, fmt.Errorf("Append: %w", err)
				}
			}
		}
		fill(false)
		for _, l := range logs {
			if err := changed(l); err != nil {
				return refused, err
			}
			if err := add(l, 20_000); err != nil {
				return refused, fmt.Errorf("Append after freeing space: %w", err)
			}
			// while it is full, the commit log may have to wait for a checkpoint
			if err := l.w.Wait(batch.Offset(len(l.values))); err != nil {
				return refused, fmt.Errorf("flush: %w", err)
			}
			got, err := readValues(l.Log, 0, 1<<20)
			if err != nil || !slices.Equal(got, l.values) {
				return refused, fmt.Errorf("%s: %d records are read, %d were acknowledged: %w", l.name, len(got), len(l.values), err)
			}
		}
		if err := e.Err(); err != nil {
			return refused, err
		}
	}
	if rng.IntN(2) == 0 {
		if err := e.Close(); err != nil {
			return refused, fmt.Errorf("Close: %w", err)
		}
	} else {
		if err := e.checkpoints.await(); err != nil { // the commit log need not wait for one on the full disk
			return refused, err
		}
		fill(true)
		for _, l := range logs[:min(len(logs), 3)] {
			change(l)
			if err := changed(l); err != nil {
				return refused, err
			}
			if err := add(l, 100); err != nil && !errors.Is(err, ErrFull) {
				return refused, fmt.Errorf("Append: %w", err)
			}
			if err := l.w.Wait(batch.Offset(len(l.values))); err != nil {
				return refused, fmt.Errorf("flush: %w", err)
			}
		}
		o.FS, o.Failpoints = mem.Crash(rng, 1), nil
	}
	e2, err := Open(context.Background(), o)
	if err != nil {
		return refused, err
	}
	defer func() { _ = e2.Close() }()
	for _, l := range logs {
		again, err := e2.OpenLog(l.name, LogOptions{})
		if err != nil {
			return refused, err
		}
		if got, err := readValues(again, 0, 1<<20); err != nil || !slices.Equal(got, l.values) {
			return refused, fmt.Errorf("%s after a restart: %d records are read, %d were acknowledged: %w", l.name,
				len(got), len(l.values), err)
		}
	}
	return refused, nil
}
