package tail

import (
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// Length is the number of batches tracked for each log, at 64 bytes each.
const Length = 128

// directBytesPerEntry is how many direct bytes let AddDirect keep one entry. It bounds the memory of those entries
// to a twentieth of the cache.
const directBytesPerEntry = 1 << 10

// Entry is one batch.
type Entry struct {
	Base, Next batch.Offset // [Base, Next)
	Segment    batch.Offset // base offset of the batch's segment
	Position   int64        // byte position of the batch in that segment
	Size       int32        // bytes
	Ref        Ref          // zero if the bytes are not cached
}

// Recent tracks the newest batches of one log. The zero value is empty, and allocates on the first Add. The log's lock
// guards it.
type Recent struct {
	ring  []Entry
	first int // index of the oldest
	n     int

	Direct Extents // flushed batches that bypassed the page cache, and the buffered ones just before them
}

// Add records a batch that became readable. A batch that does not follow the last one clears the earlier entries (T4).
func (r *Recent) Add(e Entry) {
	if r.n > 0 && r.at(r.n-1).Next != e.Base {
		r.n = 0
	}
	if len(r.ring) < Length && r.n == len(r.ring) {
		r.grow()
	}
	if r.n == len(r.ring) {
		r.first = (r.first + 1) % len(r.ring)
		r.n--
	}
	r.ring[(r.first+r.n)%len(r.ring)] = e
	r.n++
}

// grow doubles the ring. It starts small because most logs are idle.
func (r *Recent) grow() {
	bigger := make([]Entry, min(max(2*len(r.ring), 8), Length))
	for i := range r.n {
		bigger[i] = *r.at(i)
	}
	r.ring, r.first = bigger, 0
}

func (r *Recent) at(i int) *Entry { return &r.ring[(r.first+i)%len(r.ring)] }

// Clear removes all entries and extents.
func (r *Recent) Clear() { r.n, r.Direct = 0, nil }

// AddDirect records batches that bypassed the page cache. It clears the entries, which imply that the page cache has
// their bytes: a direct write evicts the page that it shares with them.
//
// The newest run of cached entries becomes extents. Otherwise a consumer that is slightly behind would get a short read
// at each switch between the two ways to write, then wait for the disk, and so fall further behind.
func (r *Recent) AddDirect(xs []Extent) {
	bytes := 0
	for _, x := range xs {
		bytes += x.ref.Bytes()
	}
	first := r.n
	for first > max(r.n-bytes/directBytesPerEntry, 0) && !r.at(first-1).Ref.evicted() {
		first--
	}

	for i := first; i < r.n; i++ {
		e := r.at(i)
		r.Direct = append(r.Direct, Extent{Base: e.Base, Next: e.Next, ref: e.Ref, buffered: true})
	}
	r.n = 0
	r.Direct.Add(xs...)
}

// Len returns the number of entries.
func (r *Recent) Len() int { return r.n }

// Find returns the index of the entry that holds offset, if any.
func (r *Recent) Find(offset batch.Offset) (i int, ok bool) {
	if r.n == 0 || offset < r.at(0).Base || offset >= r.at(r.n-1).Next {
		return 0, false
	}
	return sort.Search(r.n, func(i int) bool { return r.at(i).Next > offset }), true
}

// Get returns entry i, where 0 is the oldest.
func (r *Recent) Get(i int) Entry { return *r.at(i) }
