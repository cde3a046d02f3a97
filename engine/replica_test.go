package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// bytesOf returns everything readable in a log from an offset on.
func bytesOf(l *Log, from batch.Offset) (all []byte, err error) {
	for end := l.FlushedEnd(); from < end; {
		s, err := l.Read(from, end, 4096)
		if err != nil {
			return all, err
		}
		all, err = s.AppendTo(all)
		from = s.Next()
		s.Release()
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// copyLog replicates one log to another up to the flushed end, as brokers do. The leader's first batch may begin below
// its start offset.
func copyLog(from, to *Log) error {
	r := to
	if start := from.StartOffset(); to.EndOffset() < start || to.EndOffset() > from.EndOffset() {
		if err := r.Restart(start); err != nil {
			return err
		}
	}
	all, err := bytesOf(from, to.EndOffset())
	for len(all) > 0 && err == nil {
		var b batch.Batch
		if b, err = batch.First(all); err != nil {
			break
		}
		all = all[len(b):]
		if b.NextOffset() <= to.EndOffset() {
			continue
		}
		if b.BaseOffset() < to.EndOffset() && to.StartOffset() == to.EndOffset() {
			err = r.Restart(b.BaseOffset())
		}
		if err == nil {
			err = retry(func() error { return r.Receive(slices.Clone(b), nil) })
		}
	}
	return err
}

// mustCopy copies and waits, then compares.
func mustCopy(t *testing.T, from, to *Log, w *watcher) {
	t.Helper()
	if err := copyLog(from, to); err != nil {
		t.Fatal(err)
	}
	if err := w.Wait(to.EndOffset()); err != nil {
		t.Fatal(err)
	}
	want, err := bytesOf(from, from.StartOffset())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := bytesOf(to, to.StartOffset()); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the follower has %d bytes, the leader %d; %v", len(got), len(want), err)
	}
}

// compactedLog returns a log with many offset gaps.
func compactedLog(t *testing.T) *Log {
	t.Helper()
	o := smallOptions(disk.NewMem(), "/d")
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "leader", LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, Compact: true, MinDirtyRatio: 0.01})
	var size int64 // of the values: compaction may shrink the log while they are appended
	for i := range 300 {
		appendAll(t, l, w, keyed(fmt.Sprint("k", i%7), strings.Repeat("x", 100+i), int64(i)))
		size += int64(100 + i)
	}
	l.tasks.request(taskMaintain)
	for deadline := time.Now().Add(time.Minute); e.Stats().Compactions == 0 || l.SizeBytes() > size/2; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("it was not compacted: %d of %d bytes are left", l.SizeBytes(), size)
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	return mustLog(t, mustOpen(t, o), "leader", LogOptions{})
}

func TestReplicaOfACompactedLog(t *testing.T) {
	for _, d := range []Durability{Fsync, PageCache} {
		t.Run(d.String(), func(t *testing.T) {
			mem := disk.NewMem()
			leader := compactedLog(t)
			e := mustOpen(t, smallOptions(mem, "/d"))
			w := newWatcher()
			to := mustLog(t, e, "copy", LogOptions{Observer: w, SegmentBytes: 2000, IndexIntervalBytes: 300, Durability: d})
			mustCopy(t, leader, to, w)
			want, _ := bytesOf(leader, 0)
			after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), "/d"))
			l := mustLog(t, after, "copy", LogOptions{Durability: d})
			if got, err := bytesOf(l, 0); err != nil || !bytes.Equal(got, want) {
				t.Errorf("after a crash the follower has %d of %d bytes, %v", len(got), len(want), err)
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			l = mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "copy", LogOptions{Durability: d})
			if got, err := bytesOf(l, 0); err != nil || !bytes.Equal(got, want) {
				t.Errorf("after a restart the follower has %d of %d bytes, %v", len(got), len(want), err)
			}
		})
	}
}

// at stamps a batch with the offsets that a leader assigned.
func at(base batch.Offset, b batch.Batch) batch.Batch {
	b.Stamp(base, 3)
	return b
}

// A segment stores 31-bit relative offsets, but an offset gap may be larger.
func TestManyOffsetsAreMissing(t *testing.T) {
	for _, d := range []Durability{Fsync, PageCache} {
		t.Run(d.String(), func(t *testing.T) {
			mem := disk.NewMem()
			e := mustOpen(t, smallOptions(mem, "/d"))
			w := newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w, Durability: d})
			var want []string
			for _, base := range []batch.Offset{5, 7, segment.MaxRelative, 5 * segment.MaxRelative, 5*segment.MaxRelative + 1, 1 << 60} {
				if err := l.Receive(at(base, makeBatch("r", 1, 0)), nil); err != nil {
					t.Fatal(err)
				}
				want = append(want, fmt.Sprintf("%d=r-0", base))
			}
			if err := w.Wait(l.EndOffset()); err != nil {
				t.Fatal(err)
			}
			for _, base := range []batch.Offset{-1, 0, 6, 1 << 60, 1<<63 - 1} {
				if err := l.Receive(at(base, makeBatch("r", 1, 0)), nil); !errors.Is(err, ErrOffsetOutOfRange) {
					t.Errorf("a batch at %d: %v", base, err)
				}
			}
			if got := values(t, l, 0, 1000); !slices.Equal(got, want) {
				t.Errorf("%v", got)
			}
			after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), "/d"))
			if got := values(t, mustLog(t, after, "t-0", LogOptions{Durability: d}), 0, 1000); !slices.Equal(got, want) {
				t.Errorf("after a crash: %v", got)
			}
		})
	}
}

