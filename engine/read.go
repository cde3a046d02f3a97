package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// Span is a stretch of a log: whole batches, back to back. It keeps the segment file open, or its bytes in memory, until
// Release. The zero Span is empty. A Span may be copied, but only one of the copies may be used and released.
type Span struct {
	seg  *segment.Segment // nil: it is not in the file
	pos  int64
	size int
	next batch.Offset
	hot  *tail.Pinned // its bytes in memory; nil: they are in the file only
}

// hotBytes is the size up to which a read is served from memory although the page cache has it: above it sendfile costs less than
// copying, as measured.
const hotBytes = 32 << 10

var hots = sync.Pool{New: func() any { return new(tail.Pinned) }}

func releaseHot(h *tail.Pinned) {
	h.Release()
	hots.Put(h)
}

// spanOf reads from extents. The Span is empty if they do not hold from. The caller holds the log's lock.
func spanOf(extents tail.Extents, from, end batch.Offset, maxBytes int) Span {
	h := hots.Get().(*tail.Pinned)
	next := extents.Read(h, from, end, maxBytes)
	if h.Size == 0 {
		releaseHot(h)
		return Span{next: from}
	}
	return Span{size: h.Size, next: next, hot: h}
}

// Size is the length in bytes.
func (s Span) Size() int { return s.size }

// Next is the offset after the span's last record; for an empty span, that up to which there is none: the one that was asked for, unless offsets
// are missing behind it.
func (s Span) Next() batch.Offset { return s.next }

// File gives the descriptor and the position of the span's first byte for sendfile; ok is false where the bytes come from memory,
// or the disk has no descriptors, and Buffers or AppendTo must be used. The descriptor is valid until Release and must not be
// closed or seeked.
func (s Span) File() (fd uintptr, pos int64, ok bool) {
	if s.seg == nil {
		return 0, 0, false
	}
	fd, ok = s.seg.Descriptor()
	return fd, s.pos, ok
}

// Buffers returns the span's bytes if they are in memory, and nil otherwise. They are read only, and valid until Release.
func (s Span) Buffers() [][]byte {
	if s.hot == nil {
		return nil
	}
	return s.hot.Bufs
}

// AppendTo reads the span's bytes onto dst: from memory, without a system call, when they are few and new.
func (s Span) AppendTo(dst []byte) ([]byte, error) {
	if s.hot != nil {
		for _, b := range s.hot.Bufs {
			dst = append(dst, b...)
		}
		return dst, nil
	}
	if s.seg == nil {
		return dst, nil
	}
	at := len(dst)
	dst = slices.Grow(dst, s.size)[:at+s.size]
	if err := s.seg.ReadAt(dst[at:], s.pos); err != nil {
		return dst[:at], fmt.Errorf("%s: read %d bytes at %d: %w", s.seg.Path, s.size, s.pos, err)
	}
	return dst, nil
}

// Release lets go of the file. Safe to call on an empty Span, and more than once.
func (s *Span) Release() {
	if s.hot != nil {
		releaseHot(s.hot)
		s.hot = nil
	}
	if s.seg != nil {
		_ = s.seg.Release() // closing a file that is only read loses nothing
		s.seg = nil
	}
}

// Read gives the stored bytes of whole batches, beginning with the one that holds from, of at most maxBytes in all (but at
// least one batch), and only batches that lie wholly below end (pass the high watermark; it is cut to FlushedEnd). A from at
// or above end that has been given out gives an empty Span. A Span lies within one segment, so it may be shorter than what the log
// holds. Errors: ErrOffsetOutOfRange, ErrClosed, ErrCorrupt, I/O errors. The caller must Release the Span.
func (l *Log) Read(from, end batch.Offset, maxBytes int) (Span, error) {
	r := reading{l, from, end, maxBytes}
	s, ok, behind := r.recent()
	if behind {
		if err := l.writeOut(); err != nil && r.isBehind() { // still: another may have been about to write it
			return r.copyBehind(err)
		}
		r.end = s.next
		s, ok, _ = r.recent()
		r.end = end
	}
	if ok {
		return s, nil
	}
	s, err := r.file()
	if err == nil && r.goesOn(&s) && l.writeOut() == nil {
		s.Release()
		return r.file()
	}
	return s, err
}

