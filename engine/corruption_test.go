package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/tools/testenv"
)

// worn is a disk whose bad pages cannot be read until they are written whole, like a drive that remaps sectors.
type worn struct {
	disk.FS
	mu  sync.Mutex
	bad map[string]int64 // a page of each file
}

func (d *worn) Open(name string) (disk.File, error)   { return d.file(name, d.FS.Open) }
func (d *worn) Create(name string) (disk.File, error) { return d.file(name, d.FS.Create) }

func (d *worn) file(name string, open func(string) (disk.File, error)) (disk.File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return wornFile{f, d, name}, nil
}

type wornFile struct {
	disk.File
	d    *worn
	name string
}

// overlaps returns the file's bad page if n bytes at off touch it. The caller holds the lock.
func (f wornFile) overlaps(off int64, n int) (page int64, ok bool) {
	page, ok = f.d.bad[f.name]
	return page, ok && off < page+disk.PageSize && page < off+int64(n)
}

func (f wornFile) ReadAt(p []byte, off int64) (int, error) {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if _, bad := f.overlaps(off, len(p)); bad {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func (f wornFile) WriteVec(bufs [][]byte, off int64) error {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	n := len(bytes.Join(bufs, nil))
	if page, bad := f.overlaps(off, n); bad {
		if off > page || off+int64(n) < page+disk.PageSize {
			return syscall.EIO // the kernel must read the rest of the page
		}
		delete(f.d.bad, f.name)
	}
	return f.File.WriteVec(bufs, off)
}

func (f wornFile) Truncate(size int64) error {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if page, ok := f.d.bad[f.name]; ok && size <= page {
		delete(f.d.bad, f.name)
	}
	return f.File.Truncate(size)
}

// copyOf is one replica of a log with sealed segments and an active one.
type copyOf struct {
	*Log
	disk *worn
	want []byte
}

var repairOptions = LogOptions{SegmentBytes: 300_000, IndexIntervalBytes: 1000, Replicated: true}

// newCopy returns a replica of the log that a seed determines. It has no cache, so every read is from its files.
func newCopy(t *testing.T, fs disk.FS, seed uint64) copyOf {
	d := &worn{FS: fs, bad: map[string]int64{}}
	o, lo, w := smallOptions(d, "/d"), repairOptions, newWatcher()
	o.CacheBytes, o.LargeCacheBytes, lo.Observer = -1, -1, w
	l := mustLog(t, mustOpen(t, o), "t-0", lo)
	rng := rand.New(rand.NewPCG(seed, 0))
	for i := 0; l.SizeBytes() < 750_000; i++ {
		size := []int{50, 3000, 20_000, 90_000}[rng.IntN(4)]
		appendAll(t, l, w, makeBatch(fmt.Sprint(i, strings.Repeat("x", size/2)), 2, 0))
	}
	l.SetHighWatermark(l.EndOffset())
	if err := l.e.checkpoints.await(); err != nil {
		t.Fatal(err)
	}
	awaitSealed(t, l)
	want, err := bytesOf(l, 0)
	if err != nil {
		t.Fatal(err)
	}
	return copyOf{l, d, want}
}

func (c copyOf) source(from, end batch.Offset) []byte {
	return c.Log.Salvage(from, end, 50_000)
}

// damages are the ways in which a byte of a segment goes bad.
var damages = map[string]func(c copyOf, name string, at int64) error{
	"flipped":   func(c copyOf, name string, at int64) error { return poke(c.disk, name, at) },
	"cut short": func(c copyOf, name string, at int64) error { return cutTo(c.disk, name, at) },
	"unreadable": func(c copyOf, name string, at int64) error {
		c.disk.mu.Lock()
		defer c.disk.mu.Unlock()
		c.disk.bad[name] = at &^ (disk.PageSize - 1)
		return nil
	},
}

// mustStopAtDamage reads the log as a consumer does. It must get a prefix of the original bytes, and then ErrCorrupt.
func (c copyOf) mustStopAtDamage(t *testing.T, maxBytes int) {
	t.Helper()
	var got []byte
	for from := batch.Offset(0); from < c.EndOffset(); {
		span, err := c.Read(from, c.EndOffset(), maxBytes)
		if errors.Is(err, ErrCorrupt) && len(c.Corruptions()) > 0 {
			return
		}
		if err == nil {
			got, err = span.AppendTo(got)
		}
		span.Release()
		if err != nil || span.Next() <= from || !bytes.HasPrefix(c.want, got) {
			t.Fatalf("the read at offset %d returned wrong bytes, or none: %v", from, err)
		}
		from = span.Next()
	}
	t.Fatal("the damage went unnoticed")
}

func (c copyOf) mustBeIntact(t *testing.T) {
	t.Helper()
	found, err := c.Verify(nil)
	if err != nil || len(found) > 0 || c.e.CorruptRanges() != 0 {
		t.Fatalf("%d corrupt ranges remain: %v, %v", c.e.CorruptRanges(), found, err)
	}
	if got, err := bytesOf(c.Log, 0); err != nil || !bytes.Equal(got, c.want) {
		t.Fatalf("the repaired log differs: %v", err)
	}
}

func TestDamageIsNeverServedAndIsRepaired(t *testing.T) {
	testenv.SkipSlowRace(t)
	seed := testenv.Seed(0)
	t.Log("seed", seed)
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			a, b := newCopy(t, disk.NewMem(), seed), newCopy(t, disk.NewMem(), seed)
			for range testenv.Size(60, 2000) {
				parts := partsOf(a.Log)
				p := parts[rng.IntN(len(parts))].seg
				if p.Size() == 0 {
					continue
				}
				at := rng.Int64N(p.Size())
				switch rng.IntN(4) {
				case 0: // in a header, where the batch's CRC does not reach
					at = p.FloorPosition(at) + rng.Int64N(batch.PrefixSize)
				case 1:
					at = p.Size() - 1
				}
				if err := damage(a, p.Path, at); err != nil {
					t.Fatal(err)
				}
				a.mustStopAtDamage(t, []int{1, 30_000, 1 << 20}[rng.IntN(3)])
				for len(a.Corruptions()) > 0 { // a read finds only the first range
					written, err := a.Log.Repair(b.source)
					if err != nil || name == "flipped" && written > 200_000 {
						t.Fatalf("byte %d of %s: wrote %d bytes: %v", at, p.Path, written, err)
					}
					if _, err := a.Verify(nil); err != nil {
						t.Fatal(err)
					}
				}
				a.mustBeIntact(t)
			}
		})
	}
}

