package engine

import (
	"fmt"
	"slices"
	"sync"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// Span is a range of consecutive whole batches of a log. It keeps the segment file open, or its bytes in memory, until
// Release. The zero Span is empty. A Span may be copied, but only one copy may be used and released.
type Span struct {
	seg  *segment.Segment // nil if the bytes are not in the file
	pos  int64
	size int
	next batch.Offset
	hot  *tail.Pinned // the bytes in memory, even those of a cold read; nil if they are only in the file

	cold  bool         // the disk was read for it
	loads *cold.Cursor // owns the part of hot that a cold read has loaded; may be nil
}

// hots recycles the lists of pinned buffers, so that a read from memory does not allocate.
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

// MemorySpan returns a Span of batches that the caller has read elsewhere, and that end at next. They must not change.
func MemorySpan(next batch.Offset, batches ...[]byte) Span {
	s := Span{next: next, hot: hots.Get().(*tail.Pinned)}
	s.hot.Bufs = append(s.hot.Bufs, batches...)
	for _, b := range batches {
		s.size += len(b)
	}
	return s
}

// Size returns the length in bytes.
func (s Span) Size() int { return s.size }

// Next returns the offset after the span's last record. For an empty span it is the requested offset, or the end of the
// offset gap that starts there.
func (s Span) Next() batch.Offset { return s.next }

// Cold reports whether any of the bytes came from the disk, and not from a cache. See Log.Prefetch.
func (s Span) Cold() bool { return s.cold }

// File returns the descriptor and the position of the span's first byte, for sendfile. If the bytes are only in memory
// or the disk has no descriptors, ok is false and the caller must use Buffers or AppendTo. The descriptor is valid
// until Release and must not be closed or seeked.
func (s Span) File() (fd uintptr, pos int64, ok bool) {
	if s.seg == nil {
		return 0, 0, false
	}
	fd, ok = s.seg.Descriptor()
	return fd, s.pos, ok
}

// Buffers returns the span's bytes if they are in memory, and nil otherwise. They are read only, and valid until Release.
// A batch may continue in the next buffer.
func (s Span) Buffers() [][]byte {
	if s.hot == nil {
		return nil
	}
	return s.hot.Bufs
}

// Loan lets the caller hand the pages of Buffers to the kernel, which can refer to them after Release (E10). It returns
// nil if the caller must copy them. Otherwise the pages count against the cache until the caller calls end, which it
// does once, when the kernel is done with them. Call Loan once for each Span that is about to be sent.
func (s Span) Loan() (end func()) {
	if s.hot == nil {
		return nil
	}
	return s.hot.Lend()
}

// AppendTo appends the span's bytes to dst. Small, recent spans come from memory, without a system call.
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
		return dst[:at], asCorrupt(fmt.Errorf("%s: read %d bytes at %d: %w", s.seg.Path, s.size, s.pos, err))
	}
	return dst, nil
}

// Headers calls f with the header and size of each batch in the span, until f returns false. It reads no records. h
// is valid only during the call. Errors: ErrCorrupt, I/O errors.
func (s Span) Headers(f func(h batch.Batch, size int) bool) error {
	if s.hot == nil && s.seg != nil {
		return asCorrupt(s.seg.Walk(s.pos, s.pos+int64(s.size), func(_ int64, h batch.Batch, size int64) bool {
			return f(h, int(size))
		}))
	}

	// A batch, and even its header, may continue in the next buffer. h collects the header, of which have bytes are
	// there. skip is the distance from the start of the current buffer to the next byte that is wanted.
	var h [batch.HeaderSize]byte
	have, skip := 0, 0
	for _, buf := range s.Buffers() {
		for skip < len(buf) {
			n := copy(h[have:], buf[skip:])
			have, skip = have+n, skip+n
			if have < len(h) {
				break
			}
			size, err := batch.SizeOf(h[:])
			if err != nil {
				return fmt.Errorf("%w: %w", ErrCorrupt, err)
			}
			if !f(h[:], int(size)) {
				return nil
			}
			have, skip = 0, skip+int(size)-len(h)
		}
		skip -= len(buf)
	}

	if have > 0 || skip > 0 {
		return fmt.Errorf("%w: %w", ErrCorrupt, batch.ErrShort)
	}
	return nil
}

// Release releases the file and the memory. It is safe on an empty Span, and more than once.
func (s *Span) Release() {
	if s.hot != nil {
		releaseHot(s.hot)
		s.hot = nil
	}
	if s.loads != nil {
		s.loads.Close()
		s.loads = nil
	}
	if s.seg != nil {
		_ = s.seg.Release() // closing a read-only file loses nothing
		s.seg = nil
	}
}