// reading is a Read under way.
type reading struct {
	l         *Log
	from, end batch.Offset
	maxBytes  int
}

// file answers from the segments.
func (r *reading) file() (Span, error) {
	for at := r.from; ; {
		w, err := r.l.shelf.window(at, r.end)
		if err != nil || w.seg == nil {
			return Span{next: max(r.from, w.end)}, err
		}
		span, err := w.cut(at, r.maxBytes)
		if err != nil && w.part.found(err) {
			continue // what lies before it can be served
		}
		if err != nil || span.size > 0 {
			return span, err
		}
		at = w.next // nothing at or after it in this segment: offsets were skipped; w.next is above at
	}
}

// goesOn says whether a span that was read from a segment ends where the segment did, though the next batch is flushed and belongs to it, or there is
// no span, though a batch is flushed behind offsets that are missing.
func (r *reading) goesOn(s *Span) bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.size == 0 {
		return r.from < l.core.Written && l.core.Written < min(r.end, l.core.Flushed)
	}
	i, ok := l.recent.Find(s.next)
	if !ok || s.seg == nil {
		return false
	}
	b := l.recent.Get(i)
	return b.Next <= min(r.end, l.core.Flushed) && b.Segment == s.seg.Base && s.size+int(b.Size) <= r.maxBytes
}

