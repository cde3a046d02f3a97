package memory

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Buffers pools buffers for large requests outside the Go heap, which the collector lets grow to twice its live size.
// Sizes are powers of two from SmallestBuffer. The zero value is ready, and safe for concurrent use.
//
// A new buffer is only address space, and becomes resident as it is written. Put returns its pages to the kernel,
// unless the buffer is kept for the next request of its size.
type Buffers struct {
	mu       sync.Mutex
	resident [classes][]*Buffer // idle, with their pages
	empty    [classes][]*Buffer // idle, address space only
	idle     atomic.Int64       // bytes in resident; written with mu held
}

const (
	SmallestBuffer  = 1 << minBits // bytes
	LargestResident = 16 << 20     // the largest buffer that may stay resident
)

const (
	minBits  = 16
	maxBits  = 31 // a request's size is an int32
	classes  = maxBits - minBits + 1
	maxEmpty = 64 // per size; the rest are unmapped
)

// Buffer is one buffer from Buffers.
type Buffer struct {
	B     []byte
	class int
	heap  bool // mmap failed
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

// Put returns a buffer, which the caller must not use again. It stays resident if the idle resident buffers then total
// at most limit bytes (M2).
func (s *Buffers) Put(b *Buffer, limit int64) {
	if b.heap {
		return
	}
	if size := int64(len(b.B)); size <= LargestResident {
		s.mu.Lock()
		if s.idle.Load()+size <= limit {
			s.resident[b.class] = append(s.resident[b.class], b)
			s.idle.Add(size)
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
	}
	s.dropPages(b)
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

// Shrink reduces the idle resident buffers to at most limit bytes, largest first (M2).
func (s *Buffers) Shrink(limit int64) {
	for s.idle.Load() > limit {
		b := s.largest()
		if b == nil {
			return
		}
		s.dropPages(b)
	}
}

func (s *Buffers) largest() *Buffer {
	s.mu.Lock()
	defer s.mu.Unlock()
	for class := classes - 1; class >= 0; class-- {
		if b := pop(&s.resident[class]); b != nil {
			s.idle.Add(-int64(len(b.B)))
			return b
		}
	}
	return nil
}
