package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/tools/testenv"
)

// coldLog is a log that no cache of the engine holds, and the batches that it should have.
type coldLog struct {
	*Log
	w       *watcher
	batches []batch.Batch
}

// coldOptions has no tail caches.
func coldOptions(fs disk.FS, dir string) Options {
	o := smallOptions(fs, dir)
	o.CommitFileBytes, o.CacheBytes, o.LargeCacheBytes, o.ScrubInterval = 4<<20, -1, -1, -1
	return o
}

// newColdLog appends a batch of two records for each size.
func newColdLog(t *testing.T, e *Engine, name string, o LogOptions, sizes ...int) *coldLog {
	c := &coldLog{w: newWatcher()}
	o.Observer = c.w
	c.Log = mustLog(t, e, name, o)
	c.add(t, 3, sizes...)
	return c
}

func (c *coldLog) add(t *testing.T, epoch batch.Epoch, sizes ...int) {
	c.addCached(t, epoch, sizes...)
	awaitSealed(t, c.Log)
	c.mu.Lock()
	c.recent.Clear()
	c.mu.Unlock()
}

// addCached is add, but leaves the batches in the engine's caches.
func (c *coldLog) addCached(t *testing.T, epoch batch.Epoch, sizes ...int) {
	for _, size := range sizes {
		word := fmt.Sprintf("%d/%d ", epoch, len(c.batches))
		b := makeBatch(strings.Repeat(word, size/2/len(word)), 2, 0)
		at, err := c.Append(slices.Clone(b), epoch, nil)
		must(t, err)
		b.Stamp(at.Last-1, epoch)
		c.batches = append(c.batches, b)
	}
	must(t, c.w.Wait(c.EndOffset()))
}

// evict drops the log's segments from the page cache.
func (c *coldLog) evict(t *testing.T) {
	for _, p := range partsOf(c.Log) {
		_, err := disk.Evict(c.e.o.FS, p.seg.Path, 0)
		must(t, err)
	}
}

// wrong returns what is wrong with the result of a read, or nil.
func (c *coldLog) wrong(s Span, from, end batch.Offset, maxBytes int) error {
	got, err := s.AppendTo(nil)
	if err != nil {
		return err
	}
	first := sort.Search(len(c.batches), func(i int) bool { return c.batches[i].NextOffset() > from })
	var want []byte
	i := first
	err = s.Headers(func(h batch.Batch, size int) bool {
		if i == len(c.batches) || !bytes.HasPrefix(c.batches[i], h[:batch.HeaderSize]) {
			return false
		}
		want, i = append(want, c.batches[i]...), i+1
		return true
	})
	switch {
	case err != nil || !bytes.Equal(got, want):
		return fmt.Errorf("%d bytes from offset %d differ from the %d that were written (%v)", len(got), from, len(want), err)
	case i == first && first < len(c.batches) && c.batches[first].NextOffset() <= end:
		return fmt.Errorf("nothing in [%d, %d)", from, end)
	case i > first && (s.Next() != c.batches[i-1].NextOffset() || s.Next() > end), i > first+1 && len(got) > maxBytes:
		return fmt.Errorf("%d bytes up to offset %d, for at most %d in [%d, %d)", len(got), s.Next(), maxBytes, from, end)
	}
	return nil
}

// readTo reads [from, end) in sequence and checks it. It returns the error of a read.
func (c *coldLog) readTo(t *testing.T, from, end batch.Offset, maxBytes int) error {
	for from < end {
		s, err := c.Read(from, end, maxBytes)
		if err != nil {
			return err
		}
		err = c.wrong(s, from, end, maxBytes)
		from = s.Next()
		s.Release()
		if err != nil {
			t.Error(err)
			return nil
		}
		if s.Size() == 0 {
			break
		}
	}
	return nil
}

// onEachDisk runs a test in memory and with each backend of the real file system.
func onEachDisk(t *testing.T, test func(t *testing.T, o Options)) {
	t.Run("memory", func(t *testing.T) { test(t, coldOptions(disk.NewMem(), "/d")) })
	for _, io := range []string{"auto", "sync", "buffered"} {
		t.Run(io, func(t *testing.T) {
			o := coldOptions(nil, t.TempDir())
			o.IO = io
			test(t, o)
		})
	}
}

