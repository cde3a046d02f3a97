package cold

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Need is how soon a load is needed. It decides the order of the reads, and how much of the memory they may take.
type Need int

// The needs.
const (
	Ahead Need = iota // by a request that may follow
	Soon              // by a request in progress
	Now               // by a caller that waits
)

// share returns how many bytes of the memory may be in use after a load is admitted (C5).
func (n Need) share(bytes int) int { return bytes / 8 * [...]int{Ahead: 4, Soon: 7, Now: 8}[n] }

// Caching says whether a read goes through the page cache. A range that is already cached always does.
type Caching int

// The choices.
const (
	// Auto bypasses the page cache for a large range that is read for the first time, so that a lone reader displaces
	// nothing. The second read loads the page cache for all others.
	Auto   Caching = iota
	Keep           // the range will be read again
	Bypass         // it will not, and the read does not count as a first one
)

// Cursor is one reader's hold on loads of a File, which other Cursors may share. It belongs to one goroutine at a time,
// and must be closed or parked.
type Cursor struct {
	// The caller's notes, which survive parking.
	Floor, Ceiling int64 // the next batch to read begins at one of these positions, or between them
	Streak         int64 // bytes read in sequence

	r       *Reader
	file    *File
	caching Caching
	loads   []*load // without gaps, by position
	period  int     // when it was parked
}

// Open returns a Cursor without loads.
func (r *Reader) Open(f *File, caching Caching) *Cursor {
	return &Cursor{r: r, file: f, caching: caching}
}

// Has reports whether the byte at pos is loaded or on its way.
func (c *Cursor) Has(pos int64) bool { return c.find(pos) != nil }

func (c *Cursor) find(pos int64) *load {
	for _, l := range c.loads {
		if l.has(pos) {
			return l
		}
	}
	return nil
}

// Load starts the reads of what the Cursor lacks of [lo, hi), and reports whether there was memory for all of them. x
// belongs to the File's segment, which the caller references, and covers the range. lo must not be lower than in an
// earlier call. Read-ahead stops at a range that is in the page cache.
func (c *Cursor) Load(x segment.Sums, lo, hi int64, need Need) (ok bool) {
	pos := lo
	for l := c.find(pos); l != nil; l = c.find(pos) {
		pos = l.Hi
	}
	large := hi-lo >= MinStream
	for ok = true; ok && pos < hi; {
		if ok = c.join(pos) || c.extend(x, pos, hi, need, large); ok {
			pos = c.loads[len(c.loads)-1].Hi
		}
	}
	c.r.mu.Lock()
	for _, l := range c.loads {
		if l.Lo < hi {
			l.need = max(l.need, need)
		}
	}
	pieces := c.r.admit()
	c.r.mu.Unlock()
	c.r.start(pieces)
	return ok
}

// join adds another Cursor's load that has pos, if there is one.
func (c *Cursor) join(pos int64) bool {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	for _, l := range c.file.loads {
		if l.has(pos) && l.cursors > 0 && !l.failed && !c.r.wasteful(l, pos) { // without a Cursor its pieces are skipped
			l.cursors++
			c.loads = append(c.loads, l)
			return true
		}
	}
	return false
}

// extend adds a new load for the first part of [pos, hi).
func (c *Cursor) extend(x segment.Sums, pos, hi int64, need Need, large bool) bool {
	if hi-pos > loadBytes*3/2 {
		hi = pos + loadBytes
	}
	extent, err := x.Extent(pos, hi)
	if err != nil {
		return false
	}
	cached := x.Cached(pos, hi)
	if cached && need == Ahead {
		return false
	}
	r, f := c.r, c.file
	r.mu.Lock()
	defer r.mu.Unlock()
	first := c.caching == Auto && large && !cached && r.direct.Load() && (pos < f.lo || hi > f.hi)
	caching := Keep
	if first || c.caching == Bypass && !cached {
		caching = Bypass
	}
	l := r.enqueue(f, extent, need, caching)
	if l == nil {
		return false
	}
	if c.loads = append(c.loads, l); first {
		if f.lo == f.hi {
			f.lo = pos
		}
		f.lo, f.hi = min(f.lo, pos), max(f.hi, extent.Hi)
	}
	return true
}

