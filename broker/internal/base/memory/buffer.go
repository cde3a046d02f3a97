package memory

import (
	"math"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Buffers pools buffers for large requests outside the Go heap, which the collector lets grow to twice its live size.
// Sizes are powers of two from SmallestBuffer. The zero value is ready, and safe for concurrent use.
//
// A new buffer is only address space, and becomes resident as it is written. Put returns its pages to the kernel,
// unless the buffer is kept for the next request of its size. The buffers that are kept follow the load: a size in use
// displaces those that have been idle for longer, and a buffer that stays idle for idleFor returns its pages too.
type Buffers struct {
	mu       sync.Mutex
	resident [classes][]*Buffer // idle, with their pages; the longest idle first
	empty    [classes][]*Buffer // idle, address space only
	idle     atomic.Int64       // bytes in resident; written with mu held
	puts     uint64             // counts the buffers that became idle
	expiring bool               // the timer that calls expire is running
}

const (
	SmallestBuffer  = 1 << minBits // bytes
	LargestResident = 16 << 20     // the largest buffer that may stay resident
)

const (
	minBits  = 16
	maxBits  = 31 // a request's size is an int32
	classes  = maxBits - minBits + 1
	maxEmpty = 64              // per size; the rest are unmapped
	idleFor  = 5 * time.Second // a buffer expires after one or two of these periods
)

// Buffer is one buffer from Buffers.
type Buffer struct {
	B     []byte
	class int
	heap  bool   // mmap failed
	put   uint64 // Buffers.puts when it became idle
}

func classOf(n int) int { return max(bits.Len(uint(max(n, 1)-1)), minBits) - minBits }

// SizeFor returns the size of the buffer for n bytes.
func SizeFor(n int) int { return 1 << (classOf(n) + minBits) }

// Get returns a buffer of at least n bytes with arbitrary contents. whole means that the caller has charged all of it
// to its budget, so it may get a resident one.
func (s *Buffers) Get(n int, whole bool) *Buffer {
	class := classOf(n)
	if b := s.take(class, whole); b != nil {
		return b
	}
	size := 1 << (class + minBits)
	m, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_NORESERVE)
	if err != nil { // out of address space or mappings
		return &Buffer{B: make([]byte, size), class: class, heap: true}
	}
	return &Buffer{B: m, class: class}
}

func (s *Buffers) take(class int, whole bool) *Buffer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if whole {
		if b := pop(&s.resident[class]); b != nil {
			s.idle.Add(-int64(len(b.B)))
			return b
		}
	}
	return pop(&s.empty[class])
}

func pop(list *[]*Buffer) *Buffer {
	n := len(*list)
	if n == 0 {
		return nil
	}
	b := (*list)[n-1]
	(*list)[n-1], *list = nil, (*list)[:n-1]
	return b
}

// Put returns a buffer, which the caller must not use again. Afterwards the idle resident buffers total at most limit
// bytes (M2).
func (s *Buffers) Put(b *Buffer, limit int64) {
	if b.heap {
		return
	}
	size := int64(len(b.B))
	if size > min(LargestResident, limit) {
		s.dropPages(b)
		return
	}
	s.mu.Lock()
	s.puts++
	b.put, s.resident[b.class] = s.puts, append(s.resident[b.class], b)
	s.idle.Add(size)
	s.scheduleExpiry()
	s.mu.Unlock()
	s.Shrink(limit)
}

// scheduleExpiry starts the timer if any buffer is resident. The caller holds mu.
func (s *Buffers) scheduleExpiry() {
	if !s.expiring && s.idle.Load() > 0 {
		s.expiring = true
		idle := s.puts
		time.AfterFunc(idleFor, func() { s.expire(idle) })
	}
}

// expire returns the pages of the buffers that have been idle since the given Put.
func (s *Buffers) expire(put uint64) {
	for b := s.longestIdle(put); b != nil; b = s.longestIdle(put) {
		s.dropPages(b)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expiring = false
	s.scheduleExpiry()
}

// dropPages returns a buffer's pages to the kernel. It keeps the mapping, up to maxEmpty per size.
func (s *Buffers) dropPages(b *Buffer) {
	err := unix.Madvise(b.B, unix.MADV_DONTNEED)
	s.mu.Lock()
	keep := err == nil && len(s.empty[b.class]) < maxEmpty
	if keep {
		s.empty[b.class] = append(s.empty[b.class], b)
	}
	s.mu.Unlock()
	if !keep {
		_ = unix.Munmap(b.B) // cannot fail for a valid mapping
	}
}

// Shrink reduces the idle resident buffers to at most limit bytes, the longest idle first (M2).
func (s *Buffers) Shrink(limit int64) {
	for s.idle.Load() > limit {
		b := s.longestIdle(math.MaxUint64)
		if b == nil {
			return
		}
		s.dropPages(b)
	}
}

// longestIdle takes the resident buffer that has been idle for longest, if it became idle with the given Put or earlier.
func (s *Buffers) longestIdle(put uint64) (b *Buffer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, list := range s.resident {
		if len(list) > 0 && list[0].put <= put {
			b, put = list[0], list[0].put
		}
	}
	if b != nil {
		s.resident[b.class] = slices.Delete(s.resident[b.class], 0, 1)
		s.idle.Add(-int64(len(b.B)))
	}
	return b
}
