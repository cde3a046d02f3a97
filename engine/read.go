package engine

import (
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// Read returns whole stored batches, starting with the one that holds from. It returns at most maxBytes, but at least
// one batch, and only batches entirely below end. Pass the high watermark as end; it is capped at FlushedEnd. If from
// is at or above end but within the log, the Span is empty. A Span can end with a segment, or with what a cache holds,
// so more may be available.
//
// Bytes from a segment are verified first (E7), and corrupt ones are quarantined. The caller must Release the Span.
// Errors: ErrOffsetOutOfRange, ErrClosed, ErrCorrupt, I/O errors.
func (l *Log) Read(from, end batch.Offset, maxBytes int) (Span, error) {
	s, err := l.read(from, end, maxBytes)
	if s.hot != nil && !s.cold {
		l.e.count.cachedReads.Add(1)
	} else if s.size > 0 {
		l.e.count.fileReads.Add(1)
	}
	return s, err
}

func (l *Log) read(from, end batch.Offset, maxBytes int) (Span, error) {
	r := readOp{l: l, from: from, end: end, maxBytes: maxBytes}
	s, ok, behind := r.verifiedRecent()
	if behind {
		if err := l.writePending(); err != nil && r.isPending() { // check again: another goroutine may have written it
			return r.copyPending(err)
		}
		r.end = s.next
		s, ok, _ = r.verifiedRecent()
		r.end = end
	}
	if ok {
		return s, nil
	}
	if s, err := r.fileThenCache(); err != nil || s.size > 0 {
		return s, err
	}
	s, err := r.file()
	if err == nil && r.hasPending(&s) && l.writePending() == nil {
		s.Release()
		return r.file()
	}
	return s, err
}

// readOp is a Read in progress.
type readOp struct {
	l         *Log
	from, end batch.Offset
	maxBytes  int
	sums      segment.Sums // of the segment in the Span that recent has returned
	segment   batch.Offset // the base of the segment in the Span that file has returned
}

// file serves the read from the segments.
func (r *readOp) file() (Span, error) {
	for at := r.from; ; {
		w, err := r.l.segments.window(at, r.end)
		if err != nil || w.seg == nil {
			return Span{next: max(r.from, w.end)}, err
		}
		r.segment = w.seg.Base
		span, err := w.span(at, r.maxBytes)
		if err != nil && w.segment.quarantineError(err) {
			continue // the batches before the corruption can be served
		}
		if err != nil || span.size > 0 {
			return span, err
		}
		at = w.next // an offset gap extends to the end of this segment; w.next is above at
	}
}

// hasPending reports whether writing the pending batches would extend a span read from a segment: the next batch is
// flushed and belongs to the same segment, or the span is empty and a flushed batch follows an offset gap.
func (r *readOp) hasPending(s *Span) bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.size == 0 {
		return r.from < l.core.Written && l.core.Written < min(r.end, l.core.Flushed)
	}
	i, ok := l.recent.Find(s.next)
	if !ok {
		return false
	}
	b := l.recent.Get(i)
	return b.Next <= min(r.end, l.core.Flushed) && b.Segment == r.segment && s.size+int(b.Size) <= r.maxBytes
}

// verifiedRecent is recent, but ok is false for bytes in a segment that have left the page cache or fail their check.
// file then reads them, or finds out why.
func (r *readOp) verifiedRecent() (s Span, ok, behind bool) {
	if s, ok, behind = r.recent(); !ok || s.seg == nil {
		return s, ok, behind
	}
	end := s.pos + int64(s.size)
	if _, _, paged := s.File(); paged && s.hot == nil && !r.sums.Cached(s.pos, end) || r.sums.CheckCold(s.pos, end) != nil {
		s.Release()
		return Span{}, false, false
	}
	return s, true, behind
}

