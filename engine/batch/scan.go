package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// Pieces yields the uncompressed records of a batch in pieces. A piece may be empty, and is valid until the next call.
// After the last piece Next returns io.EOF.
type Pieces interface {
	Next() ([]byte, error)
}

// Scanner iterates over a batch's records and skips their keys and values, so that a batch can be validated and its
// timestamps read without holding the records in memory.
//
//	s := b.Scan(pieces)
//	for s.Next() {
//		use(s.Index, s.Timestamp, s.HasKey)
//	}
//	if err := s.Err(); err != nil {
//
// It applies the checks that Check applies to uncompressed records (B2): the count, the lengths, increasing offset
// deltas, and no trailing bytes.
type Scanner struct {
	Index     int32 // the record's index in the batch
	Timestamp int64 // ms, as the producer wrote it, even for LogAppendTime
	HasKey    bool
	Delta     int32 // offset relative to the batch's
	// Content, if set, receives each record's key, value and headers. It requires a Scanner without Pieces.
	Content *Record
	// Strict refuses what Kafka's parser cannot read, although stored batches may have it: a varint of more than five bytes
	// in a 32-bit field.
	Strict bool

	pieces    Pieces // nil if all records are in p
	p         []byte // the buffered part of the record or, between records, of the piece
	after     []byte // buffered bytes after the record
	more      int64  // bytes of the record that are in later pieces; math.MaxInt64 between records
	size      int64  // the record's length
	count     int32
	lastDelta int32
	base      int64
	err       error
}

// Scan returns a Scanner over the records in pieces or, if pieces is nil, over those of the uncompressed batch b.
func (b Batch) Scan(pieces Pieces) Scanner {
	s := Scanner{Index: -1, pieces: pieces, more: math.MaxInt64, count: b.Count(), lastDelta: b.LastOffsetDelta(),
		Delta: -1, base: b.BaseTimestamp()}
	if pieces == nil {
		s.p = b.Records()
		s.more = 0
		if b.Codec() != None {
			s.err = fmt.Errorf("records are compressed with codec %d", b.Codec())
		}
	}
	return s
}

// Next advances to the next record. It returns false after the last one, and on error.
func (s *Scanner) Next() bool {
	if s.err != nil {
		return false
	}
	if s.Index+1 >= s.count {
		s.end()
		return false
	}
	s.Index++
	before := s.Delta

	// Try the fast path first. The slow path cannot fill Content.
	parsed := s.wholeRecord() || (s.Content == nil && s.record())
	if !parsed {
		s.fail("%w: record %d of %d does not parse", ErrCorrupt, s.Index, s.count)
		return false
	}
	if s.Delta <= before || s.Delta > s.lastDelta {
		s.fail("%w: record %d has offset delta %d after %d, the batch ends at %d", ErrCorrupt, s.Index, s.Delta, before, s.lastDelta)
		return false
	}
	return true
}

// Size is the length of the current record in bytes, without its length prefix.
func (s *Scanner) Size() int64 { return s.size }

// Err returns the first error: ErrCorrupt, or an error from the Pieces.
func (s *Scanner) Err() error {
	if errors.Is(s.err, io.EOF) {
		return nil
	}
	return s.err
}

// fail keeps the first error, since a failure of the Pieces also makes the record unparsable.
func (s *Scanner) fail(format string, args ...any) {
	if s.err == nil || s.err == io.EOF {
		s.err = fmt.Errorf(format, args...)
	}
}

// end checks for trailing bytes. It reads all pieces, which makes the codec verify its checksums.
func (s *Scanner) end() {
	for len(s.p) == 0 && s.refill() {
	}
	if len(s.p) != 0 {
		s.fail("%w: %d bytes and more after the last of %d records", ErrCorrupt, len(s.p), s.count)
	}
	if s.err == nil {
		s.err = io.EOF
	}
}

// width returns how many bytes the varint of a 32-bit field may have.
func (s *Scanner) width() int {
	if s.Strict {
		return binary.MaxVarintLen32
	}
	return binary.MaxVarintLen64
}

