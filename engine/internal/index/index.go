package index

import (
	"errors"
	"fmt"
	"math"
	"path"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// The suffixes of the files' names, after the base offset.
const (
	OffsetSuffix = ".index"
	TimeSuffix   = ".timeindex"
)

// DefaultInterval is Kafka's index.interval.bytes.
const DefaultInterval = 4096

// ErrCorrupt means that an index file does not match its segment. Rebuild it from the .log.
var ErrCorrupt = errors.New("index is corrupt")

// NoTime is the timestamp of a batch without timestamps, and the newest time of an empty segment.
const NoTime = -1

// Index is the lookup interface of both forms. On error the position is 0, which is correct but slow (I1).
type Index interface {
	// FloorOffset is the position of an indexed batch at or before the one that holds offset.
	FloorOffset(offset batch.Offset) (pos int64, err error)
	// FloorPosition is the position of the last indexed batch that begins at or before pos.
	FloorPosition(pos int64) (int64, error)
	// FloorTime is the position of an indexed batch at or before the first one with a timestamp of at least ms.
	FloorTime(ms int64) (int64, error)
}

var (
	_ Index = (*Heap)(nil)
	_ Index = (*Files)(nil)
)

// Stamp is the largest time of a segment and the first batch that has it.
type Stamp struct {
	Time int64 // ms; NoTime: there is none
	Base batch.Offset
	Pos  int64
}

// Point is an index entry in neutral form. The batch that ends at offset Last begins at Pos. Up to there the largest
// timestamp is Newest (ms), first seen in the batch that ends at NewestLast.
type Point struct {
	Last       batch.Offset
	Pos        int64
	Newest     int64
	NewestLast batch.Offset
}

// Entry says that the batch at Pos ends at offset Last.
type Entry struct {
	Last batch.Offset
	Pos  int64
}

// Tracker decides which batches to index, as Kafka does. It must see every batch of a segment from byte 0 on.
type Tracker struct {
	interval   int64
	indexed    int64 // position of the last batch with an entry
	newest     Stamp
	newestLast batch.Offset
}

// NewTracker returns a Tracker for an empty segment. An interval below 1 byte means DefaultInterval.
func NewTracker(interval int64) Tracker {
	if interval < 1 {
		interval = DefaultInterval
	}
	return Tracker{interval: interval, newest: Stamp{Time: NoTime}}
}

// Observe processes the header of the batch at pos. If due is true, p must be indexed.
func (t *Tracker) Observe(h batch.Batch, pos int64) (p Point, due bool) {
	t.ObserveTime(h, pos)
	if pos-t.indexed <= t.interval {
		return Point{}, false
	}
	t.indexed = pos
	return Point{Last: h.LastOffset(), Pos: pos, Newest: t.newest.Time, NewestLast: t.newestLast}, true
}

// ObserveTime updates only the largest timestamp.
func (t *Tracker) ObserveTime(h batch.Batch, pos int64) {
	if ms := h.MaxTimestamp(); ms > t.newest.Time {
		t.newest, t.newestLast = Stamp{Time: ms, Base: h.BaseOffset(), Pos: pos}, h.LastOffset()
	}
}

// Newest returns the largest timestamp so far and its batch.
func (t *Tracker) Newest() Stamp { return t.newest }

// NewestLast is the last offset of the batch that Newest names.
func (t *Tracker) NewestLast() batch.Offset { return t.newestLast }

// Heap is the index of an active segment, guarded by its owner's lock. Its entries are in fixed chunks, so it grows
// without copying or slack: 8.2 bytes per entry, at most 2.1 MiB per GiB of log at Kafka's interval.
type Heap struct {
	Tracker
	base   batch.Offset
	chunks []*chunk
	n      int // entries
}

// chunk is a run of entries, 1 KiB in all (a size class of Go's allocator).
type chunk struct {
	newest  int64 // largest timestamp, in ms, up to the batch of the first entry
	entries [chunkEntries]entry
}

const chunkEntries = 127

// entry maps the batch that ends at offset base+last to pos.
type entry struct {
	last, pos uint32
}

// NewHeap returns an empty index. An interval below 1 byte means DefaultInterval.
func NewHeap(base batch.Offset, interval int64) Heap {
	return Heap{Tracker: NewTracker(interval), base: base}
}

// Add processes the header of the next batch, which begins at pos.
func (x *Heap) Add(h batch.Batch, pos int64) {
	p, due := x.Observe(h, pos)
	if !due {
		return
	}
	if x.n%chunkEntries == 0 {
		x.chunks = append(x.chunks, &chunk{newest: p.Newest})
	}
	*x.at(x.n) = entry{last: relative(x.base, p.Last), pos: uint32(p.Pos)}
	x.n++
}

func (x *Heap) at(i int) *entry { return &x.chunks[i/chunkEntries].entries[i%chunkEntries] }

// Len is the number of entries.
func (x *Heap) Len() int { return x.n }

// FloorOffset implements Index.
func (x *Heap) FloorOffset(offset batch.Offset) (int64, error) {
	return x.floor(sort.Search(x.n, func(i int) bool { return x.base+batch.Offset(x.at(i).last) > offset })), nil
}

// FloorPosition implements Index.
func (x *Heap) FloorPosition(pos int64) (int64, error) {
	return x.floor(sort.Search(x.n, func(i int) bool { return int64(x.at(i).pos) > pos })), nil
}

// FloorTime implements Index with the precision of a chunk. Time lookups in the active segment are rare, and a
// timestamp per entry would double the index.
func (x *Heap) FloorTime(ms int64) (int64, error) {
	i := sort.Search(len(x.chunks), func(i int) bool { return x.chunks[i].newest >= ms })
	if i == 0 {
		return 0, nil
	}
	return int64(x.chunks[i-1].entries[0].pos), nil
}

// Ceiling returns the first entry that is at or above both offset and pos; ok is false if there is none.
func (x *Heap) Ceiling(offset batch.Offset, pos int64) (e Entry, ok bool) {
	at := func(i int) Entry { return Entry{x.base + batch.Offset(x.at(i).last), int64(x.at(i).pos)} }
	i := sort.Search(x.n, func(i int) bool { return at(i).Last >= offset && at(i).Pos >= pos })
	if i == x.n {
		return e, false
	}
	return at(i), true
}

// floor is the position of the entry before the i-th.
func (x *Heap) floor(i int) int64 {
	if i == 0 {
		return 0
	}
	return int64(x.at(i - 1).pos)
}

func offsetName(dir string, base batch.Offset) string { return fileName(dir, base, OffsetSuffix) }
func timeName(dir string, base batch.Offset) string   { return fileName(dir, base, TimeSuffix) }

func fileName(dir string, base batch.Offset, suffix string) string {
	return path.Join(dir, fmt.Sprintf("%020d%s", base, suffix))
}

// relative returns an offset relative to base, as the files store it. Every offset of a segment fits.
func relative(base, offset batch.Offset) uint32 {
	if offset < base || offset-base > math.MaxInt32 {
		panic(fmt.Sprintf("index of segment %d: offset %d does not fit", base, offset))
	}
	return uint32(offset - base)
}
