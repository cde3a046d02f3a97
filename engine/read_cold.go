package engine

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// Reads of what the page cache lacks. Each of them may decline, for want of memory or because of an error or corruption.
// The caller then reads through the page cache, which finds the cause.

// Prefetch starts the disk reads that Read with the same arguments would wait for, and returns about how many bytes that
// Read will return if they are in a segment. A caller that gets a Cold span calls it for the other logs that it is about
// to read, so that the disk works on all of them at once.
func (l *Log) Prefetch(from, end batch.Offset, maxBytes int) (bytes int) {
	l.mu.Lock()
	end = l.recent.Direct.FirstHeld(from, end)
	l.mu.Unlock()
	w, err := l.segments.window(from, end)
	if err != nil || w.seg == nil {
		return 0
	}
	defer func() { _ = w.seg.Release() }() // read-only
	r := w.coldRead(from, maxBytes)
	if r.cursor != nil {
		r.cursor.Load(w.sums, r.cursor.Floor, r.reach(r.cursor.Ceiling, r.maxBytes), cold.Soon)
		r.cursor.Park(from)
	}
	return int(min(r.limit-w.floor, r.maxBytes))
}

// coldRead is a Read from a window that needs the disk.
type coldRead struct {
	w        *window
	from     batch.Offset
	maxBytes int64
	limit    int64        // no batch below the window's end offset lies beyond it
	cursor   *cold.Cursor // nil: the page cache has the bytes, or there are none
}

// coldRead resumes the cursor that the previous read has left at from, or opens one. The caller must close or park it.
func (w *window) coldRead(from batch.Offset, maxBytes int) coldRead {
	l := w.log
	l.mu.Lock()
	r := coldRead{w: w, from: from, maxBytes: int64(min(max(maxBytes, 1), segment.MaxBytes)), limit: min(w.limit, w.seg.CeilingOffset(w.end))}
	ceiling, caching := w.seg.CeilingOffset(from), cold.Auto
	if l.capUploaded(from+1) <= from { // the upload reads it several times
		caching = cold.Keep
	}
	l.mu.Unlock()
	c := l.e.reader.Resume(&w.segment.cold, from)
	floor := w.floor
	if c != nil {
		floor, ceiling = c.Floor, c.Ceiling
	}
	switch last := r.reach(ceiling, r.maxBytes) - 1; {
	case c != nil && c.Has(last):
	case floor > last || w.sums.Cached(floor, last+1):
		if c != nil {
			c.Close()
		}
		return r
	case c == nil:
		c = l.e.reader.Open(&w.segment.cold, caching)
		c.Floor, c.Ceiling = floor, ceiling
	}
	r.cursor = c
	return r
}

// reach returns the end of the bytes that a read of n bytes from pos needs. It leaves out a large batch that does not fit.
func (r *coldRead) reach(pos, n int64) int64 {
	end := pos + max(n, batch.HeaderSize)
	if end >= r.limit || n < cold.MinStream {
		return min(end, r.limit)
	}
	w := r.w
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	if last := w.seg.FloorPosition(end); last >= pos+n/2 && w.seg.CeilingPosition(last+1)-last >= cold.MinStream {
		return last
	}
	return end
}

// selection collects the batches of a Span.
type selection struct {
	lo, hi int64 // equal: none yet
	next   batch.Offset
	base   batch.Offset // set only by smallFrom
}

// add is called with each batch from a floor on, until it returns false.
func (r *coldRead) add(s *selection, pos, size int64, next batch.Offset) (more bool) {
	switch {
	case next <= r.from:
		return true
	case next > r.w.end, pos+size > r.limit:
		return false
	case s.lo == s.hi:
		s.lo = pos
	case pos+size-s.lo > r.maxBytes:
		return false
	}
	if s.hi, s.next = pos+size, next; r.w.whole && s.hi == r.w.limit && s.hi-s.lo < r.maxBytes {
		s.next = r.w.next // past an offset gap at the end of the segment
	}
	return true
}

// span serves the read, or returns an empty Span. It closes or parks the cursor. A Span that is not in memory takes the
// window's segment reference.
func (r *coldRead) span() Span {
	c := r.cursor
	if !c.Has(c.Floor) && r.maxBytes < segment.MaxRun {
		if s := r.small(); s.lo < s.hi {
			c.Close()
			return Span{seg: r.w.seg, pos: s.lo, size: int(s.hi - s.lo), next: s.next, cold: true}
		}
	}
	s, ok := r.find()
	h := hots.Get().(*tail.Pinned)
	if ok {
		h.Bufs, ok = c.Slices(h.Bufs, s.lo, s.hi)
	}
	if !ok {
		releaseHot(h)
		c.Close()
		return Span{}
	}
	span := Span{size: int(s.hi - s.lo), next: s.next, hot: h, loads: c.Share(s.lo, s.hi), cold: true}
	r.readAhead(s)
	return span
}