// In this log, a batch begins just before the end of a checked block, so the search for it reads into the next block.
func TestUnreadablePageAfterAHeaderIsQuarantined(t *testing.T) {
	c := newCopy(t, disk.NewMem(), 3174200397408293999)
	if err := damages["unreadable"](c, partsOf(c.Log)[1].seg.Path, 132<<10); err != nil {
		t.Fatal(err)
	}
	c.mustStopAtDamage(t, 1)
}

// Three replicas are corrupt in the same block, each in another batch, and one of them in a batch's leader epoch.
func TestReplicasRepairEachOther(t *testing.T) {
	var all []copyOf
	for i := range 3 {
		w := newWatcher()
		o := repairOptions
		o.Observer, o.SegmentBytes = w, 20_000
		d := &worn{FS: disk.NewMem()}
		l := mustLog(t, mustOpen(t, smallOptions(d, "/d")), "t-0", o)
		for range 30 {
			appendAll(t, l, w, makeBatch(strings.Repeat("x", 1000), 1, 0))
		}
		awaitSealed(t, l)
		want, _ := bytesOf(l, 0)
		size := len(stored(t, l, 0))
		if err := poke(d, partsOf(l)[0].seg.Path, int64([]int{size + 500, 3*size + 13, 5*size + 500}[i])); err != nil {
			t.Fatal(err)
		}
		if found, _ := l.Verify(nil); len(found) != 1 {
			t.Fatal(found)
		}
		all = append(all, copyOf{l, d, want})
	}
	for i, c := range all {
		if _, err := c.Log.Repair(all[(i+1)%3].source, all[(i+2)%3].source); err != nil {
			t.Fatal(i, err)
		}
		c.mustBeIntact(t)
	}
}

// A source with other records at the same offsets changes nothing.
func TestRepairRefusesOtherRecords(t *testing.T) {
	a, other := newCopy(t, disk.NewMem(), 1), newCopy(t, disk.NewMem(), 2)
	for _, p := range partsOf(a.Log) {
		if err := poke(a.disk, p.seg.Path, p.seg.Size()/2); err != nil {
			t.Fatal(err)
		}
	}
	found, _ := a.Verify(nil)
	written, err := a.Log.Repair(other.source, func(_, _ batch.Offset) []byte { return []byte("garbage") })
	if written != 0 || !errors.Is(err, ErrNoIntactCopy) || len(a.Corruptions()) != len(found) || len(found) < 3 {
		t.Errorf("wrote %d bytes, and %d of %d ranges remain: %v", written, len(a.Corruptions()), len(found), err)
	}
}