// recent serves the read from the newest batches, without I/O. ok is false if from is not among them. behind reports
// that some are still pending and too large to serve from memory; s.next is then their end.
func (r *readOp) recent() (s Span, ok, behind bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.from < l.core.Start || l.core.Closed() {
		return s, false, r.isPendingLocked()
	}
	end := min(r.end, l.core.Flushed) // E3
	first, ok := l.recent.Find(r.from)
	if !ok {
		if len(l.recent.Direct) > 0 {
			s = spanOf(l.recent.Direct, r.from, end, r.maxBytes)
		}
		return s, s.size > 0, r.isPendingLocked()
	}
	head := l.recent.Get(first)
	last := first
	for i := first; i < l.recent.Len(); i++ {
		b := l.recent.Get(i)
		if b.Next > end || b.Segment != head.Segment || i > first && s.size+int(b.Size) > r.maxBytes {
			break
		}
		behind = behind || b.Base >= l.core.Written
		s.size += int(b.Size)
		s.next, last = b.Next, i
	}
	for i := len(l.segments.list) - 1; i >= 0 && s.size > 0; i-- {
		if p := l.segments.list[i]; p.seg.Base == head.Segment && len(p.corrupt) == 0 {
			l.segments.pin(&s, first, last)
			if behind || s.hot != nil {
				return s, s.hot != nil, s.hot == nil
			}
			p.seg.Acquire()
			s.seg, s.pos, r.sums = p.seg, head.Position, p.seg.Sums()
			return s, true, false
		}
	}
	return Span{next: s.next}, false, behind
}

// isPendingLocked reports whether the batch at from is flushed but not yet in its segment. The caller holds the log's
// lock.
func (r *readOp) isPendingLocked() bool {
	return r.from >= r.l.core.Written && r.from < r.l.core.Flushed
}

func (r *readOp) isPending() bool {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.isPendingLocked()
}

// copyPending serves the read by copying pending batches that can no longer be written because the disk has failed
// (E4). It returns why if from is not among them.
func (r *readOp) copyPending(why error) (s Span, err error) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	end := min(r.end, l.core.Flushed) // E3
	var bytes []byte
	for i := range l.unwritten {
		b := l.unwritten[i].b
		if b.NextOffset() <= r.from {
			continue
		}
		if b.NextOffset() > end || len(bytes) > 0 && len(bytes)+len(b) > r.maxBytes {
			break
		}
		bytes = append(bytes, b...)
		s.next = b.NextOffset()
	}
	if len(bytes) == 0 {
		return Span{next: r.from}, why
	}
	s.size = len(bytes)
	s.hot = hots.Get().(*tail.Pinned)
	s.hot.Bufs = append(s.hot.Bufs, bytes)
	return s, nil
}

// pin attaches a span's cached bytes, if the span is small and fully cached. The caller holds mu.
func (x *segmentList) pin(s *Span, first, last int) {
	l := x.l
	if s.size > hotBytes {
		return
	}
	h := hots.Get().(*tail.Pinned)
	for i := first; i <= last; i++ {
		if !h.Pin(l.recent.Get(i).Ref) {
			releaseHot(h)
			return
		}
	}
	s.hot = h
}

// window is the byte range [floor, limit) of one segment that a read may examine without the log's lock.
type window struct {
	log     *Log
	segment *logSegment
	seg     *segment.Segment // acquired; nil if there is nothing to read
	sums    segment.Sums     // of the readable bytes
	floor   int64            // position of a batch at or before the wanted one
	limit   int64            // end of the readable bytes
	next    batch.Offset     // offset after the last batch below limit
	whole   bool             // every batch below limit is also below end
	end     batch.Offset
}

func (x *segmentList) window(from, end batch.Offset) (w window, err error) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(x.list) == 0 {
		return w, fmt.Errorf("%w: %s", ErrClosed, l.name)
	}
	if from < l.core.Start || from > l.core.Next {
		return w, fmt.Errorf("%w: %s holds [%d, %d), asked for %d", ErrOffsetOutOfRange, l.name, l.core.Start, l.core.Next, from)
	}
	end = min(end, l.core.Flushed, l.core.Written) // E3
	if w.end = end; from >= end {
		return w, nil
	}
	i := sort.Search(len(x.list), func(i int) bool { return x.list[i].seg.Base > from }) - 1
	i = max(i, 0)
	p := x.list[i]
	seg := p.seg
	end, limit, err := p.servable(from, end, seg.Size())
	if err != nil {
		return w, err
	}
	w = window{log: l, segment: p, seg: seg, sums: seg.Sums(), floor: p.pastCorruption(seg.FloorOffset(from), from),
		limit: limit, next: l.core.Written, whole: true, end: end}
	if i+1 < len(x.list) {
		w.next = min(w.next, x.list[i+1].seg.Base)
	}
	w.whole = w.next <= end
	seg.Acquire()
	return w, nil
}

