package engine

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestAppendStagesEarly stalls the disk. Append returns the caller's buffer at once, until the queue would pin too much
// of the cache.
func TestAppendStagesEarly(t *testing.T) {
	var stall sync.RWMutex
	mem := disk.NewMem()
	o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "sync" && name == firstSegment {
			stall.RLock()
			defer stall.RUnlock()
		}
		return nil
	}), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	all := appendLarge(t, l, w, 2)
	stall.Lock()
	var own released
	for i := range 8 {
		b := makeBatch(strings.Repeat("x", 50_000), 1, 0)
		if _, err := l.Append(b, 3, &own); err != nil {
			t.Error(err)
		}
		if all = append(all, b...); int(own.n.Load()) == i+1 {
			clear(b)
		}
	}
	early := own.n.Load()
	stall.Unlock()
	if early != 4 && early != 5 { // the queue may still have counted the last flushed batch
		t.Errorf("%d batches were staged early, want those that fit a quarter of the cache", early)
	}
	if err := w.Wait(l.EndOffset()); err != nil || own.n.Load() != 8 {
		t.Fatalf("%d batches are released: %v", own.n.Load(), err)
	}
	holds(t, smallOptions(crashed(mem, 0), "/d"), all)
}

// TestStagedBatchesKeepTheirBytes mixes batch sizes from several goroutines across rolls, so that some batches are staged
// for another position than they get, and some fit the padding of the previous one.
func TestStagedBatchesKeepTheirBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := disk.NewMem()
		o := smallOptions(mem, "/d")
		o.WriteOnceBytes, o.LargeCacheBytes, o.CommitFileBytes, o.GroupBytes = 40_000, 16<<20, 2<<20, 1<<20
		e := mustOpen(t, o)
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1 << 20})
		var mu sync.Mutex
		var wg sync.WaitGroup
		sent := map[batch.Offset][]byte{0: appendLarge(t, l, w, 2)}
		for seed := range uint64(4) {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(seed, 1))
				for i := range 30 {
					size := 1 + rng.IntN([]int{100, 5000, 70_000}[rng.IntN(3)])
					b := makeBatch(strings.Repeat(string(rune('a'+i)), size), 3, 0)
					at, err := l.Append(slices.Clone(b), 3, nil)
					if err == nil && i%3 == 2 {
						err = w.Wait(at.Last + 1)
					}
					if err != nil {
						t.Error(err)
					}
					b.Stamp(at.Base, 3)
					mu.Lock()
					sent[at.Base] = b
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Second) // for the seals
		var all []byte
		for _, base := range slices.Sorted(maps.Keys(sent)) {
			all = append(all, sent[base]...)
		}
		if got, err := readBytes(l, 0, 1<<20); err != nil || !bytes.Equal(got, all) || e.Stats().Sealed < 2 {
			t.Errorf("read %d bytes of %d: %v; %d segments are sealed", len(got), len(all), err, e.Stats().Sealed)
		}
		after := crashed(mem, 0)
		if found := corruptions(t, after); len(found) > 0 {
			t.Error(found)
		}
		time.Sleep(20 * time.Second)
		l.mu.Lock()
		if n := cap(l.recent.Direct); n > 0 {
			t.Errorf("the idle log keeps memory for %d extents", n)
		}
		l.mu.Unlock()
		holds(t, smallOptions(after, "/d"), all)
	})
}

// TestRetriesDoNotPinTheCache repeats a staged batch until its copies would have filled the cache.
func TestRetriesDoNotPinTheCache(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w})
	appendLarge(t, l, w, 2)
	for range 40 {
		appendAll(t, l, w, idempotent(1, 0, 0, 3000))
	}
	appendLarge(t, l, w, 2)
	if n := e.Stats().BufferedOnceBytes; n > 0 || l.EndOffset() != 3008 {
		t.Errorf("%d bytes found no room in the cache; the log ends at %d", n, l.EndOffset())
	}
}

// A consumer that is slightly behind gets direct and buffered batches in one read, and without the disk.
func TestAReadSpansBothWaysToWrite(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.CacheBytes, o.LargeCacheBytes, o.CommitFileBytes, o.GroupBytes = 100_000, 1<<20, 16<<20, 2<<20, 1<<20
	e := mustOpen(t, o)
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 8 << 20})
	appendAll(t, l, w, makeBatch(strings.Repeat("x", 100_000), 1, 0)) // The first large batch only announces the others.
	from, want := l.EndOffset(), []byte(nil)
	// The batch of 10,000 bytes is staged, and then goes into the frame.
	for i, size := range []int{50, 100_000, 10_000, 50, 100_000, 50, 20_000, 100_000} {
		b := makeBatch(strings.Repeat(string(rune('a'+i)), size), 1, 0)
		b.Stamp(l.EndOffset(), 3)
		appendAll(t, l, w, b)
		want = append(want, b...)
	}
	s, err := l.Read(from, l.EndOffset(), 1<<20)
	defer s.Release()
	if got := slices.Concat(s.Buffers()...); err != nil || s.Cold() || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes are in memory; cold: %v; error: %v", len(got), len(want), s.Cold(), err)
	}
}

// A batch that no cache holds does not end a read before the direct write that follows it.
func TestAReadPassesUncachedBatches(t *testing.T) {
	onEachDisk(t, func(t *testing.T, o Options) {
		o.WriteOnceBytes, o.CacheBytes, o.LargeCacheBytes, o.GroupBytes = 200_000, 1<<20, 16<<20, 1<<20
		c := newColdLog(t, mustOpen(t, o), "t-0", LogOptions{SegmentBytes: 8 << 20}, 300_000)
		for _, buffered := range [][]int{{10_000, 60_000}, slices.Repeat([]int{100}, 200)} {
			from := c.EndOffset()
			c.addCached(t, 3, 10)
			c.addCached(t, 3, buffered...)
			c.addCached(t, 3, 400_000)
			s, err := c.Read(from, c.EndOffset(), 1<<20)
			must(t, err)
			must(t, c.wrong(s, from, c.EndOffset(), 1<<20))
			if s.Next() != c.EndOffset() {
				t.Errorf("after %d buffered batches, the read ends at offset %d of %d", len(buffered), s.Next(), c.EndOffset())
			}
			s.Release()
		}
	})
}
