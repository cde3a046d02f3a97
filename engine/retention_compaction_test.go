package engine

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

func keyed(key, value string, ms int64) batch.Batch {
	var b batch.Builder
	var v []byte
	if value != "" {
		v = []byte(value)
	}
	b.Add(time.UnixMilli(ms), []byte(key), v)
	return b.Batch()
}

// latest reads a log into a map of the last value of each key, and counts the records.
func latest(t *testing.T, l *Log) (values map[string]string, records int) {
	t.Helper()
	values, err := latestOf(l, &records)
	if err != nil {
		t.Fatal(err)
	}
	return values, records
}

func latestOf(l *Log, records *int) (map[string]string, error) {
	values := map[string]string{}
	end := l.FlushedEnd()
	for at := l.StartOffset(); at < end; {
		s, err := l.Read(at, end, 5000)
		if err != nil {
			return nil, err
		}
		b, err := s.AppendTo(nil)
		next := s.Next()
		s.Release()
		if err != nil {
			return nil, err
		}
		if len(b) == 0 && !l.opts().Compact || next <= at { // a compacted log may have been truncated in a gap
			return nil, fmt.Errorf("read at %d gives %d bytes up to %d", at, len(b), next)
		}
		for len(b) > 0 {
			one, err := batch.First(b)
			if err == nil {
				err = one.Check()
			}
			if err != nil {
				return nil, err
			}
			_ = one.Each(func(r batch.Record) bool {
				*records++
				if r.Value == nil {
					delete(values, string(r.Key))
				} else {
					values[string(r.Key)] = string(r.Value)
				}
				return true
			})
			b = b[len(one):]
		}
		at = next
	}
	return values, nil
}

// compactNow compacts everything that is eligible.
func compactNow(t *testing.T, e *Engine, l *Log) {
	t.Helper()
	awaitSealed(t, l)
	c, ok := l.locks.lockMaintenance()
	if !ok {
		t.Fatal("the log is gone")
	}
	defer c.unlock()
	if err := c.compact(&compaction{mapBytes: c.l.e.o.CleanerBytes}); err != nil {
		t.Fatal(err)
	}
	c.seal()
}

// appendWithoutEpoch appends a batch that begins no leader epoch, so that compaction can empty the first segment.
func appendWithoutEpoch(t *testing.T, l *Log, w *watcher, b batch.Batch) {
	t.Helper()
	b.Stamp(l.EndOffset(), batch.NoEpoch)
	must(t, l.Receive(b, nil))
	must(t, w.Wait(l.EndOffset()))
}

// compactOnce compacts a log, if it is due, and seals nothing.
func compactOnce(l *Log) error {
	c, _ := l.locks.lockMaintenance()
	defer c.unlock()
	return c.compact(&compaction{mapBytes: c.l.e.o.CleanerBytes})
}

func TestCompaction(t *testing.T) {
	var clock atomic.Int64 // ms; records are too new to compact until it advances
	clock.Store(1_900_000_000_000)
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	o.Now, o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = func() time.Time { return time.UnixMilli(clock.Load()) },
		1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01,
		DeleteRetention: time.Second, MinCompactionLag: time.Minute}
	l := mustLog(t, e, "t-0", lo)
	rng := rand.New(rand.NewPCG(1, 2))
	want := map[string]string{}
	fill := func(n int) {
		for i := range n {
			k, v := fmt.Sprint("key", rng.IntN(40)), fmt.Sprint("value", i, strings.Repeat("x", rng.IntN(200)))
			if rng.IntN(6) == 0 {
				v = ""
				delete(want, k)
			} else {
				want[k] = v
			}
			appendAll(t, l, w, keyed(k, v, clock.Load()))
		}
	}
	check := func(l *Log, what string) int {
		t.Helper()
		got, n := latest(t, l)
		for k, v := range want {
			if got[k] != v {
				t.Fatalf("%s: %s is %.30q, want %.30q", what, k, got[k], v)
			}
		}
		if len(got) != len(want) {
			t.Fatalf("%s: %d keys, want %d", what, len(got), len(want))
		}
		return n
	}
	fill(1000)
	before, files := check(l, "before"), segmentsOf(l)
	clock.Add(3_600_000)
	compactNow(t, e, l)
	after := check(l, "compacted")
	if after > before/3 {
		t.Errorf("%d of %d records are left", after, before)
	}
	for range 2 { // the second time tombstones may go
		fill(300)
		clock.Add(3_600_000)
		compactNow(t, e, l)
	}
	check(l, "three times")
	if n := segmentsOf(l); n > files/2 { // small segments are merged
		t.Errorf("%d segments are left, there were %d before the first time", n, files)
	}
	found, err := e.Verify(nil)
	if err != nil || len(found) > 0 {
		t.Errorf("%v, %v", found, err)
	}
	if _, ok, err := l.OffsetForTime(clock.Load() - 3_700_000); err != nil || !ok {
		t.Errorf("by time: %t, %v", ok, err)
	}
	end := l.EndOffset()
	crashed := mem.Crash(rand.New(rand.NewPCG(3, 3)), 0.5)
	o.FS = crashed
	check(mustLog(t, mustOpen(t, o), "t-0", lo), "after a power cut")
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	o.FS = mem
	again := mustLog(t, mustOpen(t, o), "t-0", lo)
	check(again, "after a restart")
	if again.EndOffset() != end {
		t.Errorf("it ends at %d, want %d", again.EndOffset(), end)
	}
}

