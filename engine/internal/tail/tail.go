// Package tail caches the newest batches of all logs on a disk. Batches stay until they are written to their segments,
// which allows large writes, and then until they are evicted, so that a consumer at the end of a log needs no system
// call.
//
// Anything that is not pinned may be evicted at any time. When the cache is full, the caller keeps its own buffer. The
// cache does no I/O, and storing a batch allocates nothing.
//
//	Cache   one memory region, divided into chunks that are filled in a ring; pinned chunks are skipped:
//
//	        | a2 b7 a3 .... | c1 a4 b8 ... | free → |
//
//	        The ring has as many chunks as its readers need (size.go). The others take no memory.
//
//	Recent  a ring of one log's entries: {base, next, segment, position, size, location in the Cache}
//	Extents runs of one log's batches that are not in the page cache: written directly, or not flushed yet
//
// # Invariants
//
//	T1  Bytes returned by Hold or Pin do not change until Release or Unpin.
//	T2  Pin rejects a Ref whose chunk has been reused, so it never returns another batch's bytes.
//	T3  After Close, the memory is freed when the last reader unpins, and not before.
//	T4  The entries of a Recent are contiguous and flushed.
//	T5  Lent bytes never change: their chunk gets new pages before it is reused (lend.go).
//	T6  A chunk on loan is not reused, so sockets hold no memory beyond the cache. Half of the chunks are never on loan.
package tail

import (
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/streambus/streambus/engine/internal/lock"
)

// Cache holds the bytes of batches. It is safe for concurrent use. A nil Cache is always full.
type Cache struct {
	mu     lock.Mutex // guards allocation
	chunks []Chunk
	ring   []*Chunk // the chunks that take memory, in the order in which they were filled
	spare  []*Chunk // the chunks that take no memory
	cur    *Chunk   // being filled, or nil
	used   int      // bytes used in that chunk
	size   sizing

	replacePages func(mem []byte) error // nil: nothing is lent
	loanMu       lock.Mutex
	onLoan       int // number of chunks with an open loan

	free   func() // frees the memory; nil once called
	closed atomic.Bool
}

// Chunk is a part of a Cache. Holders return their bytes to it with Release.
type Chunk struct {
	cache      *Cache
	mem        []byte
	generation atomic.Uint64 // incremented on each reuse; a Ref records it
	fill       atomic.Int64  // sizing.fills when it was last filled
	pins       atomic.Int64  // holders and readers; a pinned chunk is not reused
	loan       loan
}

// Ref refers to bytes in a Cache. The zero Ref refers to nothing.
type Ref struct {
	generation uint64
	chunk      *Chunk
	off, size  uint32
}

// Bytes returns the length of the referenced bytes.
func (r Ref) Bytes() int { return int(r.size) }

// New returns a Cache that divides mem into chunks of chunkBytes, and owns it until it calls free (T3), which may be
// nil. With fewer than two chunks the cache holds nothing. It uses all of them unless SetMinimum is called. The caller
// must call Close.
func New(mem []byte, chunkBytes int, free func()) *Cache {
	c := &Cache{free: free}
	if chunkBytes <= 0 || len(mem) < 2*chunkBytes {
		return c
	}
	c.chunks = make([]Chunk, len(mem)/chunkBytes)
	for i := range c.chunks {
		ch := &c.chunks[i]
		ch.cache = c
		ch.mem = mem[i*chunkBytes : (i+1)*chunkBytes : (i+1)*chunkBytes]
		c.spare = append(c.spare, ch)
	}
	slices.Reverse(c.spare)
	c.ring = make([]*Chunk, 0, len(c.chunks))
	c.size.least = len(c.chunks)
	return c
}

// Hold copies b into the cache and pins the copy, which the caller may modify, until by.Release. ok is false if b does
// not fit or every chunk is pinned.
func (c *Cache) Hold(b []byte) (held []byte, by *Chunk, ok bool) {
	held, by = c.Reserve(len(b), 1)
	if by == nil {
		return nil, nil, false
	}
	copy(held, b) // no lock is needed: these bytes are not shared yet
	return held, by, true
}

