package engine

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// This file holds the read path. Log.Read tries the sources below in order, each once, and the first that serves the
// read ends it:
//
//	fromMemory            a small read of the newest batches, or batches that direct writes have left in their cache
//	fromPending           writes pending batches to their segment; it serves them only if that write fails
//	fromRecentRange       the newest batches in the page cache, whose positions are known without a search
//	fromSegmentAndMemory  a segment up to the cached direct writes, and then those
//	fromSegment           a segment, through the page cache or from the disk (read_cold.go); it always answers
//
// Only fromPending writes, and only the last two read the disk.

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

// readSources are the sources of a read, cheapest first. A source declines by returning an empty Span and no error. Each
// takes the readOp by value, because a pointer would escape to the heap.
var readSources = [...]func(readOp) (Span, error){
	readOp.fromMemory,
	readOp.fromPending,
	readOp.fromRecentRange,
	readOp.fromSegmentAndMemory,
	readOp.fromSegment,
}

// read returns the result of the first source that serves the read or fails. If there is nothing to read, the result is
// the empty Span of the last source, which says where an offset gap ends.
func (l *Log) read(from, end batch.Offset, maxBytes int) (s Span, err error) {
	r := readOp{l: l, from: from, end: end, maxBytes: maxBytes}
	for _, source := range readSources {
		s, err = source(r)
		if s.size > 0 || err != nil {
			break
		}
	}
	return s, err
}

// readOp holds the arguments of a Read.
type readOp struct {
	l         *Log
	from, end batch.Offset
	maxBytes  int
}

// fromMemory serves the read from the engine's caches, without a system call.
func (r readOp) fromMemory() (Span, error) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.from < l.core.Start || l.core.Closed() {
		return Span{}, nil // fromSegment reports the error.
	}
	end := min(r.end, l.core.Flushed) // E3

	// The page cache lacks batches that were written directly, so their cache serves a read of any size.
	first, isRecent := l.recent.Find(r.from)
	if !isRecent {
		if len(l.recent.Direct) == 0 {
			return Span{}, nil
		}
		return spanOf(l.recent.Direct, r.from, end, r.maxBytes), nil
	}

	// Above hotBytes, sending from the page cache is cheaper than copying from memory.
	run := r.recentRun(first, end)
	if run.size == 0 || run.size > hotBytes {
		return Span{}, nil
	}
	pinned := hots.Get().(*tail.Pinned)
	for i := first; i <= run.last; i++ {
		if !pinned.Pin(l.recent.Get(i).Ref) { // The cache has evicted the batch, or never had it.
			releaseHot(pinned)
			return Span{}, nil
		}
	}
	return Span{size: run.size, next: run.next, hot: pinned}, nil
}

// fromPending writes the log's pending batches to their segments if the read may reach them, because the later sources
// read only segments. If the write fails, it serves a copy of them, so that flushed data stays readable (E4).
func (r readOp) fromPending() (Span, error) {
	l := r.l
	if !r.reachesPending() {
		return Span{}, nil
	}
	failure := l.writePending()
	if failure == nil {
		return Span{}, nil
	}

	// The segments can still serve a read that starts in them. Another goroutine may also have written the batches.
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.from < l.core.Written {
		return Span{}, nil
	}

	end := min(r.end, l.core.Flushed) // E3
	var bytes []byte
	var next batch.Offset
	for i := range l.pending {
		b := l.pending[i].b
		if b.NextOffset() <= r.from {
			continue
		}
		if b.NextOffset() > end && len(bytes) == 0 {
			return Span{}, nil // No batch lies entirely below end, so the read does not depend on the write.
		}
		if b.NextOffset() > end || (len(bytes) > 0 && len(bytes)+len(b) > r.maxBytes) {
			break
		}
		bytes = append(bytes, b...)
		next = b.NextOffset()
	}
	if len(bytes) == 0 {
		return Span{next: r.from}, failure
	}
	return MemorySpan(next, bytes), nil
}