// small finds and verifies a few small batches, without the blocks around them. They are in the page cache afterwards.
// The index has the last offsets of batches, so the one at the floor is never wanted, but it does not tell whether others lie
// before the ceiling. small skips to the ceiling if that was right for the segment's previous read.
func (r *coldRead) small() selection {
	ceiling, dense := r.cursor.Ceiling, &r.w.segment.denseIndex
	if dense.Load() && ceiling < r.limit {
		if s := r.smallFrom(ceiling); s.lo < s.hi && s.base <= r.from {
			return s
		}
	}
	s := r.smallFrom(r.w.floor)
	dense.Store(s.lo == ceiling)
	return s
}

func (r *coldRead) smallFrom(floor int64) (s selection) {
	w := r.w
	w.log.mu.Lock()
	run, ok := w.seg.Run(floor, r.cursor.Ceiling+r.maxBytes-1)
	sums, history, gaps := w.seg.Sums(), w.log.state.Epochs.Before(r.from+1), w.log.ckpt.compacted
	all := w.log.state.Epochs.Before(w.end)
	w.log.mu.Unlock()
	if !ok || gaps || len(history) == 0 {
		return s
	}
	more := true
	if !sums.WalkRun(run, history[len(history)-1].Epoch, func(pos int64, b batch.Batch) {
		if s.lo == s.hi {
			s.base = b.BaseOffset()
		}
		more = more && r.add(&s, pos, int64(len(b)), b.NextOffset())
	}) {
		return selection{}
	}
	if len(all) > len(history) && s.next > all[len(history)].Start { // a batch of the next epoch has this one: it is corrupt
		return selection{}
	}
	return s
}

// find loads the wanted batches and selects them.
func (r *coldRead) find() (s selection, ok bool) {
	c, end := r.cursor, r.reach(r.cursor.Ceiling, r.maxBytes)
	if !c.Load(r.w.sums, c.Floor, end, cold.Now) {
		return s, false
	}
	var split [batch.HeaderSize]byte
	var rest []byte // of the load that has pos
	for pos := c.Floor; pos+batch.HeaderSize <= end; {
		if len(rest) < batch.HeaderSize {
			rest = c.At(pos)
		}
		h := rest
		if len(h) < batch.HeaderSize {
			if h = split[:]; !c.Copy(h, pos) {
				return s, false
			}
		}
		size, err := batch.SizeOf(h)
		if err != nil {
			return s, false
		}
		if !r.add(&s, pos, size, batch.Batch(h).NextOffset()) {
			break
		}
		pos, rest = pos+size, rest[min(size, int64(len(rest))):]
	}
	return s, s.lo < s.hi && (s.hi <= end || c.Load(r.w.sums, c.Floor, s.hi, cold.Now))
}

// readAhead starts the reads for what follows a selection, and parks the cursor for the reader's next request. It reads
// one request ahead, and more for a reader that has kept going and has the disk to itself.
func (r *coldRead) readAhead(s selection) {
	c, size := r.cursor, s.hi-s.lo
	if size < cold.MinStream || s.next >= r.w.end {
		c.Close()
		return
	}
	c.Advance(s.hi)
	c.Floor, c.Ceiling, c.Streak = s.hi, s.hi, c.Streak+size
	share := readAheadBytes / int64(1+r.w.log.e.reader.Parked())
	n := min(max(size, r.maxBytes, min(c.Streak, share)), readAheadBytes)
	c.Load(r.w.sums, s.hi, r.reach(s.hi, n), cold.Ahead)
	c.Park(s.next)
}

// scan reads a segment front to back for a background task. It must be closed.
type scan struct {
	sums   segment.Sums
	cursor *cold.Cursor
}

// scan begins a scan of the bytes that sums covers. The caller references the segment.
func (p *logSegment) scan(sums segment.Sums, caching cold.Caching) scan {
	return scan{sums, p.log.e.reader.Open(&p.cold, caching)}
}

func (s scan) close() { s.cursor.Close() }

// load reads and verifies [lo, hi). lo must not be lower than in an earlier call.
func (s scan) load(lo, hi int64) (bufs [][]byte, ok bool) {
	s.cursor.Advance(lo)
	if ok = s.cursor.Load(s.sums, lo, hi, cold.Now); ok {
		bufs, ok = s.cursor.Slices(nil, lo, hi)
	}
	if !ok {
		s.cursor.Close()
	}
	return bufs, ok
}

// check is Sums.Check.
func (s scan) check(lo, hi int64) error {
	if _, ok := s.load(lo, hi); ok {
		return nil
	}
	return s.sums.Check(lo, hi)
}

// appendTo appends the verified bytes [lo, hi) to dst. Errors: those of Sums.Check, with dst unchanged.
func (s scan) appendTo(dst []byte, lo, hi int64) ([]byte, error) {
	at, n := len(dst), int(hi-lo)
	dst = slices.Grow(dst, n)
	bufs, ok := s.load(lo, hi)
	if !ok {
		if err := s.sums.ReadAt(dst[at:at+n], lo); err != nil {
			return dst, err
		}
		return dst[:at+n], nil
	}
	for _, b := range bufs {
		dst = append(dst, b...)
	}
	return dst, nil
}