// recent answers for the newest batches, without any I/O; ok is false when from is not among them. Where some of them are not in their
// segment yet, and too large to be served from memory, behind says so, and s.next where they end.
func (r *reading) recent() (s Span, ok, behind bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.from < l.core.Start || l.core.Closed() {
		return s, false, r.isAbove()
	}
	end := min(r.end, l.core.Flushed) // E3
	first, ok := l.recent.Find(r.from)
	if !ok {
		if len(l.recent.Direct) > 0 {
			s = spanOf(l.recent.Direct, r.from, end, r.maxBytes)
		}
		return s, s.size > 0, r.isAbove()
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
	for i := len(l.shelf.parts) - 1; i >= 0 && s.size > 0; i-- {
		if p := l.shelf.parts[i]; p.seg.Base == head.Segment && len(p.damage) == 0 {
			l.shelf.heat(&s, first, last)
			if behind {
				return s, s.hot != nil, s.hot == nil
			}
			p.seg.Acquire()
			s.seg, s.pos = p.seg, head.Position
			return s, true, false
		}
	}
	return Span{next: s.next}, false, behind
}

// isAbove says whether the batch at from is flushed and not in its segment yet. Callers hold the log's lock.
func (r *reading) isAbove() bool { return r.from >= r.l.core.Written && r.from < r.l.core.Flushed }

func (r *reading) isBehind() bool {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.isAbove()
}

// copyBehind answers from what is behind, by a copy, when the disk has failed and it cannot be written any more (E4). why is returned
// when from is not there.
func (r *reading) copyBehind(why error) (s Span, err error) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	end := min(r.end, l.core.Flushed) // E3
	var bytes []byte
	for i := range l.behind {
		b := l.behind[i].b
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

// heat gives a span its bytes in memory, if they are few and all there. Callers hold mu.
func (x *shelf) heat(s *Span, first, last int) {
	l := x.l
	if s.size > hotBytes {
		return
	}
	h := hots.Get().(*tail.Pinned)
	for i := first; i <= last; i++ {
		if !h.Pin(l.e.cache, l.recent.Get(i).Ref) {
			releaseHot(h)
			return
		}
	}
	s.hot = h
}

// window is what a read may look at: [floor, limit) of one segment, read without the log's lock.
type window struct {
	log   *Log
	part  *part
	seg   *segment.Segment // the part's, acquired; nil: nothing to read
	sums  segment.Sums     // of what is readable
	floor int64            // a batch at or before the one wanted
	limit int64            // end of what is readable
	next  batch.Offset     // offset after the last batch below limit
	whole bool             // limit is wanted; otherwise batches must be cut at end
	end   batch.Offset
}

func (x *shelf) window(from, end batch.Offset) (w window, err error) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(x.parts) == 0 {
		return w, fmt.Errorf("%w: %s", ErrClosed, l.name)
	}
	if from < l.core.Start || from > l.core.Next {
		return w, fmt.Errorf("%w: %s holds [%d, %d), asked for %d", ErrOffsetOutOfRange, l.name, l.core.Start, l.core.Next, from)
	}
	end = min(end, l.core.Flushed, l.core.Written) // E3
	if w.end = end; from >= end {
		return w, nil
	}
	i := sort.Search(len(x.parts), func(i int) bool { return x.parts[i].seg.Base > from }) - 1
	i = max(i, 0)
	p := x.parts[i]
	seg := p.seg
	end, limit, err := p.sound(from, end, seg.Size())
	if err != nil {
		return w, err
	}
	w = window{log: l, part: p, seg: seg, sums: seg.Sums(), floor: seg.FloorOffset(from), limit: limit, next: l.core.Written, whole: true, end: end}
	if i+1 < len(x.parts) {
		w.next = min(w.next, x.parts[i+1].seg.Base)
	}
	w.whole = w.next <= end
	seg.Acquire()
	return w, nil
}

// cut finds the batches wanted. The window's hold on the segment goes to the span, or is released.
func (w *window) cut(from batch.Offset, maxBytes int) (s Span, err error) {
	defer func() {
		if s.size == 0 {
			_ = w.seg.Release() // only read
		}
	}()
	err = w.sums.CheckCold(w.floor, w.floor+1) // before the pages come in without having been looked at
	beside := w.beside(err, from, from+1)
	if err != nil && !beside {
		return Span{}, w.damage(err)
	}
	at, ok, err := w.seg.Find(from, w.floor, w.limit)
	if err != nil || !ok {
		return Span{}, w.damage(err)
	}
	if beside {
		return w.single(at)
	}
	s = Span{seg: w.seg, pos: at.Pos}
	switch {
	case at.Size >= int64(maxBytes) && at.Next <= w.end: // one batch, and all is known of it
		s.size, s.next = int(at.Size), at.Next
	case w.whole && w.limit-at.Pos <= int64(maxBytes):
		s.size, s.next = int(w.limit-at.Pos), w.next
	default: // several, or none
		stop, next, err := w.boundary(at.Pos, at.Pos+int64(maxBytes))
		if err != nil || stop == at.Pos {
			return Span{}, w.damage(err)
		}
		s.size, s.next = int(stop-at.Pos), next
	}
	if err := w.sums.CheckCold(s.pos, s.pos+int64(s.size)); w.beside(err, from, s.next) {
		return w.single(at)
	} else if err != nil {
		return Span{}, w.damage(err)
	}
	return s, nil
}

// beside says that err is damage of other batches than those of [from, next), which lie beside them: their headers are as they were
// written, so the way past them is known. In a sealed segment that is so only of damage that comes later.
func (w *window) beside(err error, from, next batch.Offset) bool {
	if err == nil {
		return false
	}
	var d *segment.Corruption
	return errors.As(err, &d) && (d.First >= next || d.Next <= from && !w.seg.Sealed())
}

// single is the span of one batch beside a damaged one. It is looked at by itself: a check of more would only find the other again.
func (w *window) single(at segment.Location) (Span, error) {
	if at.Next > w.end {
		return Span{}, nil
	}
	b := batch.Batch(make([]byte, at.Size))
	if err := w.seg.ReadAt(b, at.Pos); err != nil {
		return Span{}, err
	}
	if err := b.Check(); err != nil {
		return Span{}, fmt.Errorf("%w: %s at byte %d: %w", ErrCorrupt, w.seg.Path, at.Pos, err)
	}
	return Span{seg: w.seg, pos: at.Pos, size: len(b), next: at.Next}, nil
}

// boundary finds the end of the last batch that ends at or before want and below end, or of the one at pos.
func (w *window) boundary(pos, want int64) (stop int64, next batch.Offset, err error) {
	w.log.mu.Lock()
	from := max(pos, w.seg.FloorPosition(min(want, w.limit)))
	if !w.whole {
		from = pos // the end offset may cut earlier than the bytes do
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
		return p+size < want && next < w.end // what lies behind the end may not be a batch
	})
	if stop == from && from > pos { // the floor itself was one too far: its base offset is where the span ends
		err = w.seg.Walk(from, w.limit, func(_ int64, h batch.Batch, _ int64) bool { next = h.BaseOffset(); return false })
	}
	return stop, next, err
}