// reachesPending reports whether the read may want a batch that is flushed, but not yet in its segment. It may err
// towards true, which only writes those batches a little early.
func (r readOp) reachesPending() bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	end := min(r.end, l.core.Flushed)
	if r.from < l.core.Start || max(r.from, l.core.Written) >= end {
		return false
	}
	if r.from >= l.core.Written {
		return true
	}
	if l.core.Closed() {
		return false
	}

	// The read starts in a segment. It reaches the pending batches unless the segments can fill it, and the index
	// gives a lower bound of what they hold from there on.
	later := l.segments.list[l.segments.indexOf(r.from):]
	stored := -later[0].seg.CeilingOffset(r.from)
	for _, p := range later {
		stored += p.seg.Size()
		if stored >= int64(max(r.maxBytes, 1)) {
			return false
		}
	}
	return true
}

// fromRecentRange serves the newest batches as a range of their segment, for sendfile. It declines if the bytes have left
// the page cache or fail their checksums. fromSegment then reads them from the disk, or finds the corruption.
func (r readOp) fromRecentRange() (Span, error) {
	s, sums := r.recentRange()
	if s.size == 0 {
		return Span{}, nil
	}
	end := s.pos + int64(s.size)
	_, _, hasPageCache := s.File()
	if (hasPageCache && !sums.Cached(s.pos, end)) || sums.CheckCold(s.pos, end) != nil {
		s.Release()
		return Span{}, nil
	}
	return s, nil
}

// recentRange returns the unverified range of a segment that holds the wanted recent batches, and its checksums.
func (r readOp) recentRange() (s Span, sums segment.Sums) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	first, isRecent := l.recent.Find(r.from)
	if !isRecent || r.from < l.core.Start || l.core.Closed() {
		return s, sums
	}
	run := r.recentRun(first, min(r.end, l.core.Written)) // Written is at most Flushed (E3).
	if run.size == 0 {
		return s, sums
	}
	run.seg.Acquire()
	return Span{seg: run.seg, pos: l.recent.Get(first).Position, size: run.size, next: run.next}, run.seg.Sums()
}

// recentRun is the entries of Log.recent that answer a read. They are consecutive batches of one segment.
type recentRun struct {
	seg  *segment.Segment
	last int // index in Log.recent
	size int // bytes; 0 if there is no run
	next batch.Offset
}

// recentRun selects the recent batches from index first on that lie below end and fit the read. It selects none of a
// segment that has a quarantined range, because only fromSegment keeps clear of those. The caller holds the log's lock.
func (r readOp) recentRun(first int, end batch.Offset) (run recentRun) {
	l := r.l
	base := l.recent.Get(first).Segment
	for i := first; i < l.recent.Len(); i++ {
		b := l.recent.Get(i)
		if b.Next > end || b.Segment != base || (i > first && run.size+int(b.Size) > r.maxBytes) {
			break
		}
		run.size += int(b.Size)
		run.next, run.last = b.Next, i
	}
	if run.size == 0 {
		return run
	}

	// The segment is nearly always the last one.
	for _, p := range slices.Backward(l.segments.list) {
		if p.seg.Base == base && len(p.corrupt) == 0 {
			run.seg = p.seg
			return run
		}
	}
	return recentRun{}
}

// fromSegmentAndMemory reads a segment only up to the direct writes that are still cached, and continues with those.
// The page cache lacks them, so a consumer near the end of the log would otherwise take the disk from the producers for
// bytes that are in memory.
func (r readOp) fromSegmentAndMemory() (Span, error) {
	l, stored := r.l, r
	l.mu.Lock()
	stored.end = l.recent.Direct.FirstHeld(r.from, r.end)
	truncations := l.ckpt.truncations
	l.mu.Unlock()
	if stored.end == r.end {
		return Span{}, nil
	}

	s, err := stored.fromSegment()
	if err != nil || s.next != stored.end {
		return s, err
	}

	// The span has reached the cached batches. A range of the file cannot continue in memory, and by itself it may be
	// tiny, so the last source reads the whole request from the segment.
	if s.hot == nil {
		s.Release()
		return Span{}, nil
	}

	// After a truncation, the cache may hold other batches than those that followed the span.
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ckpt.truncations == truncations {
		s.hot.Size = s.size
		s.next = l.recent.Direct.Read(s.hot, s.next, min(r.end, l.core.Flushed), r.maxBytes)
		s.size = s.hot.Size
	}
	return s, nil
}

