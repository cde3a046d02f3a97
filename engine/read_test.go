package engine

import (
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// The newest batches are located, and small ones returned, without a system call. Older ones are read from the file,
// with the same result.
func TestTailIsReadWithoutSystemCalls(t *testing.T) {
	var calls atomic.Int64
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if strings.HasSuffix(name, ".log") && op != "write" && op != "sync" {
			calls.Add(1)
		}
		return nil
	})
	e := mustOpen(t, smallOptions(fs, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1 << 20})
	for i := range 300 {
		appendAll(t, l, w, makeBatch(fmt.Sprint(i), 3, 0))
	}
	read := func(from batch.Offset, maxBytes int) (got []byte, next batch.Offset, n int64) {
		before := calls.Load()
		s, err := l.Read(from, 900, maxBytes)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Release()
		if got, err = s.AppendTo(nil); err != nil || len(got) != s.Size() {
			t.Fatal(err, len(got), s.Size())
		}
		return got, s.Next(), calls.Load() - before
	}
	l.mu.Lock()
	hottest := l.recent.Get(0).Base
	l.mu.Unlock()
	for from := batch.Offset(0); from < 900; from += 7 {
		for _, maxBytes := range []int{1, 500, 20_000} {
			got, next, n := read(from, maxBytes)
			if hot := from >= hottest; hot && n != 0 || !hot && n == 0 {
				t.Fatalf("offset %d (hot from %d): %d system calls", from, hottest, n)
			}
			l.mu.Lock()
			known := l.recent
			l.recent.Clear()
			l.mu.Unlock()
			cold, coldNext, _ := read(from, maxBytes)
			l.mu.Lock()
			l.recent = known
			l.mu.Unlock()
			if string(cold) != string(got) || next != coldNext {
				t.Fatalf("offset %d, at most %d: %d bytes to %d from memory, %d to %d from the file", from, maxBytes,
					len(got), next, len(cold), coldNext)
			}
		}
	}
	s, err := l.Read(890, 900, 1000)
	if err != nil || s.hot == nil {
		t.Fatal("not from memory", err)
	}
	if n := testing.AllocsPerRun(100, func() {
		s, _ := l.Read(890, 900, 1000)
		s.Release()
	}); n > 0 && !testenv.Race {
		t.Errorf("%.0f allocations a read", n)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if b, err := s.AppendTo(nil); err != nil || len(b) != s.Size() {
		t.Errorf("a span that is held outlives the engine: %d bytes, %v", len(b), err)
	}
	s.Release()
}

// A read returns everything that is flushed and fits, even if the segment holds only the first part so far. That holds
// whether or not the rest is small enough to serve from memory, and whether or not the start is still cached.
func TestReadGoesOnBehindTheSegment(t *testing.T) {
	for name, c := range map[string]struct {
		size    int
		restart bool
	}{
		"small": {100, false}, "large": {hotBytes * 2 / 3, false}, "small, begun before a restart": {100, true},
		"large, begun before a restart": {hotBytes * 2 / 3, true},
	} {
		t.Run(name, func(t *testing.T) {
			o := smallOptions(disk.NewMem(), "/d")
			e, w := mustOpen(t, o), newWatcher()
			l := mustLog(t, e, "t-0", LogOptions{Observer: w})
			add := func(n int) {
				for range n {
					appendAll(t, l, w, makeBatch(strings.Repeat("x", c.size), 1, 0))
				}
			}
			add(3)
			if err := l.writePending(); err != nil {
				t.Fatal(err)
			}
			if c.restart {
				if err := e.Close(); err != nil {
					t.Fatal(err)
				}
				e = mustOpen(t, o)
				l = mustLog(t, e, "t-0", LogOptions{Observer: w})
			}
			add(3)
			s, err := l.Read(1, 5, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Release()
			b, err := s.AppendTo(nil)
			if err != nil || s.Next() != 5 || len(b) != s.Size() || s.Size() < 4*c.size {
				t.Errorf("%d bytes up to offset %d, want all of [1, 5); %v", len(b), s.Next(), err)
			}
		})
	}
}

// holdPending keeps the log's flushed batches out of their segments until the caller releases the lock.
func holdPending(l *Log) writeBehindLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.locks.lockWriteBehind()
}