// span finds the wanted batches. It passes the window's segment reference to the span, or releases it.
func (w *window) span(from batch.Offset, maxBytes int) (s Span, err error) {
	r := w.coldRead(from, maxBytes)
	if r.cursor != nil {
		end := r.reach(r.cursor.Ceiling, r.maxBytes)
		if s = r.span(); s.size == 0 {
			// Read the range front to back. spanInFile begins with small reads at both ends, which defeat the kernel's
			// readahead. It also meets any error again.
			_ = w.sums.CheckCold(w.floor, end)
		}
	}
	if s.size == 0 {
		s, err = w.spanInFile(from, maxBytes)
		s.cold = r.cursor != nil
	}
	if s.seg == nil {
		_ = w.seg.Release() // read-only
	}
	return s, err
}

// spanInFile finds and verifies the wanted batches through the page cache.
func (w *window) spanInFile(from batch.Offset, maxBytes int) (s Span, err error) {
	err = w.sums.CheckCold(w.floor, w.floor+1) // before Find brings unverified pages into the page cache
	beside := w.beside(err, from, from+1)
	if err != nil && !beside {
		return Span{}, asCorrupt(err)
	}
	at, ok, err := w.seg.Find(from, w.floor, w.limit)
	if err != nil || !ok {
		return Span{}, w.nothing(err, from, at.Pos+at.Size+int64(maxBytes))
	}
	if beside {
		return w.single(at, from)
	}
	s = Span{seg: w.seg, pos: at.Pos}
	switch {
	case at.Size >= int64(maxBytes) && at.Next <= w.end: // one batch, whose bounds are known
		s.size, s.next = int(at.Size), at.Next
	case w.whole && w.limit-at.Pos <= int64(maxBytes):
		s.size, s.next = int(w.limit-at.Pos), w.next
	default: // several, or none
		stop, next, err := w.boundary(at.Pos, at.Pos+int64(maxBytes))
		if err != nil || stop == at.Pos {
			return Span{}, w.nothing(err, from, at.Pos+at.Size+int64(maxBytes))
		}
		s.size, s.next = int(stop-at.Pos), next
	}
	// from the floor on, because a corrupt header before the span could have misled Find
	if err := w.sums.CheckCold(w.floor, s.pos+int64(s.size)); w.beside(err, from, s.next) {
		return w.single(at, from)
	} else if err != nil {
		return Span{}, asCorrupt(err)
	}
	return s, nil
}

// nothing returns the error of a search that failed with err or found no batch, having read no header beyond end. It
// verifies the headers: a corrupt one may look like an offset gap, which the reader would skip.
func (w *window) nothing(err error, from batch.Offset, end int64) error {
	if err != nil {
		return asCorrupt(w.sums.Explain(err, w.floor, end+segment.WalkAhead))
	}
	return w.checkHeaders(from, min(end, w.limit))
}

// checkHeaders verifies the bytes from the floor up to end, and passes every corruption that is beside an offset. A
// check stops at the first one, and a corrupt header may follow it.
func (w *window) checkHeaders(from batch.Offset, end int64) error {
	for pos := w.floor; ; {
		err := w.sums.CheckCold(pos, end)
		if !w.beside(err, from, from+1) {
			return asCorrupt(err)
		}
		d, _ := errors.AsType[*segment.Corruption](err)
		pos = d.Resume
	}
}

// beside reports whether err is corruption of neighboring batches outside [from, next) whose headers are intact, so
// that the read can pass them. In a sealed segment that holds only for later batches.
func (w *window) beside(err error, from, next batch.Offset) bool {
	if err == nil {
		return false
	}
	var d *segment.Corruption
	return errors.As(err, &d) && (d.First >= next || d.Next <= from && d.HeadersIntact && !w.seg.Sealed())
}