// wholeRecord is the fast path for a record that lies entirely in p.
func (s *Scanner) wholeRecord() bool {
	var r Record
	size, delta, rest, ok := r.parse(s.p, s.width())
	if ok {
		s.size = size
		s.Timestamp, s.Delta, s.HasKey, s.p = s.base+r.Timestamp, delta, r.Key != nil, rest
		if s.Content != nil {
			*s.Content = r
		}
	}
	return ok
}

// record is the slow path for a record that spans pieces or is invalid.
func (s *Scanner) record() bool {
	n, ok := s.varint()
	if !ok || n < 1 || !s.begin(n) {
		return false
	}

	if !s.skip(1) { // attributes: unused by the format
		return false
	}
	ms, ok := s.longVarint(binary.MaxVarintLen64)
	if !ok {
		return false
	}
	delta, ok := s.varint()
	if !ok || delta < 0 || delta > math.MaxInt32 {
		return false
	}

	key, ok := s.field()
	if !ok {
		return false
	}
	if _, ok = s.field(); !ok {
		return false
	}

	headers, ok := s.varint()
	if !ok || headers < 0 {
		return false
	}
	// Each header takes at least two bytes, so even a huge count ends with the record.
	for range headers {
		if name, ok := s.field(); !ok || !name {
			return false
		}
		if _, ok = s.field(); !ok {
			return false
		}
	}

	s.Timestamp, s.Delta, s.HasKey = s.base+ms, int32(delta), key
	return s.finish()
}

// begin narrows p and more to the n bytes of a record.
func (s *Scanner) begin(n int64) bool {
	s.size = n
	if here := int64(len(s.p)); n > here {
		s.more, s.after = n-here, nil
		return s.pieces != nil
	}
	s.p, s.after, s.more = s.p[:n], s.p[n:], 0
	return true
}

// finish undoes begin. It fails unless the record was consumed entirely.
func (s *Scanner) finish() bool {
	if len(s.p) != 0 || s.more != 0 {
		return false
	}
	s.p, s.after = s.after, nil
	if s.pieces != nil {
		s.more = math.MaxInt64
	}
	return true
}

// refill loads the record's part of the next piece into p, which must be empty. It returns false if there is none.
func (s *Scanner) refill() bool {
	if s.more == 0 || s.err != nil {
		return false
	}
	piece, err := s.pieces.Next()
	if err != nil {
		s.err = err
		return false
	}
	if n := int64(len(piece)); n <= s.more {
		s.p = piece
		if s.more != math.MaxInt64 {
			s.more -= n
		}
		return true
	}
	s.p, s.after, s.more = piece[:s.more], piece[s.more:], 0
	return true
}

// field skips a length-prefixed field. present is false for null.
func (s *Scanner) field() (present, ok bool) {
	n, ok := s.varint()
	if !ok || n < -1 {
		return false, false
	}
	if n == -1 {
		return false, true
	}
	return true, s.skip(n)
}

func (s *Scanner) skip(n int64) bool {
	for n > int64(len(s.p)) {
		n -= int64(len(s.p))
		s.p = nil
		if n > s.more || !s.refill() {
			return false
		}
	}
	s.p = s.p[n:]
	return true
}

// varint reads a 32-bit field.
func (s *Scanner) varint() (int64, bool) {
	if len(s.p) > 0 && s.p[0] < 0x80 { // one byte: the common case
		u := uint64(s.p[0])
		s.p = s.p[1:]
		return int64(u>>1) ^ -int64(u&1), true
	}
	return s.longVarint(s.width())
}

// longVarint reads a varint of at most width bytes, which may span pieces.
func (s *Scanner) longVarint(width int) (int64, bool) {
	var u uint64
	for shift := 0; shift < 7*width; shift += 7 {
		for len(s.p) == 0 {
			if !s.refill() {
				return 0, false
			}
		}
		c := s.p[0]
		s.p = s.p[1:]
		if shift == 63 && c > 1 {
			return 0, false
		}
		u |= uint64(c&0x7f) << shift
		if c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), true
		}
	}
	return 0, false
}