func TestRestart(t *testing.T) {
	for _, d := range []Durability{Fsync, PageCache} {
		for _, to := range []batch.Offset{0, 1, 30, 31, 50, 59, 60, 61, 1000} {
			t.Run(fmt.Sprint(d, to), func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, smallOptions(mem, "/d"))
				w := newWatcher()
				l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 300, Durability: d})
				for i := range 20 {
					appendAll(t, l, w, makeBatch(fmt.Sprint("old", i), 3, 0))
				}
				appendAll(t, l, w, idempotent(9, 0, 0, 3))
				if err := l.Trim(31); err != nil {
					t.Fatal(err)
				}
				if err := l.Restart(to); err != nil {
					t.Fatal(err)
				}
				if l.StartOffset() != to || l.EndOffset() != to || len(l.Producers()) > 0 {
					t.Fatalf("it is [%d, %d), and knows %v", l.StartOffset(), l.EndOffset(), l.Producers())
				}
				check := func(when string, l *Log, want int) {
					t.Helper()
					got := values(t, l, l.StartOffset(), 1000)
					if l.StartOffset() != to || len(got) != want || want > 0 && got[0] != fmt.Sprintf("%d=new0-0", to) {
						t.Errorf("%s it is [%d, %d) and holds %v", when, l.StartOffset(), l.EndOffset(), got)
					}
				}
				reopen := func(when string, mem *disk.Mem, want int) {
					t.Helper()
					e := mustOpen(t, smallOptions(mem, "/d"))
					check(when, mustLog(t, e, "t-0", LogOptions{Durability: d}), want)
				}
				reopen("after a power cut", mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), 0)
				w.Reset(0)
				for i := range 20 {
					appendAll(t, l, w, makeBatch(fmt.Sprint("new", i), 1, 0))
				}
				check("before a crash", l, 20)
				reopen("after a crash", mem.Crash(rand.New(rand.NewPCG(1, 1)), 1), 20)
				if err := e.Close(); err != nil {
					t.Fatal(err)
				}
				reopen("after a restart", mem, 20)
			})
		}
	}
}

// Uncommitted records are not deleted by retention, compacted or included in a snapshot. A follower deletes only what
// it is told to.
func TestNothingIrreversibleAboveTheHighWatermark(t *testing.T) {
	var read atomic.Int64
	mem := disk.NewMem()
	o := smallOptions(countReads{mem, &read}, "/d")
	o.CleanerBytes, o.CleanBytesPerSecond, o.TidyInterval = 1<<16, 1<<40, time.Hour
	e := mustOpen(t, o)
	w := newWatcher()
	lo := LogOptions{Observer: w, SegmentBytes: 3000, IndexIntervalBytes: 300, MinDirtyRatio: 0.01, Compact: true, Replicated: true}
	l := mustLog(t, e, "t-0", lo)
	r := l
	fill := func() {
		for i := range 200 {
			appendAll(t, l, w, keyed(fmt.Sprint("k", i%7), strings.Repeat("x", 100), int64(i)))
		}
	}
	fill()
	compactNow(t, e, l)
	if _, n := latest(t, l); n != 200 {
		t.Errorf("of 200 records of which none is committed, %d are left", n)
	}
	r.SetHighWatermark(100)
	compactNow(t, e, l)
	if got, n := latest(t, l); n < 100 || n > 150 || len(got) != 7 {
		t.Errorf("of 200 records of which half are committed, %d are left", n)
	}
	if err := l.Truncate(100); err != nil {
		t.Fatal(err)
	}
	if got, n := latest(t, l); n < 7 || len(got) != 7 {
		t.Errorf("with what was not committed, the last record of a key has gone: %v", got)
	}
	w.Reset(0)
	fill()
	r.SetHighWatermark(150)
	lo.Compact, lo.RetentionBytes = false, 1
	if err := l.SetOptions(lo); err != nil {
		t.Fatal(err)
	}
	tidy := func(least, most batch.Offset) {
		t.Helper()
		e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
		if at := l.StartOffset(); at < least || at > most {
			t.Errorf("the log begins at %d, not in [%d, %d]", at, least, most)
		}
	}
	tidy(0, 0) // it may be a follower
	r.SetLeader(true)
	tidy(100, 150)
	r.SetLeader(false)
	r.SetHighWatermark(300)
	tidy(100, 150)
	if err := errors.Join(r.TrimAsync(200), r.TrimAsync(200), l.Trim(180)); err != nil {
		t.Fatal(err)
	}
	hang.Until(func() bool { return l.StartOffset() >= 200 })
}