// A replica whose sealed segment is cut short opens, and a power cut during its repair loses nothing more.
func TestPowerCutDuringRepair(t *testing.T) {
	b := newCopy(t, disk.NewMem(), 1)
	cutEverywhere(t, func(fs disk.FS) (*Log, func() error) {
		a := newCopy(t, fs, 1)
		name := partsOf(a.Log)[0].seg.Path
		if err := errors.Join(a.e.Close(), cutTo(fs, name, 100_000)); err != nil {
			t.Fatal(err)
		}
		snapshot, err := fs.Open("/d/t-0/" + logstate.SnapshotFile) // the engine leaves its write-back to the kernel
		if err != nil || errors.Join(snapshot.Sync(), snapshot.Close(), fs.SyncDir("/d/t-0")) != nil {
			t.Fatal("cannot sync the state snapshot:", err)
		}
		l := mustLog(t, mustOpen(t, smallOptions(fs, "/d")), "t-0", repairOptions)
		if found := l.Corruptions(); len(found) != 1 {
			t.Fatalf("after opening: %v", found)
		}
		return l, func() error { _, err := l.Repair(b.source); return err }
	}, func(e *Engine, done bool) {
		a := copyOf{Log: mustLog(t, e, "t-0", repairOptions), want: b.want}
		if found, err := a.Verify(nil); err != nil || done && len(found) > 0 {
			t.Fatalf("the repair was not durable: %v, %v", found, err)
		}
		if _, err := a.Log.Repair(b.source); err != nil {
			t.Fatal(err)
		}
		a.mustBeIntact(t)
	})
}

// Compaction must neither give corrupt batches a new seal nor fail the disk.
func TestCompactionStopsAtDamage(t *testing.T) {
	testenv.SkipSlowRace(t)
	for name, damage := range damages {
		for _, at := range []int64{5, 7, 13, 200} { // of a batch: in its offset, its epoch and its records
			t.Run(fmt.Sprint(name, at), func(t *testing.T) {
				a := newCopy(t, disk.NewMem(), 1)
				p := partsOf(a.Log)[0].seg
				if err := damage(a, p.Path, p.FloorPosition(p.Size()/2)+at); err != nil {
					t.Fatal(err)
				}
				o := *a.opts()
				o.Compact, o.MinDirtyRatio = true, 0.01
				if err := a.SetOptions(o); err != nil {
					t.Fatal(err)
				}
				m, _ := a.locks.lockMaintenance()
				m.reportCompaction(m.compact(new(compaction)))
				m.unlock()
				if a.e.Err() != nil || len(a.Corruptions()) == 0 || partsOf(a.Log)[0].seg != p {
					t.Fatalf("corrupt ranges %v; the engine: %v", a.Corruptions(), a.e.Err())
				}
			})
		}
	}
}

// Trimming is the remedy for records without an intact copy. Their segment remains, but no longer counts as corrupt.
func TestTrimEndsCorruption(t *testing.T) {
	a := newCopy(t, disk.NewMem(), 1)
	if err := poke(a.disk, partsOf(a.Log)[0].seg.Path, 100); err != nil {
		t.Fatal(err)
	}
	found, _ := a.Verify(nil)
	if _, err := a.Log.Repair(); len(found) != 1 || !errors.Is(err, ErrNoIntactCopy) {
		t.Fatal(found, err)
	}
	for _, step := range []struct {
		to     batch.Offset
		ranges int
	}{{found[0].Next - 1, 1}, {found[0].Next, 0}} {
		if err := a.Trim(step.to); err != nil {
			t.Fatal(err)
		}
		left, _ := a.Verify(nil)
		_, err := a.Log.Repair()
		a.e.housekeeper.recountCorruption()
		if len(left) != step.ranges || a.e.CorruptRanges() != step.ranges || (err != nil) != (step.ranges > 0) {
			t.Errorf("trimmed to %d: %d ranges, %v; Repair: %v", step.to, a.e.CorruptRanges(), left, err)
		}
	}
	if rest, err := bytesOf(a.Log, found[0].Next); err != nil || len(rest) == 0 || !bytes.HasSuffix(a.want, rest) {
		t.Errorf("the remaining %d bytes differ: %v", len(rest), err)
	}
	if at, _, err := a.OffsetForTime(0); err != nil || at.Offset != found[0].Next {
		t.Errorf("the oldest record is %+v: %v", at, err)
	}
}