// The maximum compaction lag goes by a segment's first batch. Going by its last could double a record's wait.
func TestCompactionIsOverdueByTheOldestRecord(t *testing.T) {
	const begin, minute = int64(1_900_000_000_000), int64(60_000)
	var clock atomic.Int64
	clock.Store(begin)
	o := smallOptions(disk.NewMem(), "/d")
	o.Now, o.TidyInterval = func() time.Time { return time.UnixMilli(clock.Load()) }, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, Compact: true, MinDirtyRatio: 1, MaxCompactionLag: time.Hour})
	appendAll(t, l, w, keyed("k", "old", begin), keyed("k", "new", begin+50*minute))
	appendAll(t, l, w, keyed("fills the segment", strings.Repeat("x", 2900), begin+50*minute),
		keyed("is in the next one", "x", begin+50*minute))
	for _, c := range []struct {
		at   int64
		want int
	}{{begin + 55*minute, 4}, {begin + 65*minute, 3}} {
		clock.Store(c.at)
		compactNow(t, e, l)
		if _, n := latest(t, l); n != c.want {
			t.Errorf("after %d minutes there are %d records, want %d", (c.at-begin)/minute, n, c.want)
		}
	}
}

// young is the timestamp, in ms, of records that are compacted half an hour later.
const young = 1_900_000_000_000

// A power cut at any operation of a compaction leaves the last value of every key, and a usable log.
func TestCompactionCutAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	seed := testenv.Seed(*crashSeed)
	t.Logf("repeat: go test ./engine -run '^%s$' -crash.seed=%d", t.Name(), seed)
	step := int64(1)
	if testenv.Race {
		step = 5
	}
	for n := int64(0); ; n += step {
		rng := rand.New(rand.NewPCG(seed, uint64(n)))
		mem := disk.NewMem()
		cut := &cutter{}
		cut.left.Store(1 << 40)
		o := crashOptions(disk.Inject(mem, cut.rule))
		o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<14, 1<<40, time.Hour
		w := newWatcher()
		lo := LogOptions{Observer: w, SegmentBytes: 2000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01,
			MinCompactionLag: time.Minute}
		var late atomic.Bool
		o.Now = func() time.Time {
			if late.Load() {
				return time.UnixMilli(young).Add(time.Hour / 2)
			}
			return time.UnixMilli(young)
		}
		e := mustOpen(t, o)
		l := mustLog(t, e, "t-0", lo)
		want := map[string]string{}
		for i := range 150 {
			k, v := fmt.Sprint("key", rng.IntN(15)), fmt.Sprint("value", i, strings.Repeat("x", rng.IntN(100)))
			want[k] = v
			appendAll(t, l, w, keyed(k, v, young))
		}
		awaitSealed(t, l)
		c, _ := l.locks.lockMaintenance() // background compaction might start before the power cut is armed
		late.Store(true)
		cut.left.Store(n)
		err := c.compact(&compaction{mapBytes: c.l.e.o.CleanerBytes})
		done := err == nil && !cut.off.Load()
		c.unlock()
		after := crashOptions(mem.Crash(rng, []float64{0, 0.3, 0.7, 1}[rng.IntN(4)]))
		e2 := mustOpen(t, after)
		l2 := mustLog(t, e2, "t-0", lo)
		records := 0
		got, rerr := latestOf(l2, &records)
		if rerr != nil {
			t.Fatalf("cut at operation %d (%v): %v", n, err, rerr)
		}
		for k, v := range want {
			if got[k] != v {
				t.Fatalf("cut at operation %d (%v): %s is %.20q, want %.20q", n, err, k, got[k], v)
			}
		}
		if len(got) != len(want) || l2.EndOffset() != 150 {
			t.Fatalf("cut at operation %d: %d keys, want %d; it ends at %d", n, len(got), len(want), l2.EndOffset())
		}
		at, err := l2.Append(keyed("more", "x", 1), 1, nil)
		if err != nil || at.Base != 150 {
			t.Fatalf("cut at operation %d: append: %+v, %v", n, at, err)
		}
		_ = e.Close()
		if err := e2.Close(); err != nil && !errors.Is(err, ErrClosed) {
			t.Fatal(err)
		}
		if done {
			t.Logf("%d operations", n)
			if n == 0 {
				t.Error("nothing was compacted")
			}
			return
		}
	}
}

