package seal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sync"

	"github.com/streambus/streambus/engine/batch"
)

// step is how much of a .log is read at once: a whole number of blocks.
const step = 1 << 20

// maxBatch is the largest batch that Build loads to verify. It equals the default commit log file size, which bounds
// batches.
const maxBatch = 256 << 20

// Limiter is called before n bytes are read, and may block. Its error aborts the read. A nil Limiter imposes no limit.
type Limiter func(n int) error

func (l Limiter) wait(n int) error {
	if l == nil {
		return nil
	}
	return l(n)
}

var buffers = sync.Pool{New: func() any { b := make([]byte, 2*step); return &b }}

// stream reads a .log sequentially in steps, buffers the unconsumed bytes, and checksums the blocks.
type stream struct {
	r      io.ReaderAt
	size   int64 // of the .log
	limit  Limiter
	pool   *[]byte
	buf    []byte // the pool's, or a larger one for a large batch
	lo, hi int    // buf[lo:hi] is read but not consumed
	at     int64  // the position of buf[lo]
	sums   summer
}

func newStream(r io.ReaderAt, size int64, limit Limiter) *stream {
	pool := buffers.Get().(*[]byte)
	return &stream{r: r, size: size, limit: limit, pool: pool, buf: *pool}
}

func (s *stream) close() { buffers.Put(s.pool) }

// peek returns the next n bytes, which must exist, without consuming them. They are valid until the next call.
func (s *stream) peek(n int) ([]byte, error) {
	for s.hi-s.lo < n {
		if err := s.read(n); err != nil {
			return nil, err
		}
	}
	return s.buf[s.lo : s.lo+n], nil
}

// read reads the next step, growing the buffer to hold n bytes.
func (s *stream) read(n int) error {
	have := s.hi - s.lo
	from := s.at + int64(have)
	want := int(min(step, s.size-from))
	if s.lo > 0 || len(s.buf) < have+want {
		to := s.buf
		if need := max(n, have) + step; len(to) < need {
			to = make([]byte, need)
		}
		copy(to, s.buf[s.lo:s.hi])
		s.buf, s.lo, s.hi = to, 0, have
	}
	if err := s.limit.wait(want); err != nil {
		return err
	}
	fresh := s.buf[s.hi : s.hi+want]
	got, err := s.r.ReadAt(fresh, from)
	if got < want {
		if err == nil || errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: it ends at byte %d, not %d", ErrCorrupt, from+int64(got), s.size)
		}
		return fmt.Errorf("read at byte %d: %w", from, err)
	}
	s.sums.add(fresh)
	s.hi += want
	return nil
}

// skip consumes n bytes that peek returned.
func (s *stream) skip(n int) {
	s.lo += n
	s.at += int64(n)
}

// summer computes the block checksums of sequential data, and those of its first and last bytes.
type summer struct {
	table []byte
	crc   uint32
	have  int // bytes of the block that crc covers

	// Every active segment has a summer, so these bytes are much of a replica's memory.
	firstCRC uint32
	last     []byte // at most endSize; as long as the bytes that firstCRC covers
}

func (s *summer) add(p []byte) {
	s.noteEnds(p)
	s.sum(p)
}

// noteEnds sums the first bytes, and keeps the last.
func (s *summer) noteEnds(p []byte) {
	s.firstCRC = crc32.Update(s.firstCRC, castagnoli, p[:min(len(p), endSize-len(s.last))])
	tail := p[max(0, len(p)-endSize):]
	keep := min(len(s.last), endSize-len(tail))
	to := s.last[:0]
	if n := keep + len(tail); n > cap(to) { // append would grow beyond endSize
		to = make([]byte, 0, min(max(n, 2*cap(to)), endSize))
	}
	s.last = append(append(to, s.last[len(s.last)-keep:]...), tail...)
}

// sum extends the blocks' checksums.
func (s *summer) sum(p []byte) {
	for len(p) > 0 {
		n := min(len(p), BlockSize-s.have)
		s.crc = crc32.Update(s.crc, castagnoli, p[:n])
		s.have += n
		p = p[n:]
		if s.have == BlockSize {
			s.end()
		}
	}
}

// end finishes the current block, if any.
func (s *summer) end() {
	if s.have > 0 {
		s.table = binary.LittleEndian.AppendUint32(s.table, s.crc)
	}
	s.crc, s.have = 0, 0
}

// endCRCs returns the checksums of the first and last bytes.
func (s *summer) endCRCs() (first, last uint32) {
	return s.firstCRC, crc32.Checksum(s.last, castagnoli)
}

// next returns the next batch, fully verified (L2). Its base offset must be at least after.
func (s *stream) next(base, after batch.Offset) (batch.Batch, error) {
	left := s.size - s.at
	if left < batch.HeaderSize {
		return nil, fmt.Errorf("%w: at byte %d: only %d bytes remain, but a batch header has %d", ErrCorrupt, s.at, left, batch.HeaderSize)
	}
	head, err := s.peek(batch.HeaderSize)
	if err != nil {
		return nil, err
	}
	n, err := batch.SizeOf(head)
	if err != nil {
		return nil, fmt.Errorf("%w: at byte %d: %w", ErrCorrupt, s.at, err)
	}
	if n > left {
		return nil, fmt.Errorf("%w: at byte %d: batch of %d bytes, but only %d remain", ErrCorrupt, s.at, n, left)
	}

	h := batch.Batch(head)
	if o, delta := h.BaseOffset(), int64(h.LastOffsetDelta()); o < after || delta < 0 || int64(o-base) > math.MaxInt32-delta {
		return nil, fmt.Errorf("%w: at byte %d: invalid base offset %d or last offset delta %d in segment %d, want offsets from %d",
			ErrCorrupt, s.at, o, delta, base, after)
	}

	if n > maxBatch {
		return nil, fmt.Errorf("at byte %d: batch of %d bytes exceeds the limit of %d for sealing", s.at, n, maxBatch)
	}
	b, err := s.peek(int(n))
	if err != nil {
		return nil, err
	}
	if err := batch.Batch(b).Check(); err != nil {
		return nil, fmt.Errorf("%w: at byte %d: %w", ErrCorrupt, s.at, err)
	}
	return b, nil
}