// A segment that is too long verifies, but cannot be sealed. Repair must not release it again and again.
func TestRepairGivesUpOnOverlongSegment(t *testing.T) {
	w, o, fs := newWatcher(), repairOptions, disk.NewMem()
	o.Observer, o.SegmentBytes = w, 20_000
	l := mustLog(t, mustOpen(t, smallOptions(fs, "/d")), "t-0", o)
	if err := cutTo(fs, partsOf(l)[0].seg.Path, 100_000); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 8000), 1, 0))
	}
	if err := l.writePending(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{nil, ErrCorrupt} {
		<-l.e.CorruptionFound()
		if _, err := l.Repair(); !errors.Is(err, want) {
			t.Fatalf("Repair returned %v, want %v", err, want)
		}
	}
}

// A follower that finds corruption only when it truncates is repaired too.
func TestTruncationQuarantinesDamage(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			a, b := newCopy(t, disk.NewMem(), 1), newCopy(t, disk.NewMem(), 1)
			p := partsOf(a.Log)[0].seg
			if err := damage(a, p.Path, 100); err != nil {
				t.Fatal(err)
			}
			if err := a.Truncate(p.Next() - 1); !errors.Is(err, ErrCorrupt) || len(a.Corruptions()) == 0 {
				t.Fatalf("corrupt ranges %v after: %v", a.Corruptions(), err)
			}
			for len(a.Corruptions()) > 0 { // each attempt finds only one range
				if _, err := a.Log.Repair(b.source); err != nil {
					t.Fatal(err)
				}
				if err := a.Truncate(p.Next() - 1); err != nil && len(a.Corruptions()) == 0 {
					t.Fatal(err)
				}
			}
			if a.EndOffset() >= p.Next() {
				t.Errorf("the log still ends at %d", a.EndOffset())
			}
		})
	}
}

// A reader that starts next to a corrupt header gets the batch that it asked for, although the index points before that
// header.
func TestReadsBesideCorruptHeader(t *testing.T) {
	a, b := newCopy(t, disk.NewMem(), 1), newCopy(t, disk.NewMem(), 1)
	for _, p := range partsOf(a.Log) {
		err := p.seg.Walk(0, p.seg.Size(), func(pos int64, h batch.Batch, _ int64) bool {
			from := h.NextOffset()
			if from == a.EndOffset() {
				return false
			}
			if err := poke(a.disk, p.seg.Path, pos+7); err != nil { // in the base offset, which the CRC omits
				t.Fatal(err)
			}
			span, err := a.Read(from, a.EndOffset(), 1)
			got, _ := span.AppendTo(nil)
			span.Release()
			quarantined := slices.ContainsFunc(a.Corruptions(), func(d Corruption) bool { return d.First <= from && from < d.Next })
			if !quarantined && !bytes.Equal(got, stored(t, b.Log, from)) {
				t.Errorf("the read at offset %d returned %d wrong bytes: %v", from, len(got), err)
			}
			if err := poke(a.disk, p.seg.Path, pos+7); err != nil {
				t.Fatal(err)
			}
			_, err = a.Log.Repair()
			return err == nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	a.mustBeIntact(t)
}

// The read passes corrupt records in one block, and must still notice a corrupt offset in the next.
func TestCorruptOffsetBehindCorruptRecordsIsNotServed(t *testing.T) {
	mem, w := disk.NewMem(), newWatcher()
	l := mustLog(t, mustOpen(t, smallOptions(mem, "/d")), "t-0", LogOptions{Observer: w, IndexIntervalBytes: 1 << 20})
	for range 12 {
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 40_000), 1, 0))
	}
	must(t, l.writePending()) // the segment is written after the acknowledgement
	size, name := int64(len(stored(t, l, 0))), partsOf(l)[0].seg.Path
	if err := errors.Join(poke(mem, name, 500), poke(mem, name, 2*size+13)); err != nil { // the third batch's leader epoch
		t.Fatal(err)
	}
	span, err := l.Read(2, 12, 1)
	span.Release()
	if !errors.Is(err, ErrCorrupt) {
		t.Errorf("a batch with a changed header was served: %v", err)
	}
}