// A compacted log may have gaps between segments, but a missing segment is detected, because each seal names its
// successor.
func TestLostSegmentOfACompactedLog(t *testing.T) {
	mem := disk.NewMem()
	o := smallOptions(mem, "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01})
	for i := range 160 {
		appendAll(t, l, w, keyed(fmt.Sprint("key", i%90), strings.Repeat("x", 60+i%80), int64(i)))
	}
	compactNow(t, e, l)
	if !l.ckpt.compacted {
		t.Fatal("nothing was compacted")
	}
	var bases []batch.Offset
	sealed := 0
	for _, p := range partsOf(l) {
		bases = append(bases, p.seg.Base)
		if p.seg.Sealed() {
			sealed++
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if sealed < 3 {
		t.Fatalf("%d of %d segments are sealed", sealed, len(bases))
	}
	for i, base := range bases[:sealed] {
		o.FS = mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
		if i > 0 {
			if err := segment.Unseal(o.FS, "/d/t-0", base); err != nil {
				t.Fatal(err)
			}
			if err := o.FS.Remove("/d/t-0/" + segment.Name(base)); err != nil {
				t.Fatal(err)
			}
		}
		e := mustOpen(t, o)
		if _, err := e.OpenLog("t-0", LogOptions{Compact: true}); i == 0 && err != nil || i > 0 && !errors.Is(err, ErrCorrupt) {
			t.Errorf("without the segment at %d of %v: %v", base, bases, err)
		}
	}
}

// A compacted log that is truncated inside an offset gap ends there and accepts appends, even after one or two crashes.
func TestTruncateInAGapOfACompactedLog(t *testing.T) {
	for _, durability := range []Durability{Fsync, PageCache} {
		mem := disk.NewMem()
		o := smallOptions(mem, "/d")
		o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
		lo := LogOptions{SegmentBytes: 1000, IndexIntervalBytes: 300, MinDirtyRatio: 0.01, Durability: durability}
		e := mustOpen(t, o)
		w := newWatcher()
		lo.Observer = w
		l := mustLog(t, e, "t-0", lo)
		want := map[string]string{}
		for i := range 40 { // only the first segment keeps records
			key := "often"
			if i == 0 {
				key = "once"
				want[key] = strings.Repeat("x", 200)
			}
			appendAll(t, l, w, keyed(key, strings.Repeat("x", 200), 1))
		}
		awaitSealed(t, l)
		lo.Compact, lo.SegmentBytes = true, 250 // none are merged
		if err := l.SetOptions(lo); err != nil {
			t.Fatal(err)
		}
		compactNow(t, e, l)
		third := partsOf(l)[2].seg
		base := third.Base
		if third.Size() > 0 {
			t.Fatalf("the segment at %d holds something", base)
		}
		for _, to := range []batch.Offset{base + 2, base + 1} {
			if err := l.Truncate(to); err != nil || l.EndOffset() != to {
				t.Fatalf("cut to %d: %v, it ends at %d", to, err, l.EndOffset())
			}
			w.Reset(to)
		}
		for n := range 4 {
			crashed := mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
			o.FS, lo.Observer = crashed, nil
			e := mustOpen(t, o)
			again := mustLog(t, e, "t-0", lo)
			if got, _ := latest(t, again); !maps.Equal(got, want) || again.EndOffset() != base+1+batch.Offset(n) {
				t.Fatalf("%v: after %d records more, and a crash: it ends at %d, want %d; %d keys, want %d", durability,
					n, again.EndOffset(), int(base)+1+n, len(got), len(want))
			}
			if found, err := e.Verify(nil); err != nil || len(found) > 0 {
				t.Fatalf("%v, %v", found, err)
			}
			key := fmt.Sprint("more", n)
			want[key] = "x"
			appendAll(t, l, w, keyed(key, "x", 1))
		}
	}
}

// A checkpoint records the prefix sums of unsealed segments. The first segment may be empty, and unsealed because of a
// shortage, when compaction merges its successors into it. A start that finishes this swap finds more there than the
// checkpoint knows, which is not corruption.
func TestSwapInThePlaceOfAnEmptySegment(t *testing.T) {
	mem := disk.NewMem()
	first := segment.Name(0)
	var noSeal, joins atomic.Bool
	var cleaned atomic.Int64
	var stopped atomic.Pointer[disk.Mem] // the state after a stop between committing and finishing the swap
	o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		switch {
		case op == "create" && strings.HasSuffix(name, "/"+strings.TrimSuffix(first, segment.Suffix)+".seal.tmp") && noSeal.Load(),
			op == "create" && strings.HasSuffix(name, ".cleaned") && !joins.Load() && cleaned.Add(1) > 1:
			return syscall.EMFILE
		case op == "rename" && strings.HasSuffix(name, first+".swap") && joins.Load():
			stopped.CompareAndSwap(nil, mem.Crash(rand.New(rand.NewPCG(1, 1)), 1))
		}
		return nil
	}), "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01,
		MinCompactionLag: time.Hour}
	l := mustLog(t, e, "t-0", lo)
	want := map[string]string{}
	for i := range 120 {
		key := "old" // fills the first segment, and recurs in a later one
		if i >= 30 && i != 60 {
			key = fmt.Sprint("key", i)
		}
		want[key] = fmt.Sprint(i, strings.Repeat("x", 100))
		appendWithoutEpoch(t, l, w, keyed(key, want[key], time.Now().UnixMilli()))
	}
	awaitSealed(t, l)
	noSeal.Store(true)
	lo.MinCompactionLag = 0 // this has prevented background compaction so far
	if err := l.SetOptions(lo); err != nil {
		t.Fatal(err)
	}
	if err := compactOnce(l); !disk.IsResourceExhausted(err) {
		t.Fatalf("want the second segment to run out of descriptors: %v", err)
	}
	l.mu.Lock()
	size, sealed := l.segments.list[0].seg.Size(), l.segments.list[0].seg.Sealed()
	l.mu.Unlock()
	if size > 0 || sealed {
		t.Fatalf("the first segment has %d bytes, sealed: %v", size, sealed)
	}
	joins.Store(true)
	if err := compactOnce(l); err != nil {
		t.Fatal(err)
	}
	if stopped.Load() == nil {
		t.Fatal("the first segment was not replaced")
	}
	l = mustLog(t, mustOpen(t, smallOptions(stopped.Load(), "/d")), "t-0", LogOptions{Compact: true})
	if got, _ := latest(t, l); !maps.Equal(got, want) {
		t.Errorf("%d keys are there, want %d", len(got), len(want))
	}
}

