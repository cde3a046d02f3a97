package tail

import (
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// Extent describes consecutive whole batches of one log that lie back to back in a Cache.
type Extent struct {
	Base, Next batch.Offset // [Base, Next)
	ref        Ref
	// buffered means that the batches were written through the page cache. Such an extent is kept only to lead a
	// reader to the direct extent that follows it.
	buffered bool
}

// Extent describes the batches with offsets [base, next) in bytes that the caller holds in this chunk.
func (ch *Chunk) Extent(held []byte, base, next batch.Offset) Extent {
	return Extent{Base: base, Next: next, ref: ch.Ref(held)}
}

// Extents is a list of extents in offset order. There may be gaps between them. The log's lock guards it.
type Extents []Extent

// Add appends extents and prunes the list, so that the size of the cache bounds its length.
func (xs *Extents) Add(more ...Extent) {
	xs.Prune()
	*xs = append(*xs, more...)
}

// Prune drops evicted extents from the front, and frees the list if none is left. Buffered extents go with the direct one
// that follows them, because they can be in another Cache, which evicts nothing while only large batches arrive.
func (xs *Extents) Prune() {
	for {
		i := slices.IndexFunc(*xs, func(x Extent) bool { return !x.buffered })
		if i < 0 || !(*xs)[i].ref.evicted() {
			break
		}
		*xs = (*xs)[i+1:]
	}
	if len(*xs) == 0 {
		*xs = nil
	}
}

// FirstHeld returns the first offset in [from, end) whose batch is still cached, or end. It prunes the list.
func (xs *Extents) FirstHeld(from, end batch.Offset) batch.Offset {
	xs.Prune()
	for _, x := range xs.from(from) {
		if !x.ref.evicted() {
			return min(max(x.Base, from), end)
		}
	}
	return end
}

// from returns the extents that end after offset.
func (xs Extents) from(offset batch.Offset) Extents {
	return xs[sort.Search(len(xs), func(i int) bool { return xs[i].Next > offset }):]
}

// Pinned holds batches that stay in memory until Release. The zero value is empty.
type Pinned struct {
	Bufs   [][]byte // whole batches, read only
	Size   int      // total bytes in Bufs
	chunks []*Chunk
}

// Pin adds the bytes that ref names. It returns false if they have been evicted.
func (p *Pinned) Pin(ref Ref) bool {
	b, ok := ref.Pin()
	if ok {
		p.add(ref.chunk, b)
	}
	return ok
}

func (p *Pinned) add(ch *Chunk, b []byte) {
	p.chunks = append(p.chunks, ch)
	p.Bufs = append(p.Bufs, b)
	p.Size += len(b)
}

// Release unpins everything and empties p.
func (p *Pinned) Release() {
	for _, ch := range p.chunks {
		ch.unpin()
	}
	clear(p.Bufs)
	clear(p.chunks)
	p.Bufs, p.chunks, p.Size = p.Bufs[:0], p.chunks[:0], 0
}

// Read pins batches and adds them to p, beginning with the one that holds from. It adds only batches that end at or
// below end and keep p within maxBytes, except that an empty p gets its first batch whatever the size. It stops at a
// gap between extents and at an evicted extent. It returns the offset after the last batch pinned.
func (xs Extents) Read(p *Pinned, from, end batch.Offset, maxBytes int) (next batch.Offset) {
	next = from
	for _, x := range xs.from(from) {
		if x.Base > next {
			break
		}
		b, ok := x.ref.Pin()
		if !ok {
			break
		}

		// Only an extent that is not wanted whole needs a walk through its batch headers.
		last := x.Next
		if x.Base < next || x.Next > end || p.Size+len(b) > maxBytes {
			b, last = slice(b, next, end, maxBytes-p.Size, p.Size == 0)
		}
		if len(b) == 0 {
			x.ref.Unpin()
			break
		}

		p.add(x.ref.chunk, b)
		next = last
		if next < x.Next {
			break
		}
	}
	return next
}

// slice returns the batches of b within [from, end) that fit into maxBytes, and the offset after them. With atLeastOne
// the first batch may be larger.
func slice(b []byte, from, end batch.Offset, maxBytes int, atLeastOne bool) (run []byte, next batch.Offset) {
	lo, hi := 0, 0
	for hi < len(b) {
		h := batch.Batch(b[hi:])
		size, _ := batch.SizeOf(h) // the engine has validated every batch in the cache
		after := hi + int(size)
		switch {
		case h.NextOffset() <= from:
			lo = after
		case h.NextOffset() > end, after-lo > maxBytes && !(atLeastOne && hi == lo):
			return b[lo:hi], next
		}
		hi, next = after, h.NextOffset()
	}
	return b[lo:hi], next
}
