package segment

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// Extent is the byte range [Lo, Hi) of whole units (see Sums), for a caller that reads them into its own memory.
type Extent struct {
	Lo, Hi int64
	x      Sums
	u, end int
}

// Extent returns the units that [lo, hi) overlaps, which must be readable and not empty. Errors: those of Check, if the
// segment has no checksums left.
func (x Sums) Extent(lo, hi int64) (Extent, error) {
	if err := x.load(); err != nil {
		return Extent{}, err
	}
	u, end := x.units(lo, hi)
	return Extent{x.at(u), x.at(end), x, u, end}, nil
}

// Segment returns the segment of the extent.
func (e *Extent) Segment() *Segment { return e.x.seg }

// Distrust must precede a read of the extent through the page cache, which makes unverified pages look cached.
func (e *Extent) Distrust() { e.x.trust.unset(e.u, e.end+readAhead) }

// Matches reports whether p is what was written to [Lo, Hi). It does no I/O.
func (e *Extent) Matches(p []byte) bool { return e.x.matches(p, e.u, e.end) }

// matches reports whether p is the bytes of units [u, end).
func (x *Sums) matches(p []byte, u, end int) bool {
	lo := x.at(u)
	if int64(len(p)) != x.at(end)-lo {
		return false
	}
	if x.table == nil {
		var w walker
		w.begin(x, u)
		return w.feed(p) == nil && w.finish(end) == nil
	}
	for ; u < end; u++ {
		if !x.table.Matches(int64(u), p[x.at(u)-lo:x.at(u+1)-lo]) {
			return false
		}
	}
	return true
}

// Cached reports whether the page cache has [lo, hi), which must not be empty. It is a hint, and may be wrong.
func (x Sums) Cached(lo, hi int64) bool {
	if disk.InCache(x.seg.file, lo, hi-lo) {
		return true
	}
	if !disk.CacheIsOpaque(x.seg.file) {
		return false
	}
	// The kernel does not say what is cached, so probe the last byte. The probe may load pages, which is harmless,
	// because CheckCold skips no unit of such a file.
	return x.seg.readCached(make([]byte, 1), hi-1)
}

// Run is a few batches that a reader can verify without the 64 KiB units around them. A batch's own CRC covers all but
// its first 21 bytes, and depends on two fields among those, the length and the CRC. The magic byte is constant. The
// index and the log's epoch history, which were both built from verified headers, supply the offset and the epoch.
type Run struct {
	Lo, Hi int64
	// first is the last offset of the batch at Lo, or NoOffset if that batch begins the segment. last is the last
	// offset of the batch at position lastPos, or NoOffset if the run ends the segment.
	first, last batch.Offset
	lastPos     int64
}

// MaxRun is the size in bytes of the largest Run.
const MaxRun = 48 << 10

// Run returns the Run that starts at floor, a result of FloorOffset, and includes every batch that begins at or
// before pos. ok is false if it would be too large. It needs the log's lock unless the segment is sealed.
func (s *Segment) Run(floor, pos int64) (r Run, ok bool) {
	r = Run{Lo: floor, Hi: s.size, first: batch.NoOffset, last: batch.NoOffset}
	if floor > 0 {
		e, ok := s.ceiling(s.Base, floor)
		r.first = e.Last
		if !ok || e.Pos != floor {
			return r, false
		}
	}

	// The run ends with the first indexed batch at or after pos, because the index knows that batch's last offset.
	// The index entry after it bounds the bytes to read.
	if e, ok := s.ceiling(s.Base, pos); ok {
		r.last, r.lastPos = e.Last, e.Pos
		e, ok = s.ceiling(s.Base, e.Pos+1)
		if ok {
			r.Hi = e.Pos
		}
	}
	return r, r.Hi-r.Lo <= MaxRun
}

// WalkRun reads a Run through the page cache, and calls f with the position of each of its batches. They must all have
// the given epoch, and no offset gap between them: with both ends known, that determines every offset. It returns false
// if that does not hold or anything is corrupt, and the caller must then discard what f has seen. The caller must take x
// and r in the same state of the segment.
func (x Sums) WalkRun(r Run, epoch batch.Epoch, f func(pos int64, b batch.Batch)) (intact bool) {
	pool := walkBuffers.Get().(*[]byte)
	defer walkBuffers.Put(pool)

	// The read loads pages beyond the run, which must not pass for verified ones.
	x.trust.unset(0, int(r.Hi/blockSize)+1+readAhead)
	p := (*pool)[:r.Hi-r.Lo]
	if x.seg.ReadAt(p, r.Lo) != nil {
		return false
	}

	next := x.seg.Base
	for pos := r.Lo; pos < r.Hi; {
		b, err := batch.First(p[pos-r.Lo:])
		if err != nil || b.ComputeCRC() != b.CRC() || b.LeaderEpoch() != epoch {
			return false
		}
		if pos == r.Lo && r.first != batch.NoOffset {
			next = r.first - batch.Offset(b.LastOffsetDelta())
		}
		if b.BaseOffset() != next {
			return false
		}

		f(pos, b)
		next = b.NextOffset()
		if r.last != batch.NoOffset && pos == r.lastPos {
			return b.LastOffset() == r.last
		}
		pos += int64(len(b))
	}
	return r.last == batch.NoOffset && next == x.next
}