// fromSegment serves the read from the first segment that has a wanted batch, and quarantines the corruption that it
// finds.
func (r readOp) fromSegment() (Span, error) {
	for at := r.from; ; {
		w, err := r.l.segments.window(at, r.end)
		if err != nil || w.seg == nil {
			return Span{next: max(r.from, w.end)}, err
		}

		span, err := w.span(at, r.maxBytes)
		if err != nil && w.segment.quarantineError(err) {
			continue // The next window ends before the corrupt range, or reports it if the read starts there.
		}
		if err != nil || span.size > 0 {
			return span, err
		}

		// Compaction has left an offset gap up to the end of this segment. The loop ends, because w.next is above at.
		at = w.next
	}
}

// window is the byte range [floor, limit) of one segment that a read may examine without the log's lock. The index is
// sparse, so the read must still search the batch headers from the floor on.
type window struct {
	log     *Log
	segment *logSegment
	seg     *segment.Segment // acquired; nil if there is nothing to read
	sums    segment.Sums     // of the readable bytes
	floor   int64            // position of a batch at or before the wanted one
	limit   int64            // end of the readable bytes
	next    batch.Offset     // offset after the last batch below limit
	whole   bool             // every batch below limit is also below end
	end     batch.Offset     // the read returns only batches below this offset
}

// window returns the window on the segment that holds from. Its seg is nil if no batch in [from, end) is in a segment.
// Errors: ErrClosed, ErrOffsetOutOfRange, and ErrCorrupt if from is quarantined.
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
	w.end = end
	if from >= end {
		return w, nil
	}

	// The window ends before the first quarantined range, and begins after those below from.
	i := x.indexOf(from)
	p := x.list[i]
	seg := p.seg
	end, limit, err := p.servable(from, end, seg.Size())
	if err != nil {
		return w, err
	}
	w = window{log: l, segment: p, seg: seg, sums: seg.Sums(), floor: p.pastCorruption(seg.FloorOffset(from), from),
		limit: limit, next: l.core.Written, end: end}

	if i+1 < len(x.list) {
		w.next = min(w.next, x.list[i+1].seg.Base)
	}
	w.whole = w.next <= end
	seg.Acquire()
	return w, nil
}

// indexOf returns the index of the last segment that starts at or below offset, or 0. The caller holds the log's lock.
func (x *segmentList) indexOf(offset batch.Offset) int {
	above := sort.Search(len(x.list), func(i int) bool { return x.list[i].seg.Base > offset })
	return max(above-1, 0)
}