// A log is trimmed and closed while its compaction is out of descriptors, at each operation that needs one. A trimmed
// segment's name may by then belong to a new file, which must survive.
func TestTrimAndCloseWhileACompactionWaits(t *testing.T) {
	n := int64(0)
	for trimAndClose(t, n) {
		n += testenv.Stride()
	}
	if n < 20 {
		t.Errorf("a compaction needed a descriptor %d times", n)
	}
}

// trimAndClose returns false if a compaction has fewer than n operations.
func trimAndClose(t *testing.T, n int64) (more bool) {
	mem := disk.NewMem()
	var e *Engine
	var l *Log
	var second batch.Offset
	var due atomic.Bool
	var count atomic.Int64
	closed := make(chan error, 1)
	o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		switch op {
		case "create", "open", "readdir", "rename", "remove", "syncdir":
		default:
			return nil
		}
		if !due.Load() || count.Add(1) != n+1 {
			return nil
		}
		if err := l.Trim(second); err != nil {
			t.Error(err)
		}
		go func() { closed <- e.Close() }()
		hang.Until(l.locks.closed)
		return syscall.EMFILE
	}), "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
	e = mustOpen(t, o)
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01,
		MinCompactionLag: time.Hour}
	l = mustLog(t, e, "t-0", lo)
	for i := range 100 { // each key stays
		appendAll(t, l, w, keyed(fmt.Sprint("key", i), strings.Repeat("x", 100), time.Now().UnixMilli()))
	}
	awaitSealed(t, l)
	l.mu.Lock()
	second = l.segments.list[1].seg.Base
	l.mu.Unlock()
	lo.MinCompactionLag, lo.SegmentBytes = 0, 9000 // neighbors are merged
	if err := l.SetOptions(lo); err != nil {
		t.Fatal(err)
	}
	due.Store(true)
	l.tasks.request(taskMaintain)
	hang.Until(func() bool { return e.count.compactions.Load() > 0 || l.locks.closed() })
	if count.Swap(1<<40) <= n { // disarm the fault; test cleanup closes the engine
		return false
	}
	if err := <-closed; err != nil {
		t.Fatalf("operation %d: Close: %v", n, err)
	}
	e = mustOpen(t, smallOptions(mem, "/d"))
	l = mustLog(t, e, "t-0", LogOptions{Compact: true})
	if got, _ := latest(t, l); l.StartOffset() != second || len(got) != 100-int(second) {
		t.Errorf("operation %d: from %d on there are %d keys, want all from %d on", n, l.StartOffset(), len(got), second)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	return true
}

