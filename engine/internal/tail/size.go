package tail

import (
	"slices"
	"sync/atomic"
)

// A Cache's memory follows its readers. The ring reaches twice as far back as the reader that has lagged most in the last
// few periods, so it grows ahead of a reader that falls behind, and shrinks when that has caught up or gone. A reader
// that is beyond the ring already reads from the disk, and does not count.
const (
	// lagPeriods is the number of periods for which a reader's lag counts.
	lagPeriods = 5
	// After idlePeriods without a read or a new chunk, the cache is emptied.
	idlePeriods = 15
)

// sizing decides how many chunks a Cache uses. The Cache's lock guards what is not atomic.
type sizing struct {
	least int          // chunks that the ring may use without any reader
	fixed bool         // see IgnoreLag
	fills atomic.Int64 // chunks filled so far
	lag   atomic.Int64 // the most chunks that a read in this period was behind, plus 1; 0: there was no read

	lags     [lagPeriods]int64 // lag at the end of each recent period, newest first
	lastFill int64             // fills at the end of the last period
	idle     int               // consecutive periods without a read or a new chunk
}

// read notes a read of the chunk with the given fill number. A lost update only delays the growth until the next read.
func (s *sizing) read(fill int64) {
	if lag := s.fills.Load() - fill + 1; lag > s.lag.Load() {
		s.lag.Store(lag)
	}
}

// wanted returns the number of chunks that the ring should have.
func (s *sizing) wanted() int {
	if s.fixed {
		return s.least
	}
	return max(s.least, 2*int(max(s.lag.Load(), slices.Max(s.lags[:]))))
}

// endPeriod returns the number of chunks to keep.
func (s *sizing) endPeriod() int {
	lag, fills := s.lag.Swap(0), s.fills.Load()
	copy(s.lags[1:], s.lags[:])
	s.lags[0] = lag

	s.idle++
	if lag > 0 || fills != s.lastFill {
		s.idle = 0
		s.lastFill = fills
	}
	if s.idle >= idlePeriods {
		return 0
	}
	return s.wanted()
}

// SetMinimum limits the memory that the cache uses while no reader lags. Call it before anything else.
func (c *Cache) SetMinimum(bytes int) {
	if n := c.ChunkBytes(); n > 0 {
		c.size.least = min(bytes/n, len(c.chunks))
	}
}

// IgnoreLag lets only pinned chunks take the cache beyond its minimum. Call it before anything else.
func (c *Cache) IgnoreLag() {
	if c != nil {
		c.size.fixed = true
	}
}

// Used returns the bytes of memory that the cache holds.
func (c *Cache) Used() int64 {
	if c.ChunkBytes() == 0 {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(len(c.ring)) * int64(c.ChunkBytes())
}

// Trim ends a period, which should be about a second. It evicts the chunks that no reader needs, and passes their memory
// to release. It reports whether the cache still holds any. It must not run concurrently with Close.
func (c *Cache) Trim(release func(mem []byte)) (inUse bool) {
	if c.ChunkBytes() == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for keep := c.size.endPeriod(); len(c.ring) > keep; {
		ch := c.evict()
		if ch == nil {
			break
		}
		if ch == c.cur {
			c.cur = nil
		}

		// The chunk is in neither list, so its memory can be released without the lock.
		c.mu.Unlock()
		release(ch.mem)
		c.mu.Lock()
		c.spare = append(c.spare, ch)
	}
	return len(c.ring) > 0
}