func mixedSizes(rng *rand.Rand, total int) (sizes []int) {
	for total > 0 {
		size := []int{10, 10, 10, 10, 300, 300, 4200, 4200, 17_000, 17_000, 70_000, 900_000}[rng.IntN(12)]
		sizes, total = append(sizes, size+rng.IntN(size/10)), total-size
	}
	return sizes
}

func TestColdReadsReturnWhatWasWritten(t *testing.T) {
	onEachDisk(t, func(t *testing.T, o Options) {
		o.ColdReadBytes = 6 << 20 // the readers run out of it at times
		e := mustOpen(t, o)
		c := newColdLog(t, e, "t-0", LogOptions{SegmentBytes: 5 << 20}, mixedSizes(rand.New(rand.NewPCG(1, 2)), 8<<20)...)
		end := c.EndOffset()
		var readers sync.WaitGroup
		for seed := range uint64(3) {
			c.evict(t)
			readers.Go(func() {
				rng := rand.New(rand.NewPCG(seed, 3))
				for i := range 20 {
					from, maxBytes := batch.Offset(rng.Int64N(int64(end))), []int{1 << 20, 1, 9000, 200_000, math.MaxInt}[i%5]
					to := min(from+batch.Offset(rng.Int64N(40)), end)
					if i == 0 {
						from, to = 0, end
					}
					c.Prefetch(from, end, 300_000)
					if err := c.readTo(t, from, to, maxBytes); err != nil {
						t.Error(err)
					}
				}
			})
		}
		readers.Wait()
		must(t, e.Close())
		if e.reader.Used() != 0 {
			t.Errorf("%d bytes of loads are left", e.reader.Used())
		}
	})
}

// The range begins on the disk, and ends in pages that were never written back.
func TestColdReadOfDirtyPages(t *testing.T) {
	onEachDisk(t, func(t *testing.T, o Options) {
		o.WriteOnceBytes = -1
		c := newColdLog(t, mustOpen(t, o), "t-0", LogOptions{}, 70_000, 70_001)
		c.evict(t)
		c.add(t, 3, 1000, 30_000, 77)
		s, err := c.Read(0, c.EndOffset(), 1<<20)
		must(t, err)
		defer s.Release()
		must(t, c.wrong(s, 0, c.EndOffset(), 1<<20))
		if s.Next() != c.EndOffset() || s.Cold() && s.Buffers() == nil {
			t.Errorf("the read ends at offset %d of %d, or it fell back to the page cache", s.Next(), c.EndOffset())
		}
	})
}

func TestColdReadsServeNoCorruptBytes(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	onEachDisk(t, func(t *testing.T, o Options) {
		e, sizes := mustOpen(t, o), slices.Repeat([]int{50_000}, 24)
		for i, at := range []int64{100, 200_000, 590_000, 600_000 + 100, 600_000 + 400_000} { // sealed, then active
			c := newColdLog(t, e, fmt.Sprint("t-", i), LogOptions{SegmentBytes: 610_000}, sizes...)
			must(t, poke(e.o.FS, partsOf(c.Log)[at/600_000].seg.Path, at%600_000))
			c.evict(t)
			c.Prefetch(0, c.EndOffset(), 160_000)
			if err := c.readTo(t, 0, c.EndOffset(), 160_000); !errors.Is(err, ErrCorrupt) || len(c.Corruptions()) != 1 {
				t.Errorf("byte %d: %v; quarantined: %v", at, err, c.Corruptions())
			}
		}
	})
}

// A small read is verified without the segment's checksums. It must still notice every bit of a header.
func TestSmallReadsServeNoCorruptHeader(t *testing.T) {
	testenv.SkipSlowRace(t)
	for name, segmentBytes := range map[string]int64{"active": 0, "sealed": 20_000} {
		t.Run(name, func(t *testing.T) {
			sizes := []int{100, 4200, 100, 100, 4200, 4200, 100, 100}
			if segmentBytes > 0 {
				sizes = append(sizes, 19_000)
			}
			c := newColdLog(t, mustOpen(t, coldOptions(disk.NewMem(), "/d")), "t-0", LogOptions{SegmentBytes: segmentBytes}, sizes...)
			p, pos := partsOf(c.Log)[0], int64(0)
			for _, b := range c.batches[:8] {
				if !readsSmall(t, c, b) {
					t.Fatalf("the intact batch at offset %d needs its block", b.BaseOffset())
				}
				for bit := range int64(8 * (batch.HeaderSize + 1)) {
					must(t, p.seg.File().WriteVec([][]byte{{b[bit/8] ^ 1<<(bit%8)}}, pos+bit/8))
					if readsSmall(t, c, b) {
						t.Fatalf("bit %d of the batch at offset %d is not noticed", bit, b.BaseOffset())
					}
					must(t, p.seg.File().WriteVec([][]byte{{b[bit/8]}}, pos+bit/8))
				}
				pos += int64(len(b))
			}
		})
	}
}