func (w *window) damage(err error) error {
	if errors.Is(err, segment.ErrCorrupt) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// Timestamped is a record's place and time.
type Timestamped struct {
	Offset    batch.Offset
	Timestamp int64 // ms
	Epoch     batch.Epoch
}

// OffsetForTime finds the first flushed record whose timestamp is at least ms; ok is false when there is none. What was trimmed is not
// found, though the log's first segment may still hold it.
func (l *Log) OffsetForTime(ms int64) (t Timestamped, ok bool, err error) {
	if err := l.writeOut(); err != nil {
		return t, false, err
	}
	start := l.StartOffset()
	for from := batch.Offset(0); ; {
		w := l.shelf.timeWindow(func(s *segment.Segment) (int64, bool) {
			return s.FloorTime(ms), s.Base >= from && s.Newest().Time >= ms
		})
		if w.seg == nil {
			return t, false, nil
		}
		from = w.seg.Base + 1 // where what is new enough was trimmed, the next segment may have more
		if t, ok, err = w.findTime(ms, start); ok || err != nil {
			return t, ok, err
		}
	}
}

// MaxTimestamp finds the first record with the largest timestamp among the flushed ones that were not trimmed.
func (l *Log) MaxTimestamp() (t Timestamped, ok bool, err error) {
	if err := l.writeOut(); err != nil {
		return t, false, err
	}
	newest := int64(-1)
	l.mu.Lock()
	for _, p := range l.shelf.parts {
		newest = max(newest, p.seg.Newest().Time)
	}
	l.mu.Unlock()
	for least, most, ms := int64(0), newest, newest; least <= most; ms = least + (most-least)/2 { // once, unless that one was trimmed or compacted away
		at, found, err := l.OffsetForTime(ms)
		switch {
		case err != nil:
			return t, false, err
		case !found:
			most = ms - 1
		case at.Timestamp >= most:
			return at, true, nil
		default:
			t, ok, least = at, true, at.Timestamp+1
		}
	}
	return t, ok, nil
}

// timeWindow is a window on the first segment that want accepts, from the position that it names.
func (x *shelf) timeWindow(want func(*segment.Segment) (int64, bool)) (w window) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range x.parts {
		if from, ok := want(p.seg); ok && len(p.damage) == 0 {
			p.seg.Acquire()
			return window{log: l, part: p, seg: p.seg, sums: p.seg.Sums(), floor: from, limit: p.seg.Size()}
		}
	}
	return w
}

// EpochEnd answers who is at a leader epoch: the largest epoch in the log that is not above it, and the offset at which that
// one ends (for the newest: the end of the log). An epoch of which nothing is left, nor of an older one, ended where the log begins
// to know epochs. ok is false only for NoEpoch (KIP-101, KIP-279).
func (l *Log) EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.memory.Epochs.EndOf(e, l.core.Flushed)
}

// findTime looks for the first record as new as ms, not below start. Batches whose largest time is older are passed over by their headers; so are
// those without records, which compaction leaves. The window's hold on the segment is released.
func (w *window) findTime(ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	if w.seg == nil {
		return t, false, nil
	}
	defer func() { _ = w.seg.Release() }() // only read
	var bad error
	checked := w.floor // how far headers can be believed
	if bad = w.sums.CheckCold(checked, checked+1); bad == nil {
		err = w.seg.Walk(w.floor, w.limit, func(pos int64, h batch.Batch, size int64) bool {
			if pos >= checked {
				bad = w.sums.CheckCold(pos, pos+1)
				checked = pos + checkedStep
			}
			if bad != nil || h.MaxTimestamp() < ms || h.LastOffset() < start || h.Count() == 0 {
				return bad == nil
			}
			if bad = w.sums.CheckCold(pos, pos+size); bad == nil {
				t, ok, bad = findInBatch(w.seg, pos, size, ms, start)
			}
			return !ok && bad == nil
		})
	}
	if err = errors.Join(bad, err); err != nil {
		w.part.found(err)
		return t, false, w.damage(err)
	}
	return t, ok, nil
}

// checkedStep is how far a look at headers goes on a check of one of them: about a unit of segment.Sums.
const checkedStep = 32 << 10