// Reserve is Hold for n bytes that the caller fills; by is nil if there is no space. The bytes start at a multiple of
// align, a power of two, within their chunk.
func (c *Cache) Reserve(n, align int) (held []byte, by *Chunk) {
	if n == 0 || n > c.ChunkBytes() {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	c.used = (c.used + align - 1) &^ (align - 1)
	if c.closed.Load() {
		return nil, nil
	}
	if c.cur == nil || c.used+n > len(c.cur.mem) {
		ok := c.nextChunk()
		if !ok {
			return nil, nil
		}
	}

	ch := c.cur
	ch.pins.Add(1)
	b := ch.mem[c.used:][:n:n]
	c.used += n
	ch.loan.filled.Store(int64(c.used))
	return b, ch
}

// ChunkBytes returns the size limit of one Hold or Reserve.
func (c *Cache) ChunkBytes() int {
	if c == nil || len(c.chunks) == 0 {
		return 0
	}
	return len(c.chunks[0].mem)
}

// nextChunk starts filling the oldest unpinned chunk of the ring, or a spare one if the ring is too small or all pinned.
func (c *Cache) nextChunk() bool {
	c.cur, c.used = nil, 0
	if len(c.ring) >= c.size.wanted() || len(c.spare) == 0 {
		c.cur = c.evict()
	}
	if n := len(c.spare); c.cur == nil && n > 0 {
		c.cur, c.spare = c.spare[n-1], c.spare[:n-1]
		c.cur.generation.Add(1) // the zero Ref has generation 0
	}
	if c.cur == nil {
		return false
	}

	c.cur.fill.Store(c.size.fills.Add(1))
	c.ring = append(c.ring, c.cur)
	return true
}

// evict takes the oldest unpinned chunk out of the ring, or returns nil if there is none. The caller holds mu.
//
// Readers pin without the lock. evict increments the generation and then checks for pins, while Ref.Pin adds a pin
// and then checks the generation. So at least one of the two sees the other, and gives up (T2).
func (c *Cache) evict() *Chunk {
	for i, ch := range c.ring {
		if ch.pins.Load() != 0 {
			continue // its contents stay readable
		}
		ch.generation.Add(1)
		if ch.pins.Load() == 0 && ch.reclaim() {
			c.ring = slices.Delete(c.ring, i, i+1)
			return ch
		}
	}
	return nil
}

// Ref returns a reference for readers to bytes that the caller still holds.
func (ch *Chunk) Ref(held []byte) Ref {
	off := uintptr(unsafe.Pointer(unsafe.SliceData(held))) - uintptr(unsafe.Pointer(unsafe.SliceData(ch.mem)))
	return Ref{generation: ch.generation.Load(), chunk: ch, off: uint32(off), size: uint32(len(held))}
}

// Around widens held bytes to multiples of align, which the caller must have reserved. lead is where they begin in the
// result.
func (ch *Chunk) Around(held []byte, align int) (b []byte, lead int) {
	off := int(ch.Ref(held).off)
	from, to := off&^(align-1), (off+len(held)+align-1)&^(align-1)
	return ch.mem[from:to:to], off - from
}

// Release unpins bytes from Hold. They stay readable until the chunk is reused.
func (ch *Chunk) Release() { ch.unpin() }

// Pin returns the bytes, read-only, and keeps them until Unpin. ok is false if they have been evicted.
func (r Ref) Pin() (b []byte, ok bool) {
	if r.size == 0 {
		return nil, false
	}
	ch := r.chunk
	ch.pins.Add(1)
	if ch.generation.Load() != r.generation {
		ch.pins.Add(-1)
		return nil, false
	}
	ch.cache.size.read(ch.fill.Load())
	return ch.mem[r.off:][:r.size:r.size], true
}

// Unpin undoes a successful Pin.
func (r Ref) Unpin() { r.chunk.unpin() }

// evicted reports whether the bytes were never cached, or their chunk has been reused.
func (r Ref) evicted() bool { return r.size == 0 || r.chunk.generation.Load() != r.generation }

func (ch *Chunk) unpin() {
	if n := ch.pins.Add(-1); n < 0 {
		panic("tail: unpinned more often than pinned")
	}
	if ch.cache.closed.Load() {
		ch.cache.freeIfUnpinned()
	}
}

// Close makes all further calls to Pin and Hold fail.
func (c *Cache) Close() {
	if c == nil || c.closed.Swap(true) {
		return
	}
	c.mu.Lock()
	for i := range c.chunks {
		c.chunks[i].generation.Add(1)
	}
	c.mu.Unlock()
	c.freeIfUnpinned()
}

// freeIfUnpinned frees the memory if no chunk is pinned.
func (c *Cache) freeIfUnpinned() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.chunks {
		if c.chunks[i].pins.Load() != 0 {
			return
		}
	}
	if c.free != nil {
		c.free()
		c.free = nil
	}
}