// At waits for the verified bytes from pos to the end of their load. They are read only, and valid until the Cursor
// advances past that load or is closed. It returns nil if pos was not loaded, or the read or its verification failed.
func (c *Cursor) At(pos int64) []byte {
	l := c.find(pos)
	if l == nil || !l.await() {
		return nil
	}
	return l.from(pos)
}

// Slices appends the bytes [lo, hi) to dst without copying them. ok is false if At fails for any.
func (c *Cursor) Slices(dst [][]byte, lo, hi int64) (_ [][]byte, ok bool) {
	for lo < hi {
		p := c.At(lo)
		if p == nil {
			return dst, false
		}
		p = p[:min(int64(len(p)), hi-lo)]
		dst, lo = append(dst, p), lo+int64(len(p))
	}
	return dst, true
}

// Copy fills dst with the bytes at pos. ok is false if At fails for any.
func (c *Cursor) Copy(dst []byte, pos int64) (ok bool) {
	for len(dst) > 0 {
		n := copy(dst, c.At(pos))
		if n == 0 {
			return false
		}
		dst, pos = dst[n:], pos+int64(n)
	}
	return true
}

// Share returns another Cursor that holds the loads of [lo, hi).
func (c *Cursor) Share(lo, hi int64) *Cursor {
	other := c.r.Open(c.file, c.caching)
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	for _, l := range c.loads {
		if l.Lo < hi && lo < l.Hi {
			l.cursors++
			other.loads = append(other.loads, l)
		}
	}
	return other
}

// Advance releases the loads below pos. It also releases the last load if that is wasteful to keep.
func (c *Cursor) Advance(pos int64) {
	n := 0
	for n < len(c.loads) && c.loads[n].Hi <= pos {
		n++
	}
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	if n == len(c.loads)-1 && c.r.wasteful(c.loads[n], pos) {
		n++
	}
	c.release(n)
}

// wasteful reports whether a reader at pos should read the rest of a load again rather than hold all of it. A response
// seldom ends where its load does, so a consumer of hundreds of partitions would otherwise fill the memory with bytes that
// it has received. The caller holds mu.
func (r *Reader) wasteful(l *load, pos int64) bool {
	return r.used > Ahead.share(r.o.Bytes) && l.Hi-pos < pos-l.Lo
}

// Close releases all loads. The Cursor may then load any range again.
func (c *Cursor) Close() {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.release(len(c.loads))
}

// release releases the first n loads. The caller holds the Reader's lock.
func (c *Cursor) release(n int) {
	for _, l := range c.loads[:n] {
		l.cursors--
		c.r.freeIfUnused(l)
	}
	c.loads = slices.Delete(c.loads, 0, n)
}

// parking is where a Cursor waits for its reader's next request, which names only an offset.
type parking struct {
	file   *File
	offset batch.Offset
}

// Park hands the Cursor to the next Resume at an offset. It is closed if none comes.
func (c *Cursor) Park(offset batch.Offset) {
	r, at := c.r, parking{c.file, offset}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.arena == nil || r.parked[at] != nil {
		c.release(len(c.loads))
		return
	}
	r.parked[at], c.period = c, r.period
}

// Resume returns the Cursor that is parked at an offset, or nil.
func (r *Reader) Resume(f *File, offset batch.Offset) *Cursor {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.parked[parking{f, offset}]
	delete(r.parked, parking{f, offset})
	return c
}

// Parked returns the number of parked Cursors.
func (r *Reader) Parked() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.parked)
}

// expire closes the Cursors that were parked in a period or earlier. The caller holds mu.
func (r *Reader) expire(period int) {
	for at, c := range r.parked {
		if c.period <= period {
			delete(r.parked, at)
			c.release(len(c.loads))
		}
	}
}