// With a maximum lag, a rolled segment is compacted although no record follows it. A power cut at any operation of that
// compaction, or after the next append, leaves a log that opens whole.
func TestQuietLogIsCompacted(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for _, durability := range []Durability{Fsync, PageCache} {
		for n, done := int64(0), false; !done; n++ {
			rng := rand.New(rand.NewPCG(1, uint64(n)))
			mem, cut := disk.NewMem(), &cutter{}
			cut.left.Store(1 << 40)
			var late atomic.Int64
			o := crashOptions(disk.Inject(mem, cut.rule))
			o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<14, 1<<40, time.Hour
			o.Now = func() time.Time { return time.UnixMilli(young + late.Load()) }
			w := newWatcher()
			lo := LogOptions{Observer: w, Durability: durability, SegmentBytes: 2000, SegmentAge: time.Minute, Compact: true,
				MinDirtyRatio: 1, MaxCompactionLag: time.Minute}
			e := mustOpen(t, o)
			l := mustLog(t, e, "t-0", lo)
			appendAll(t, l, w, keyed("kept", "1", young), keyed("deleted", "secret", young), keyed("deleted", "", young))
			e.housekeeper.check(e.vol.SteadyTime(), time.Hour)
			awaitSealed(t, l)
			c, _ := l.locks.lockMaintenance()
			late.Store(2 * time.Minute.Milliseconds())
			cut.left.Store(n)
			err := c.compact(&compaction{mapBytes: o.CleanerBytes})
			done = err == nil && !cut.off.Load()
			cut.left.Store(1 << 40)
			c.unlock()

			reopen := func(want map[string]string, end batch.Offset) {
				t.Helper()
				after := mustOpen(t, crashOptions(mem.Crash(rng, []float64{0, 0.5, 1}[rng.IntN(3)])))
				l := mustLog(t, after, "t-0", LogOptions{Compact: true, MinDirtyRatio: 1})
				got, records := latest(t, l)
				if !maps.Equal(got, want) || l.EndOffset() != end || done && records != int(end)-1 {
					t.Fatalf("cut at operation %d: %v in %d records, up to offset %d", n, got, records, l.EndOffset())
				}
				if found, err := after.Verify(nil); err != nil || len(found) > 0 {
					t.Fatalf("cut at operation %d: %v, %v", n, found, err)
				}
				_ = after.Close()
			}
			reopen(map[string]string{"kept": "1"}, 3)
			if done && durability == Fsync {
				appendAll(t, l, w, keyed("next", "2", young))
				reopen(map[string]string{"kept": "1", "next": "2"}, 4)
			}
			_ = e.Close()
		}
	}
}

