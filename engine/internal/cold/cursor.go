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
	// Ahead is read-ahead for a request that may follow.
	Ahead Need = iota
	// Soon is for a request in progress.
	Soon
	// Now is for a caller that is waiting for the bytes.
	Now
)

// share returns how many bytes of the memory may be in use after a load is admitted (C5).
func (n Need) share(bytes int) int { return bytes / 8 * [...]int{Ahead: 4, Soon: 7, Now: 8}[n] }

// Caching says whether a read goes through the page cache. A range that is already cached always does.
type Caching int

// The choices.
const (
	// Auto bypasses the page cache for a large range that is read for the first time, so that a lone reader displaces
	// nothing. The second read loads the page cache for all others.
	Auto Caching = iota
	// Keep reads through the page cache, because the range will be read again.
	Keep
	// Bypass avoids the page cache, because the range will not be read again. Auto does not count it as a first
	// read.
	Bypass
)

// Cursor is one reader's hold on loads of a File, which other Cursors may share. It belongs to one goroutine at a time,
// and must be closed or parked.
type Cursor struct {
	// These fields belong to the caller, and survive parking. The next batch to read begins at a position in [Floor,
	// Ceiling]. Streak is the number of bytes that the caller has read in sequence.
	Floor, Ceiling int64
	Streak         int64

	r       *Reader
	file    *File
	caching Caching
	loads   []*load // without gaps, by position
	period  int     // Reader.period when it was parked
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

// Load starts to read the parts of [lo, hi) that the Cursor does not hold yet, and does not wait for them. x must
// cover the range and belong to the File's segment, which the caller references. lo must not be lower than in an
// earlier call.
//
// Load returns false if it has stopped early: there is no memory, the segment has no checksums left, or read-ahead
// has reached a range that is in the page cache.
func (c *Cursor) Load(x segment.Sums, lo, hi int64, need Need) (ok bool) {
	// Skip the bytes that the Cursor already holds.
	pos := lo
	for l := c.find(pos); l != nil; l = c.find(pos) {
		pos = l.Hi
	}

	// Cover the rest with loads. Sharing another Cursor's load saves a read.
	large := hi-lo >= MinStream
	for ok = true; ok && pos < hi; {
		ok = c.join(pos) || c.extend(x, pos, hi, need, large)
		if ok {
			pos = c.loads[len(c.loads)-1].Hi
		}
	}

	// A load that was queued as read-ahead may be urgent by now. Raise the needs, and start the reads that the depth
	// allows.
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

// join adds another Cursor's load that contains pos, and reports whether there is one. A load without any Cursor
// does not qualify, because the Reader may have skipped its reads.
func (c *Cursor) join(pos int64) bool {
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	for _, l := range c.file.loads {
		if l.has(pos) && l.cursors > 0 && !l.failed && !c.r.wasteful(l, pos) {
			l.cursors++
			c.loads = append(c.loads, l)
			return true
		}
	}
	return false
}

// extend queues a new load for the first part of [pos, hi), and reports whether it did. large says that the caller's
// whole range is large enough to bypass the page cache.
func (c *Cursor) extend(x segment.Sums, pos, hi int64, need Need, large bool) bool {
	// A load may be half again its usual size, so that no small remainder needs a read of its own.
	if hi-pos > loadBytes*3/2 {
		hi = pos + loadBytes
	}
	extent, err := x.Extent(pos, hi)
	if err != nil {
		return false
	}

	// Reading ahead gains nothing if the page cache has the bytes.
	cached := x.Cached(pos, hi)
	if cached && need == Ahead {
		return false
	}

	r, f := c.r, c.file
	r.mu.Lock()
	defer r.mu.Unlock()

	// Auto bypasses the page cache only for the first read of a range, which is one outside [f.lo, f.hi).
	first := c.caching == Auto && large && !cached && r.direct.Load() && (pos < f.lo || hi > f.hi)
	caching := Keep
	if first || (c.caching == Bypass && !cached) {
		caching = Bypass
	}

	l := r.enqueue(f, extent, need, caching)
	if l == nil {
		return false
	}
	c.loads = append(c.loads, l)

	// Remember the range, so that its second reader loads the page cache.
	if first {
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
		dst = append(dst, p)
		lo += int64(len(p))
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

// parking is the key of a parked Cursor. It has an offset and no position, because the next fetch names only an
// offset.
type parking struct {
	file   *File
	offset batch.Offset
}

// Park keeps the Cursor and its read-ahead for the next Resume at an offset. The Reader closes the Cursor if no
// Resume comes within idlePeriods, and at once if it cannot park it.
func (c *Cursor) Park(offset batch.Offset) {
	r, at := c.r, parking{c.file, offset}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.arena == nil || r.parked[at] != nil {
		c.release(len(c.loads))
		return
	}
	r.parked[at] = c
	c.period = r.period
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

// expire closes the Cursors that were parked in the given period or earlier. The caller holds mu.
func (r *Reader) expire(period int) {
	for at, c := range r.parked {
		if c.period <= period {
			delete(r.parked, at)
			c.release(len(c.loads))
		}
	}
}