// single returns the span of one batch next to a corrupt one. It checks the batch by itself, because a block check
// would only find the neighbor again.
func (w *window) single(at segment.Location, from batch.Offset) (Span, error) {
	if err := w.checkHeaders(from, at.Pos+at.Size); err != nil {
		return Span{}, err
	}
	if at.Next > w.end {
		return Span{}, nil
	}
	b := batch.Batch(make([]byte, at.Size))
	err := w.seg.ReadAt(b, at.Pos)
	if err == nil {
		if err = b.Check(); err != nil {
			err = fmt.Errorf("%w: %s at byte %d: %w", segment.ErrCorrupt, w.seg.Path, at.Pos, err)
		}
	}
	if err != nil {
		return Span{}, asCorrupt(w.sums.Explain(err, at.Pos, at.Pos+at.Size))
	}
	return Span{seg: w.seg, pos: at.Pos, size: len(b), next: at.Next}, nil
}

// boundary finds the end of the last batch that ends at or before want and below end, or of the one at pos.
func (w *window) boundary(pos, want int64) (stop int64, next batch.Offset, err error) {
	w.log.mu.Lock()
	from := max(pos, w.seg.FloorPosition(min(want, w.limit)))
	if !w.whole {
		from = pos // the end offset may be reached before the byte limit
		if f := w.seg.FloorOffset(w.end - 1); f > pos && f <= want {
			from = f
		}
	}
	w.log.mu.Unlock()
	stop = from
	err = w.seg.Walk(from, w.limit, func(p int64, h batch.Batch, size int64) bool {
		if (p+size > want && p > pos) || h.NextOffset() > w.end {
			return false
		}
		stop, next = p+size, h.NextOffset()
		return p+size < want && next < w.end // the bytes after the end may not be a batch
	})
	if stop == from && from > pos { // the floor batch itself does not fit; its header will not be verified
		w.log.mu.Lock()
		from = max(pos, w.seg.FloorPosition(stop-1))
		w.log.mu.Unlock()
		err = errors.Join(err, w.seg.Walk(from, stop, func(_ int64, h batch.Batch, _ int64) bool {
			next = h.NextOffset()
			return true
		}))
	}
	return stop, next, err
}

// asCorrupt wraps the error of a segment's bytes that are wrong, unreadable or missing in ErrCorrupt.
func asCorrupt(err error) error {
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, io.ErrUnexpectedEOF) || disk.IsUnreadable(err) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// Oversized implements replicalog.Log.
func (r replicaControl) Oversized(from, end batch.Offset, maxBytes int) (size int) {
	size, known := r.l.cachedSize(from, end)
	if !known {
		size = r.l.storedSize(from, end, maxBytes)
	}
	if size <= maxBytes {
		return 0
	}
	return size
}

// cachedSize returns the size of the first batch in [from, end), or 0 if there is none. known is false if only a segment
// can tell.
func (l *Log) cachedSize(from, end batch.Offset) (size int, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end = min(end, l.core.Flushed) // E3
	if from < l.core.Start || from >= end || l.core.Closed() {
		return 0, true
	}
	if i, ok := l.recent.Find(from); ok {
		if b := l.recent.Get(i); b.Next <= end {
			size = int(b.Size)
		}
		return size, true
	}
	s := spanOf(l.recent.Direct, from, end, 1)
	defer s.Release()
	return s.size, s.size > 0
}

// storedSize returns the size in the header of the first batch in [from, end). It returns 0 without I/O if the index shows
// that the batch fits maxBytes, and after an error, which a Read then reports.
func (l *Log) storedSize(from, end batch.Offset, maxBytes int) int {
	w, err := l.segments.window(from, end)
	if err != nil || w.seg == nil {
		return 0
	}
	defer func() { _ = w.seg.Release() }() // read-only

	// The batch is either the indexed one at the ceiling, or lies between the floor and that.
	l.mu.Lock()
	ceiling := w.seg.CeilingOffset(from)
	largest := max(ceiling-w.floor, w.seg.CeilingPosition(ceiling+1)-ceiling)
	l.mu.Unlock()
	if largest <= int64(maxBytes) {
		return 0
	}

	at, ok := w.sums.FindUnverified(from, w.floor, w.limit)
	if !ok || at.Next > w.end {
		return 0
	}
	return int(at.Size)
}