// span finds and verifies the wanted batches. If the page cache lacks them, it first tries a cold read. It passes the
// window's segment reference to the span, or releases it.
func (w *window) span(from batch.Offset, maxBytes int) (s Span, err error) {
	r := w.coldRead(from, maxBytes)
	if r.cursor != nil {
		end := r.reach(r.cursor.Ceiling, r.maxBytes)
		s = r.span()
		if s.size == 0 {
			// The cold read has declined, so this loads the range into the page cache from front to back. spanInFile
			// begins with small reads at both ends, which would defeat the kernel's readahead. It reports any error.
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
	// CheckCold skips verified blocks that are still in the page cache. It must run before Find, which would load an
	// evicted block and make it look cached.
	err = w.sums.CheckCold(w.floor, w.floor+1)
	nearCorruption := w.onlyNeighborsCorrupt(err, from, from+1)
	if err != nil && !nearCorruption {
		return Span{}, asCorrupt(err)
	}

	at, ok, err := w.seg.Find(from, w.floor, w.limit)
	if err != nil || !ok {
		return Span{}, w.searchError(err, from, at.Pos+at.Size+int64(maxBytes))
	}
	if nearCorruption {
		return w.single(at, from)
	}

	// Find the end of the span. Only the last case has to read more headers.
	s = Span{seg: w.seg, pos: at.Pos}
	switch {
	case at.Size >= int64(maxBytes) && at.Next <= w.end: // The first batch fills the read.
		s.size, s.next = int(at.Size), at.Next
	case w.whole && w.limit-at.Pos <= int64(maxBytes): // The rest of the window fits.
		s.size, s.next = int(w.limit-at.Pos), w.next
	default:
		stop, next, err := w.boundary(at.Pos, at.Pos+int64(maxBytes))
		if err != nil || stop == at.Pos {
			return Span{}, w.searchError(err, from, at.Pos+at.Size+int64(maxBytes))
		}
		s.size, s.next = int(stop-at.Pos), next
	}

	// The check begins at the floor, because a corrupt header before the span could have misled Find.
	err = w.sums.CheckCold(w.floor, s.pos+int64(s.size))
	if w.onlyNeighborsCorrupt(err, from, s.next) {
		return w.single(at, from)
	}
	if err != nil {
		return Span{}, asCorrupt(err)
	}
	return s, nil
}

// searchError explains a search that failed with err or found no batch, and that read no header beyond position end. It
// verifies those headers, because a corrupt one may look like an offset gap, which the reader would skip. It returns nil
// if the gap is real.
func (w *window) searchError(err error, from batch.Offset, end int64) error {
	if err != nil {
		return asCorrupt(w.sums.Explain(err, w.floor, end+segment.WalkAhead))
	}
	return w.checkHeaders(from, min(end, w.limit))
}

// checkHeaders verifies the bytes from the floor up to position end. It ignores corruption of the neighbors of offset
// from, but it resumes after each such range, because a corrupt header may follow it.
func (w *window) checkHeaders(from batch.Offset, end int64) error {
	for pos := w.floor; ; {
		err := w.sums.CheckCold(pos, end)
		if !w.onlyNeighborsCorrupt(err, from, from+1) {
			return asCorrupt(err)
		}
		d, _ := errors.AsType[*segment.Corruption](err)
		pos = d.Resume
	}
}

// onlyNeighborsCorrupt reports whether err is corruption that does not prevent a read of [from, next). Later batches
// never do. Earlier ones do, unless their headers are intact and the segment is not sealed.
func (w *window) onlyNeighborsCorrupt(err error, from, next batch.Offset) bool {
	if err == nil {
		return false
	}
	var d *segment.Corruption
	return errors.As(err, &d) && (d.First >= next || (d.Next <= from && d.HeadersIntact && !w.seg.Sealed()))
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
		err = b.Check()
		if err != nil {
			err = fmt.Errorf("%w: %s at byte %d: %w", segment.ErrCorrupt, w.seg.Path, at.Pos, err)
		}
	}
	if err != nil {
		return Span{}, asCorrupt(w.sums.Explain(err, at.Pos, at.Pos+at.Size))
	}
	return Span{seg: w.seg, pos: at.Pos, size: len(b), next: at.Next}, nil
}

// boundary finds where a span that starts at pos stops, and the offset after it. The span has the batches that end at or
// before position want, and at least one, but only batches below the window's end. stop is pos if there are none.
func (w *window) boundary(pos, want int64) (stop int64, next batch.Offset, err error) {
	// The walk starts at the last indexed batch that neither the byte limit nor the end offset precedes.
	w.log.mu.Lock()
	from := max(pos, w.seg.FloorPosition(min(want, w.limit)))
	if !w.whole {
		from = pos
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
		return p+size < want && next < w.end // The bytes after the end may not be a batch.
	})

	// If the first batch of the walk does not fit, the span stops before it. That batch's header is outside the span and
	// will not be verified, so the next offset must come from the batch before it.
	if stop == from && from > pos {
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

// Oversized returns the size of the first batch that Log.Read would return, if that exceeds maxBytes, and otherwise 0. It
// reads at most batch headers, and does not verify them, so the result is a hint.
func (l *Log) Oversized(from, end batch.Offset, maxBytes int) (size int) {
	size, known := l.cachedSize(from, end)
	if !known {
		size = l.storedSize(from, end, maxBytes)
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
