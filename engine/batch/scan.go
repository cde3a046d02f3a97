package batch

import (
	"errors"
	"fmt"
	"io"
	"math"
)

// Pieces gives the records section of a batch, uncompressed, piece by piece. What Next returned may change when Next is called again;
// it is empty only where there happens to be nothing. After the last piece comes io.EOF.
type Pieces interface {
	Next() ([]byte, error)
}

// Scanner walks the records of a batch without their keys and values, which it passes over: what says whether a batch is one, and of when
// it is, needs none of them in memory. It is to Each what a table of contents is to a book.
//
//	s := b.Scan(pieces)
//	for s.Next() {
//		use(s.Index, s.Timestamp, s.HasKey)
//	}
//	if err := s.Err(); err != nil {
//
// It holds the records to what Check asks of uncompressed ones (B2): as many as the header says, their lengths right, their offset deltas
// rising to the last one, and nothing behind them.
type Scanner struct {
	Index     int32 // of the record in the batch
	Timestamp int64 // ms, as the producer wrote it, whoever stamped the batch
	HasKey    bool
	Delta     int32 // its offset, less the batch's

	pieces    Pieces // nil: all is in p
	p         []byte // what is here of the record, or between two records of the piece
	after     []byte // what is here behind the record
	more      int64  // bytes of the record that are in later pieces
	size      int64  // of the record
	count     int32
	lastDelta int32
	base      int64
	err       error
}

// Scan gives a Scanner of b's records: those in pieces, or b's own where pieces is nil and b is not compressed.
func (b Batch) Scan(pieces Pieces) Scanner {
	s := Scanner{Index: -1, pieces: pieces, more: math.MaxInt64, count: b.Count(), lastDelta: b.LastOffsetDelta(), Delta: -1, base: b.BaseTimestamp()}
	if pieces == nil {
		if s.p, s.more = b.Records(), 0; b.Codec() != None {
			s.err = fmt.Errorf("records are compressed with codec %d", b.Codec())
		}
	}
	return s
}

// Next moves on to the next record. It returns false after the last, and when something is wrong.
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
	if !s.wholeRecord() && !s.record() {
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

// Err is what was wrong, nil when all records were walked: ErrCorrupt, or an error of the pieces.
func (s *Scanner) Err() error {
	if errors.Is(s.err, io.EOF) {
		return nil
	}
	return s.err
}

// fail keeps the first error: where the pieces could not be had, no record could be read either.
func (s *Scanner) fail(format string, args ...any) {
	if s.err == nil || s.err == io.EOF {
		s.err = fmt.Errorf(format, args...)
	}
}

// end looks for what must not be there. It asks for all pieces, which is what makes their codec look at its checksums.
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

// wholeRecord is the common case and the quick one: the record lies in p.
func (s *Scanner) wholeRecord() bool {
	r, delta, rest, ok := parseRecord(s.p)
	if ok {
		s.size, _, _ = varint(s.p)
		s.Timestamp, s.Delta, s.HasKey, s.p = s.base+r.Timestamp, delta, r.Key != nil, rest
	}
	return ok
}

// record walks one record that goes on in the next piece, or is none.
func (s *Scanner) record() bool {
	n, ok := s.varint()
	if !ok || n < 1 || !s.begin(n) {
		return false
	}
	ms, ok := s.skipThenVarint(1) // attributes: unused by the format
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
	for range headers { // each takes two bytes at least, so this ends with the record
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

// finish widens them again, where the record has been used up.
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

// refill puts the next piece into p, which must be empty, as far as it is the record's. It returns false where there is none.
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
		if s.p = piece; s.more != math.MaxInt64 {
			s.more -= n
		}
		return true
	}
	s.p, s.after, s.more = piece[:s.more], piece[s.more:], 0
	return true
}

// field passes over a length and as many bytes; there is false where the length says null.
func (s *Scanner) field() (there, ok bool) {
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
		if s.p = nil; n > s.more || !s.refill() {
			return false
		}
	}
	s.p = s.p[n:]
	return true
}

func (s *Scanner) skipThenVarint(n int64) (int64, bool) {
	if !s.skip(n) {
		return 0, false
	}
	return s.varint()
}

func (s *Scanner) varint() (int64, bool) {
	if len(s.p) > 0 && s.p[0] < 0x80 { // one byte: the common case
		u := uint64(s.p[0])
		s.p = s.p[1:]
		return int64(u>>1) ^ -int64(u&1), true
	}
	return s.longVarint()
}

// longVarint reads a varint that may go on in the next piece.
func (s *Scanner) longVarint() (int64, bool) {
	var u uint64
	for shift := 0; shift < 70; shift += 7 {
		for len(s.p) == 0 {
			if !s.refill() {
				return 0, false
			}
		}
		c := s.p[0]
		if s.p = s.p[1:]; shift == 63 && c > 1 {
			return 0, false
		}
		if u |= uint64(c&0x7f) << shift; c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), true
		}
	}
	return 0, false
}
