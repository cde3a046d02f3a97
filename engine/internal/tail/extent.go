package tail

import (
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// Extent is consecutive whole batches of one log, back to back in a Cache.
type Extent struct {
	Base, Next batch.Offset // [Base, Next)
	chunk      *Chunk
	ref        Ref
}

// Extent describes the batches with offsets [base, next) in bytes that the caller holds in this chunk.
func (ch *Chunk) Extent(held []byte, base, next batch.Offset) Extent {
	return Extent{Base: base, Next: next, chunk: ch, ref: ch.Ref(held)}
}

// evicted reports whether the extent's chunk has been reused.
func (x *Extent) evicted() bool { return x.chunk.generation.Load() != x.ref.generation }

// Extents is a list of extents in offset order. There may be gaps between them. The log's lock guards it.
type Extents []Extent

// Add appends an extent and prunes the list, so that the size of the cache bounds its length.
func (xs *Extents) Add(x Extent) {
	xs.Prune()
	*xs = append(*xs, x)
}

// Prune drops evicted extents from the front, and frees the list if none is left.
func (xs *Extents) Prune() {
	for len(*xs) > 0 && (*xs)[0].evicted() {
		*xs = (*xs)[1:]
	}
	if len(*xs) == 0 {
		*xs = nil
	}
}

// Holds reports whether the cache still has the batch that holds offset.
func (xs Extents) Holds(offset batch.Offset) bool {
	i := sort.Search(len(xs), func(i int) bool { return xs[i].Next > offset })
	return i < len(xs) && xs[i].Base <= offset && !xs[i].evicted()
}

// Pinned is batches that stay in memory until Release. The zero value is empty.
type Pinned struct {
	Bufs   [][]byte // whole batches, read only
	Size   int      // of all Bufs, in bytes
	chunks []*Chunk
}

// Pin adds the bytes that ref names. It returns false if they have been evicted.
func (p *Pinned) Pin(c *Cache, ref Ref) bool {
	b, ok := c.Pin(ref)
	if ok {
		p.add(&c.chunks[ref.chunk], b)
	}
	return ok
}

func (p *Pinned) add(ch *Chunk, b []byte) {
	p.chunks, p.Bufs, p.Size = append(p.chunks, ch), append(p.Bufs, b), p.Size+len(b)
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

// Read pins batches into the empty p, beginning with the one that holds from: those that end at or below end, up to
// maxBytes but at least one. It stops at a gap between extents and at an evicted one. It returns the offset after the
// last batch pinned.
func (xs Extents) Read(p *Pinned, from, end batch.Offset, maxBytes int) (next batch.Offset) {
	next = from
	for i := sort.Search(len(xs), func(i int) bool { return xs[i].Next > from }); i < len(xs) && xs[i].Base <= next; i++ {
		x := &xs[i]
		b, ok := x.chunk.cache.Pin(x.ref)
		if !ok {
			break
		}
		last := x.Next
		if x.Base < next || x.Next > end || p.Size+len(b) > maxBytes {
			b, last = slice(b, next, end, maxBytes-p.Size, p.Size == 0)
		}
		if len(b) == 0 {
			x.chunk.unpin()
			break
		}
		p.add(x.chunk, b)
		if next = last; next < x.Next {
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