// The first batch of an epoch has the previous epoch after a bit flip, like the batches before it.
func TestSmallReadsServeNoCorruptEpoch(t *testing.T) {
	c := newColdLog(t, mustOpen(t, coldOptions(disk.NewMem(), "/d")), "t-0", LogOptions{}, 100)
	c.add(t, 7, 100)
	flipped := slices.Clone(c.batches[1])
	flipped.Stamp(flipped.BaseOffset(), 3)
	must(t, partsOf(c.Log)[0].seg.File().WriteVec([][]byte{flipped}, int64(len(c.batches[0]))))
	c.evict(t)
	if err := c.readTo(t, 0, c.EndOffset(), 9000); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the read returns %v", err)
	}
}

// readsSmall reports whether a batch is served without its block.
func readsSmall(t *testing.T, c *coldLog, b batch.Batch) bool {
	w, err := c.segments.window(b.BaseOffset(), c.EndOffset())
	must(t, err)
	defer func() { _ = w.seg.Release() }()
	r := w.coldRead(b.BaseOffset(), 1)
	defer r.cursor.Close()
	s := r.small()
	return s.lo < s.hi
}

func TestASmallReadReadsLittle(t *testing.T) {
	var read atomic.Int64
	o := coldOptions(countReads{disk.NewMem(), &read}, "/d")
	e := mustOpen(t, o)
	c := newColdLog(t, e, "t-0", LogOptions{SegmentBytes: 200_000}, slices.Repeat([]int{4200}, 80)...)
	must(t, e.Close())
	c.Log = mustLog(t, mustOpen(t, o), "t-0", LogOptions{})
	total := int64(0)
	for _, b := range c.batches {
		read.Store(0)
		s, err := c.Read(b.BaseOffset(), c.EndOffset(), 1)
		must(t, err)
		if n := read.Load(); n == 0 || n > 2*4400 {
			t.Errorf("%d bytes are read for the batch at offset %d", n, b.BaseOffset())
		}
		total += read.Load()
		must(t, c.wrong(s, b.BaseOffset(), c.EndOffset(), 1))
		s.Release()
	}
	if n := int64(len(c.batches)); total > (n+4)*4400 {
		t.Errorf("%d bytes are read for %d batches; only a segment's first read needs the batch before it", total, n)
	}
}

// stalling is a disk whose next reads of segments can be held up.
type stalling struct {
	disk.FS
	reads, left atomic.Int64
	resume      chan struct{}
}

func newStalling() *stalling {
	s := &stalling{resume: make(chan struct{})}
	s.FS = disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "read" && path.Ext(name) == segment.Suffix {
			s.reads.Add(1)
			if s.left.Add(-1) >= 0 {
				<-s.resume
			}
		}
		return nil
	})
	return s
}

func (s *stalling) stall(reads int64) {
	s.reads.Store(0)
	s.left.Store(reads)
}

func TestColdReadsOverlapAndAreReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newStalling()
		e := mustOpen(t, coldOptions(d.FS, "/d"))
		var logs []*coldLog
		for i := range 8 {
			logs = append(logs, newColdLog(t, e, fmt.Sprint("t-", i), LogOptions{}, 140_000, 140_000, 140_000, 140_000))
		}
		d.stall(math.MaxInt64)
		for _, c := range logs {
			c.Prefetch(0, 8, 150_000) // two batches, because the first has no index entry
		}
		synctest.Wait()
		if d.reads.Load() != 8 {
			t.Errorf("%d reads are in flight for 8 logs", d.reads.Load())
		}
		close(d.resume)
		for round := range int64(4) {
			for _, c := range logs {
				s, err := c.Read(batch.Offset(2*round), 8, 150_000)
				must(t, errors.Join(err, c.wrong(s, batch.Offset(2*round), 8, 150_000)))
				s.Release()
			}
			synctest.Wait()
			if d.reads.Load() != 8*min(round+1, 2) {
				t.Errorf("%d reads after round %d, want one for each log, and then one that reads ahead", d.reads.Load(), round)
			}
		}
		must(t, e.Close())
	})
}

func TestColdReadsYieldToAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newStalling()
		e := mustOpen(t, coldOptions(d.FS, "/d"))
		c := newColdLog(t, e, "t-0", LogOptions{}, slices.Repeat([]int{500_000}, 12)...)
		d.stall(math.MaxInt64)
		c.Prefetch(0, 24, 8<<20)
		synctest.Wait()
		if d.reads.Load() > 6 {
			t.Errorf("%d reads of 12 are in flight just after an append", d.reads.Load())
		}
		time.Sleep(time.Second)
		c.Prefetch(0, 24, 8<<20)
		synctest.Wait()
		if d.reads.Load() < 12 {
			t.Errorf("%d reads of 12 are in flight without appends", d.reads.Load())
		}
		close(d.resume)
		must(t, e.Close())
	})
}

func TestColdReadMemoryIsBoundedAndReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := coldOptions(disk.NewMem(), "/d")
		o.ColdReadBytes = 1 << 20
		e := mustOpen(t, o)
		c := newColdLog(t, e, "t-0", LogOptions{}, slices.Repeat([]int{140_000}, 20)...)
		var spans []Span
		for from := batch.Offset(0); from < 40; from += 2 { // a client that does not read its responses
			s, err := c.Read(from, 40, 150_000)
			must(t, err)
			spans = append(spans, s)
		}
		if used := e.reader.Used(); used > 1<<20 || spans[0].Buffers() == nil || spans[19].Buffers() != nil || spans[0].Loan() != nil {
			t.Errorf("%d bytes are in use, the last read did not fall back to the file, or memory that is reused was lent", used)
		}
		for i := range spans {
			must(t, c.wrong(spans[i], batch.Offset(2*i), 40, 150_000))
			spans[i].Release()
		}
		c.Prefetch(0, 40, 150_000) // for a reader that never comes
		time.Sleep(time.Minute)
		if e.reader.Used() != 0 || e.reader.Trim() {
			t.Error("an idle engine holds memory for reads")
		}
		last, err := c.Read(0, 40, 150_000)
		must(t, errors.Join(err, e.Close(), c.wrong(last, 0, 40, 150_000)))
		last.Release()
	})
}

// Each read ends a little before its load does. Those loads together are larger than the memory.
func TestReadersOfManyLogsLeaveMemoryForTheNextRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logCount, batches, maxBytes = 24, 60, 200_000
		o := coldOptions(disk.NewMem(), "/d")
		o.ColdReadBytes = 4 << 20
		e := mustOpen(t, o)
		var logs []*coldLog
		for i := range logCount {
			logs = append(logs, newColdLog(t, e, fmt.Sprint("t-", i), LogOptions{}, slices.Repeat([]int{15_000}, batches)...))
		}
		const end = 2 * (batches - 5)
		for from, next := batch.Offset(0), batch.Offset(0); from < end; from = next {
			for _, c := range logs {
				s, err := c.Read(from, end, maxBytes)
				must(t, errors.Join(err, c.wrong(s, from, end, maxBytes)))
				if s.Buffers() == nil {
					t.Errorf("%s: the read from offset %d fell back to the page cache", c.name, from)
				}
				next = s.Next()
				s.Release()
			}
		}
		synctest.Wait()
		if e.reader.Used() != 0 {
			t.Errorf("readers that have caught up hold %d bytes", e.reader.Used())
		}
		must(t, e.Close())
	})
}

// A read that is in flight or ahead must not serve removed batches to a later request, or blame the disk for them.
func TestColdReadDuringTruncation(t *testing.T) {
	for name, high := range map[string]batch.Offset{"in place": 0, "in a copy": 20} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newStalling()
				e := mustOpen(t, coldOptions(d.FS, "/d"))
				c := newColdLog(t, e, "t-0", LogOptions{Replicated: true}, slices.Repeat([]int{70_000}, 10)...)
				c.Log.SetHighWatermark(high)
				before := &coldLog{Log: c.Log, batches: slices.Clone(c.batches)}
				c.Prefetch(12, 20, 150_000)
				synctest.Wait()
				d.stall(1)
				var reader sync.WaitGroup
				reader.Go(func() {
					s, err := c.Read(2, 20, 300_000)
					defer s.Release()
					if err == nil {
						if before.wrong(s, 2, 20, 300_000) != nil && c.wrong(s, 2, 20, 300_000) != nil {
							t.Error("the read returns neither the old batches nor the new ones")
						}
					}
				})
				synctest.Wait()
				must(t, c.Truncate(6))
				c.batches = c.batches[:3]
				c.w.Flushed(6)
				c.add(t, 4, slices.Repeat([]int{70_000}, 7)...)
				close(d.resume)
				reader.Wait()
				must(t, errors.Join(c.readTo(t, 12, 20, 150_000), c.readTo(t, 0, 20, 300_000)))
				if found := c.Corruptions(); len(found) > 0 {
					t.Errorf("quarantined: %v", found)
				}
				must(t, e.Close())
			})
		})
	}
}