// However much of a log is uncommitted, a truncation reads only what follows the last snapshot.
func TestTruncateUncommittedReadsLittle(t *testing.T) {
	testenv.SkipSlowRace(t)
	var read atomic.Int64
	o := smallOptions(countReads{disk.NewMem(), &read}, "/d")
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1 << 20, Replicated: true})
	fill := func(n int) {
		for range n {
			appendAll(t, l, w, makeBatch(strings.Repeat("x", 1000), 1, 0))
		}
		if err := errors.Join(l.writePending(), e.checkpoints.await(), e.checkpoints.await()); err != nil {
			t.Fatal(err)
		}
	}
	fill(3000)
	l.SetHighWatermark(l.EndOffset())
	fill(2000)
	transaction := batch.Builder{ProducerID: 7, Sequenced: true, Transactional: true}
	transaction.Add(time.UnixMilli(0), nil, []byte("forces the producer state to be rebuilt"))
	appendAll(t, l, w, transaction.Batch())
	awaitSealed(t, l)
	read.Store(0)
	if err := l.Truncate(4999); err != nil {
		t.Fatal(err)
	}
	if n := read.Load(); n > 2_500_000 {
		t.Errorf("%d bytes were read to cut two batches off %d, of which 3,000,000 were committed", n, l.SizeBytes())
	}
}

// TestReplicationOverEveryPowerCut replicates the logs of random histories while the follower loses power repeatedly.
func TestReplicationOverEveryPowerCut(t *testing.T) {
	testenv.SkipSlowRace(t)
	seed := testenv.Seed(*crashSeed)
	n := max((*crashStates+199)/200, 10)
	for i := range uint64(n) {
		if err := copyHistory(rand.New(rand.NewPCG(seed+i, 3))); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine -run TestReplicationOverEveryPowerCut -crash.seed=%d -crash.states=1", err, seed+i)
		}
	}
}

func copyHistory(rng *rand.Rand) error {
	mem := disk.NewMem()
	cut := &cutter{}
	cut.left.Store(int64(50 + rng.IntN(1000)))
	if err := history(rng, disk.Inject(mem, cut.rule), map[string]*model{}); err != nil {
		return err
	}
	e, err := Open(context.Background(), crashOptions(mem.Crash(rng, 1)))
	if err != nil {
		return err
	}
	defer func() { _ = e.Close() }() // read-only
	for _, name := range e.Names() {
		l, err := e.OpenLog(name, LogOptions{})
		if err == nil {
			err = copyThroughCuts(rng, l)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// copyThroughCuts replicates a log until all of it survives a power cut.
func copyThroughCuts(rng *rand.Rand, from *Log) error {
	want, err := bytesOf(from, from.StartOffset())
	if err != nil {
		return err
	}
	mem, d := disk.NewMem(), Durability(rng.IntN(3))
	for maxOps := 20; ; maxOps *= 2 {
		cut := &cutter{}
		cut.left.Store(int64(rng.IntN(maxOps)))
		e, err := Open(context.Background(), crashOptions(disk.Inject(mem, cut.rule)))
		if err == nil {
			o := LogOptions{SegmentBytes: 6000, IndexIntervalBytes: 500, Durability: d, FlushInterval: time.Millisecond, Replicated: true}
			if l, err := e.OpenLog("copy", o); err == nil && copyLog(from, l) == nil {
				for l.FlushedEnd() < l.EndOffset() && e.Err() == nil {
					time.Sleep(50 * time.Microsecond)
				}
			}
			_ = e.Close()
		}
		if err != nil && !errors.Is(err, errPowerCut) {
			return fmt.Errorf("%v: cannot open the follower: %w", d, err)
		}
		mem = mem.Crash(rng, rng.Float64())
		if cut.off.Load() && maxOps < 1<<20 {
			continue
		}
		e, err = Open(context.Background(), crashOptions(mem))
		if err != nil {
			return err
		}
		defer func() { _ = e.Close() }() // read-only
		l, err := e.OpenLog("copy", LogOptions{Durability: d})
		if err != nil {
			return err
		}
		got, err := bytesOf(l, l.StartOffset())
		if d != Fsync && bytes.HasPrefix(want, got) {
			return err // the rest was acknowledged by the page cache
		}
		if err != nil || !bytes.Equal(got, want) {
			return fmt.Errorf("%v: the follower [%d, %d) has %d bytes, the leader [%d, %d) %d; %v", d, l.StartOffset(),
				l.EndOffset(), len(got), from.StartOffset(), from.EndOffset(), len(want), err)
		}
		return nil
	}
}

// Retention chooses an offset and then trims. A follower that was restarted in between has other records there, which
// its leader may rely on.
func TestRetentionSparesARestartedLog(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("old", 3, 0))
	if err := l.Trim(2); err != nil {
		t.Fatal(err)
	}
	late := l.segments.retention(e.vol.SteadyTime(), e.vol.Elapsed())
	w.Reset(0)
	if err := l.Restart(0); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, w, makeBatch("new", 3, 0))
	if err := late.run(); err != nil || l.StartOffset() != 0 {
		t.Errorf("%v; it begins at %d", err, l.StartOffset())
	}
}
