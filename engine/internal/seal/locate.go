package seal

import (
	"io"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/index"
)

// locator maps corrupt blocks of a .log to offsets. It trusts only headers in intact blocks.
type locator struct {
	f    io.ReaderAt
	h    Header
	x    *index.Files           // may be nil, which widens the result
	good func(block int64) bool // reports whether a block is intact
}

// Locate returns the offsets [first, next) of the batches that overlap [lo, hi), a maximal run of corrupt blocks. If
// the relevant headers are corrupt too, the range may be too wide by up to an index interval. from and to are the
// positions of the first batches at or after first and next.
func Locate(log io.ReaderAt, h Header, t Table, x *index.Files, lo, hi int64) (first, next batch.Offset, from, to int64) {
	pool := buffers.Get().(*[]byte)
	defer buffers.Put(pool)
	last, was := int64(-1), false // cache the last block, because headers are close together
	l := locator{f: log, h: h, x: x, good: func(block int64) bool {
		if block == last {
			return was
		}
		b := (*pool)[:min(BlockSize, h.Size-block*BlockSize)]
		n, _ := log.ReadAt(b, block*BlockSize) // an unreadable block counts as corrupt
		last, was = block, n == len(b) && t.Matches(block, b)
		return was
	}}
	return l.locate(lo, hi)
}

// locate implements Locate.
func (l *locator) locate(lo, hi int64) (first, next batch.Offset, from, to int64) {
	// Walk the headers from an indexed batch before the range. That gives exact offsets if all of them are intact.
	first, next = l.h.Base, l.h.Next
	pos, found := l.floor(lo), false
	for pos < hi {
		h, ok := l.header(pos)
		if !ok {
			break
		}
		size, _ := batch.SizeOf(h) // header has validated it
		switch {
		case pos+size <= lo:
			first, from = h.NextOffset(), pos+size
		case !found:
			first, from, found = h.BaseOffset(), pos, true
		}
		pos += size
		if pos >= hi {
			return first, h.NextOffset(), from, pos
		}
	}

	// The walk has met a corrupt header, so end the range at the next indexed batch whose header is intact.
	for l.x != nil {
		at, ok, err := l.x.NextPosition(hi)
		if !ok || err != nil {
			break
		}
		if h, ok := l.header(at); ok {
			return first, h.BaseOffset(), from, at
		}
		hi = at + 1
	}
	return first, next, from, l.h.Size
}

// floor returns the last indexed batch at or before pos whose header is intact.
func (l *locator) floor(pos int64) int64 {
	for l.x != nil && pos > 0 {
		at, err := l.x.FloorPosition(pos)
		if err != nil {
			return 0
		}
		if l.intact(at) {
			return at
		}
		pos = at - 1
	}
	return 0
}

// intact reports whether the header at pos lies in intact blocks.
func (l *locator) intact(pos int64) bool {
	end := pos + batch.HeaderSize
	return end <= l.h.Size && l.good(pos/BlockSize) && l.good((end-1)/BlockSize)
}

// header reads the header at pos, if it is intact.
func (l *locator) header(pos int64) (batch.Batch, bool) {
	if !l.intact(pos) {
		return nil, false
	}
	h := make(batch.Batch, batch.HeaderSize)
	if n, _ := l.f.ReadAt(h, pos); n < len(h) { // unreadable counts as corrupt
		return nil, false
	}
	size, err := batch.SizeOf(h)
	return h, err == nil && size <= l.h.Size-pos
}