// A direct read opens its file by name, which compaction has given to another file by then.
func TestColdReadDuringCompaction(t *testing.T) {
	var stall atomic.Bool
	stalled, resume := make(chan struct{}), make(chan struct{})
	o := coldOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "open" && name == firstSegment && stall.Swap(false) {
			close(stalled)
			<-resume
		}
		return nil
	}), "/d")
	o.CleanBytesPerSecond = 1 << 40
	var clock atomic.Int64
	o.Now = func() time.Time { return time.UnixMilli(1_900_000_000_000 + clock.Load()) }
	e, c := mustOpen(t, o), &coldLog{w: newWatcher()}
	c.Log = mustLog(t, e, "t-0", LogOptions{Observer: c.w, Compact: true, SegmentBytes: 400_000, MinCompactionLag: time.Second})
	for i := range 9 {
		b := keyed(fmt.Sprint(i%6), strings.Repeat(fmt.Sprint(i), 50_000), 1_900_000_000_000)
		appendAll(t, c.Log, c.w, slices.Clone(b))
		b.Stamp(batch.Offset(i), 3)
		c.batches = append(c.batches, b)
	}
	c.add(t, 3)
	stall.Store(true)
	var reader sync.WaitGroup
	reader.Go(func() {
		s, err := c.Read(3, 9, 200_000)
		if err = errors.Join(err, c.wrong(s, 3, 9, 200_000)); err != nil {
			t.Error(err)
		}
		s.Release()
	})
	<-stalled
	clock.Store(60_000)
	compactNow(t, e, c.Log)
	close(resume)
	reader.Wait()
	if _, records := latest(t, c.Log); records != 8 || len(c.Corruptions()) > 0 {
		t.Errorf("%d records after the compaction; quarantined: %v", records, c.Corruptions())
	}
}

func TestColdReadWhenTheDiskFails(t *testing.T) {
	for failure, corrupt := range map[disk.Op]bool{"open": false, "read": true} {
		var failing atomic.Bool
		e := mustOpen(t, coldOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if op != failure || name != firstSegment || !failing.Load() {
				return nil
			}
			return map[disk.Op]error{"open": syscall.EMFILE, "read": syscall.EIO}[op]
		}), "/d"))
		c := newColdLog(t, e, "t-0", LogOptions{}, 200_000, 200_000)
		failing.Store(true)
		if err := c.readTo(t, 0, 4, 1<<20); errors.Is(err, ErrCorrupt) != corrupt || (err != nil) != corrupt || e.Err() != nil {
			t.Errorf("a failed %s: the read returns %v, and the engine %v", failure, err, e.Err())
		}
	}
}

// Only the buffered batches, which no cache holds here, may come from the disk.
func TestAColdReadContinuesInTheCache(t *testing.T) {
	o := coldOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes, o.GroupBytes = 200_000, 16<<20, 1<<20
	e := mustOpen(t, o)
	c := newColdLog(t, e, "t-0", LogOptions{SegmentBytes: 8 << 20})
	for _, size := range []int{300_000, 100, 60_000, 300_000, 300_000, 100, 300_000, 100} {
		c.addCached(t, 3, size)
	}
	c.evict(t)
	from, end := c.batches[1].BaseOffset(), c.EndOffset()
	s, err := c.Read(from, end, 2<<20)
	must(t, err)
	must(t, c.wrong(s, from, end, 2<<20))
	if loaded := e.reader.Used(); !s.Cold() || s.Next() != c.batches[4].NextOffset() || loaded > 700_000 {
		t.Errorf("the read ends at offset %d, and has loaded %d bytes; cold: %v", s.Next(), loaded, s.Cold())
	}
	s.Release()
	for from := range end {
		for _, maxBytes := range []int{1, 100_000, 400_000, 2 << 20} {
			c.evict(t)
			must(t, c.readTo(t, from, min(from+7, end), maxBytes))
		}
	}
}