// dirtyLog returns a log with a round due, of n records of 200 bytes with this many keys.
func dirtyLog(t *testing.T, e *Engine, name string, n, keys int) *Log {
	t.Helper()
	w := newWatcher()
	o := LogOptions{Observer: w, SegmentBytes: 3000, MinDirtyRatio: 0.01}
	l := mustLog(t, e, name, o)
	for i := range n {
		appendAll(t, l, w, keyed(fmt.Sprint(i%keys), strings.Repeat("x", 130), int64(i)))
	}
	must(t, l.writePending())
	synctest.Wait()
	o.Compact = true
	must(t, l.SetOptions(o))
	l.tasks.request(taskMaintain)
	synctest.Wait()
	return l
}

// The rate holds and can be raised during a round, a small log overtakes a large one, and the backlog shows both.
func TestCleanerSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = 1000 * time.Hour
		e := mustOpen(t, o)
		e.SetCleaner(CleanerOptions{Threads: 1, MapBytes: 1 << 20, BytesPerSecond: 1000})
		large, small := dirtyLog(t, e, "large-0", 500, 3), dirtyLog(t, e, "small-0", 30, 3)
		both := e.Stats().CompactionBacklogBytes
		time.Sleep(time.Minute) // enough for 60 kB, and the large log is read twice
		s := e.Stats()
		if small.Cleaned() == 0 || large.Cleaned() > 0 || s.Compactions != 1 {
			t.Fatalf("after %d rounds, the small log is clean up to %d and the large one up to %d", s.Compactions,
				small.Cleaned(), large.Cleaned())
		}
		if s.CompactionBacklogBytes < 90_000 || s.CompactionBacklogBytes >= both || s.CompactionBacklogAge.Round(time.Second) != time.Minute {
			t.Errorf("the backlog went from %d to %d bytes, %v old", both, s.CompactionBacklogBytes, s.CompactionBacklogAge)
		}
		e.SetCleaner(CleanerOptions{Threads: 1, MapBytes: 1 << 20, BytesPerSecond: math.MaxInt64})
		time.Sleep(2 * time.Second)
		if s := e.Stats(); s.Compactions != 2 || s.CompactionBacklogBytes != 0 || s.CompactionBacklogAge != 0 {
			t.Errorf("without a limit: %d rounds, and a backlog of %d bytes", s.Compactions, s.CompactionBacklogBytes)
		}
		must(t, e.Close())
	})
}

// Threads compact side by side, and a round that fills its map is followed by the next at once.
func TestCleanerThreadsAndFullMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval = 1000 * time.Hour
		e := mustOpen(t, o)
		e.SetCleaner(CleanerOptions{Threads: 3, MapBytes: 8 << 10, BytesPerSecond: 100_000})
		var logs []*Log
		for i := range 3 {
			logs = append(logs, dirtyLog(t, e, fmt.Sprint("t-", i), 200, 200))
		}
		time.Sleep(500 * time.Millisecond)
		if n := e.Stats().Background[pace.Compaction].Bytes; n < 30_000 || n > 60_000 {
			t.Errorf("three rounds have had %d bytes in half a second", n)
		}
		time.Sleep(time.Minute)
		for _, l := range logs {
			if cleaned := l.Cleaned(); cleaned < 180 {
				t.Errorf("%s is clean up to %d of 200", l.name, cleaned)
			}
		}
		if n := e.Stats().Compactions; n < 6 {
			t.Errorf("%d rounds: the maps were not full", n)
		}
		must(t, e.Close())
	})
}
