package engine

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// This file holds the cold reads: those of bytes that the page cache lacks. window.span (read.go) takes these steps:
//
//	window.coldRead      asks whether the page cache has the range, and otherwise opens or resumes a cold.Cursor
//	coldRead.span        loads the range into the engine's own memory, and selects the wanted batches from it
//	coldRead.readAhead   starts to load the next range, and parks the cursor for the consumer's next fetch
//
// The resulting Span is in memory and has no Span.File, so the caller cannot use sendfile. The exception is a read of a few
// small batches (coldRead.small), which goes through the page cache and returns a range of the file.
//
// A cold read may decline, because memory is short or because it met an error or corruption. Its caller then reads
// through the page cache, which finds the cause.

// Prefetch starts the disk reads that Read with the same arguments would wait for, and returns about how many bytes that
// Read will return if they are in a segment. A caller that gets a Cold span calls it for the other logs that it is about
// to read, so that the disk works on all of them at once.
func (l *Log) Prefetch(from, end batch.Offset, maxBytes int) (bytes int) {
	// Read will take the cached direct writes from memory.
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
	cursor   *cold.Cursor // nil if the page cache has the bytes, or there are none
}

// coldRead decides whether a read needs the disk. If so, it resumes the cursor that the previous read has parked at
// from, or opens one. The caller must close or park that cursor.
func (w *window) coldRead(from batch.Offset, maxBytes int) coldRead {
	l := w.log
	l.mu.Lock()
	r := coldRead{w: w, from: from, maxBytes: int64(min(max(maxBytes, 1), segment.MaxBytes)), limit: min(w.limit, w.seg.CeilingOffset(w.end))}
	ceiling, caching := w.seg.CeilingOffset(from), cold.Auto
	if l.capUploaded(from+1) <= from { // Tiered storage has yet to upload the batch, and will read it several times.
		caching = cold.Keep
	}
	l.mu.Unlock()

	// The wanted batch begins between the floor and the ceiling. The index gives a range, but a parked cursor may know
	// the exact position.
	c := l.e.reader.Resume(&w.segment.cold, from)
	floor := w.floor
	if c != nil {
		floor, ceiling = c.Floor, c.Ceiling
	}

	switch last := r.reach(ceiling, r.maxBytes) - 1; {
	case c != nil && c.Has(last):
		// Read-ahead or Prefetch has already asked for the whole range.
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

	// Stop at an indexed batch if that still fills half of the read, and enough follows it to be worth saving.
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
	lo, hi int64        // the byte range; empty until a batch is selected
	next   batch.Offset // the offset after the last batch
	base   batch.Offset // the offset of the first batch; only smallFrom sets it
}

// add adds a batch to s if the read wants it. The caller passes consecutive batches until add returns false.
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
	s.hi, s.next = pos+size, next

	// A selection that has the rest of the segment also passes an offset gap at its end.
	if r.w.whole && s.hi == r.w.limit && s.hi-s.lo < r.maxBytes {
		s.next = r.w.next
	}
	return true
}

// span serves the read, or returns an empty Span. It closes or parks the cursor. A Span that is not in memory takes the
// window's segment reference.
func (r *coldRead) span() Span {
	// A load reads whole checksum blocks, which is too much for a few small batches.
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

	// The span shares the loads that hold its bytes, so they outlive the cursor's move to the next range.
	span := Span{size: int(s.hi - s.lo), next: s.next, hot: h, loads: c.Share(s.lo, s.hi), cold: true}
	r.readAhead(s)
	return span
}

// small finds and verifies a few small batches, without reading the checksum blocks around them. They are in the page
// cache afterwards.
//
// The index does not say whether any batch lies between the one at the floor and the one at the ceiling. If none did in
// the segment's previous read, small tries the ceiling first, which saves reading the batch at the floor.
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

// smallFrom reads the batches from position floor on, and verifies each by itself. A batch's CRC covers neither its
// offset nor its leader epoch, so those are checked against the index and the log's epochs. That needs a log without
// offset gaps. The selection is empty if anything is in doubt.
func (r *coldRead) smallFrom(floor int64) (s selection) {
	w := r.w
	w.log.mu.Lock()
	run, ok := w.seg.Run(floor, r.cursor.Ceiling+r.maxBytes-1)
	sums := w.seg.Sums()
	gaps := w.log.ckpt.compacted
	history := w.log.state.Epochs.Before(r.from + 1)
	all := w.log.state.Epochs.Before(w.end)
	w.log.mu.Unlock()
	if !ok || gaps || len(history) == 0 {
		return s
	}

	more := true
	intact := sums.WalkRun(run, history[len(history)-1].Epoch, func(pos int64, b batch.Batch) {
		if s.lo == s.hi {
			s.base = b.BaseOffset()
		}
		more = more && r.add(&s, pos, int64(len(b)), b.NextOffset())
	})
	if !intact {
		return selection{}
	}

	// Every batch of the walk has the epoch of from. One that lies in the next epoch's offsets is therefore corrupt.
	if len(all) > len(history) && s.next > all[len(history)].Start {
		return selection{}
	}
	return s
}

// find loads the wanted batches and selects them. Cursor.Load only starts the disk reads, even with cold.Now. Cursor.At and
// Cursor.Copy wait for the headers here, and the caller's Cursor.Slices waits for the rest.
func (r *coldRead) find() (s selection, ok bool) {
	c, end := r.cursor, r.reach(r.cursor.Ceiling, r.maxBytes)
	if !c.Load(r.w.sums, c.Floor, end, cold.Now) {
		return s, false
	}

	// Walk the headers where they were loaded. rest is the remainder of the load that holds pos, and split receives a
	// header that continues in the next load.
	var split [batch.HeaderSize]byte
	var rest []byte
	for pos := c.Floor; pos+batch.HeaderSize <= end; {
		if len(rest) < batch.HeaderSize {
			rest = c.At(pos)
		}
		h := rest
		if len(h) < batch.HeaderSize {
			h = split[:]
			if !c.Copy(h, pos) {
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

	// A first batch that is larger than the read extends beyond what was loaded.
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
	c.Floor, c.Ceiling = s.hi, s.hi
	c.Streak += size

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
	ok = s.cursor.Load(s.sums, lo, hi, cold.Now)
	if ok {
		bufs, ok = s.cursor.Slices(nil, lo, hi)
	}
	if !ok {
		s.cursor.Close()
	}
	return bufs, ok
}

// check verifies [lo, hi). If the cold read declines, Sums.Check reads through the page cache and locates the corruption.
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