// A read waits for the pending batches only if it may return one of them.
func TestReachesPending(t *testing.T) {
	const size = 10_000
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 3.5 * size})
	add := func(n int) {
		for range n {
			appendAll(t, l, w, makeBatch(strings.Repeat("x", size), 1, 0))
		}
	}

	// The segments hold [0, 3) and [3, 4), and [4, 6) is pending.
	add(4)
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	defer holdPending(l).unlock()
	add(2)

	for name, c := range map[string]struct {
		from, end batch.Offset
		maxBytes  int
		want      bool
	}{
		"starts in the pending batches":      {4, 6, 0, true},
		"continues into them":                {3, 6, 3 * size, true},
		"has space beyond both segments":     {0, 6, 6 * size, true},
		"is filled by its segment":           {0, 6, size, false},
		"is filled by both segments":         {1, 6, 2.5 * size, false},
		"wants only one batch":               {0, 6, 0, false},
		"ends before the pending batches":    {0, 4, 6 * size, false},
		"starts at the high watermark":       {5, 5, size, false},
		"starts at the end of the log":       {6, 100, size, false},
		"starts before the start of the log": {-1, 6, 6 * size, false},
	} {
		if got := (readOp{l: l, from: c.from, end: c.end, maxBytes: c.maxBytes}).reachesPending(); got != c.want {
			t.Errorf("a read that %s: %v, want %v", name, got, c.want)
		}
	}
}

// Pending batches stay readable when they cannot be written (E4), and a read that ends inside one is merely empty.
func TestReadOfPendingBatchesOnAFailedDisk(t *testing.T) {
	var failing atomic.Bool
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if failing.Load() && op == "write" && strings.HasSuffix(name, ".log") {
			return syscall.EIO
		}
		return nil
	})
	o := smallOptions(fs, "/d")
	o.CacheBytes = -1
	e, w := mustOpen(t, o), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendAll(t, l, w, makeBatch("written", 2, 0))
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}

	held := holdPending(l)
	appendAll(t, l, w, makeBatch("pending", 2, 0))
	appendAll(t, l, w, makeBatch("pending", 2, 0))
	failing.Store(true)
	held.unlock()
	if l.writePending() == nil {
		t.Fatal("the write succeeded")
	}

	for _, c := range []struct{ from, end, next batch.Offset }{{0, 6, 2}, {2, 6, 6}, {2, 5, 4}, {2, 3, 2}, {4, 5, 4}} {
		s, err := l.Read(c.from, c.end, 1<<20)
		if err != nil || s.Next() != c.next || (s.Size() > 0) != (c.next > c.from) {
			t.Errorf("[%d, %d): %d bytes up to offset %d, want %d; %v", c.from, c.end, s.Size(), s.Next(), c.next, err)
		}
		s.Release()
	}
}

func TestOversizedAgreesWithRead(t *testing.T) {
	sizes := []int{100, 300_000, 300_000, 100, 100, 5000, 200_000, 100, 400_000}
	for name, add := range map[string]func(*coldLog, *testing.T, batch.Epoch, ...int){
		"stored": (*coldLog).add, "cached": (*coldLog).addCached,
	} {
		t.Run(name, func(t *testing.T) {
			o := smallOptions(disk.NewMem(), "/d")
			o.CommitFileBytes = 4 << 20
			c := newColdLog(t, mustOpen(t, o), "t-0", LogOptions{SegmentBytes: 700_000})
			add(c, t, 3, sizes...)
			r := c.Log
			for from := range c.EndOffset() {
				b := c.batches[from/2]
				for _, limit := range []int{0, len(b) - 1, len(b), 250_000} {
					want := 0
					if len(b) > limit {
						want = len(b)
					}
					if got := r.Oversized(from, c.EndOffset(), limit); got != want {
						t.Errorf("offset %d, limit %d: %d, want %d", from, limit, got, want)
					}
				}
				if got := r.Oversized(from, b.NextOffset()-1, 0); got != 0 {
					t.Errorf("offset %d: %d for a batch that is not below the end", from, got)
				}
			}
		})
	}
}

func TestOversizedReadsOnlyHeaders(t *testing.T) {
	var reads atomic.Int32
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "read" && path.Ext(name) == ".log" {
			reads.Add(1)
		}
		return nil
	})
	c := newColdLog(t, mustOpen(t, coldOptions(fs, "/d")), "t-0", LogOptions{}, 300_000, 300_000, 300_000)
	// Verifying or reading the batch would find this.
	must(t, poke(fs, partsOf(c.Log)[0].seg.Path, 450_000))
	c.evict(t)
	r := c.Log
	reads.Store(0)
	if got := r.Oversized(2, 6, 400_000); got != 0 || reads.Load() > 0 {
		t.Errorf("a batch that the index shows to fit: %d, after %d reads", got, reads.Load())
	}
	if got := r.Oversized(2, 6, 200_000); got != len(c.batches[1]) || reads.Load() > 2 {
		t.Errorf("a batch that does not fit: %d, after %d reads", got, reads.Load())
	}
}
