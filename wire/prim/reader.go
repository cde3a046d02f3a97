package prim

import (
	"encoding/binary"
	"fmt"
	"math"
)

// MaxStringBytes is the maximum string length in both encodings. Kafka applies the classic int16 limit to compact
// strings too, so any string received can be sent back in any version.
const MaxStringBytes = 1<<15 - 1

// Reader consumes one message body. The zero Reader has an empty body.
//
// A Reader is not safe for concurrent use. Spans are views into the body, whose buffer must not be modified while they
// are in use.
//
// A read past the end needs no error branch: it advances off beyond len(buf), which marks the Reader as failed. That
// keeps the fixed-width reads small enough to inline. Their full slice expressions eliminate a bounds check.
type Reader struct {
	buf      []byte
	off      int // next byte to read; past len(buf) once the Reader has failed
	budget   int // bytes that may still be allocated; >= 0
	charged  int // see Charged
	steps    int // see Steps
	maxSteps int // limit on steps, checked at each array count
	err      error
}

// NewReader returns a Reader over body with the full budget for its size.
func NewReader(body []byte) Reader { return NewBoundedReader(body, math.MaxInt) }

// NewBoundedReader is like NewReader but limits the total number of array elements. The count that exceeds the limit
// fails with ErrBudget.
func NewBoundedReader(body []byte, elements int) Reader {
	return Reader{buf: body, budget: Budget(len(body)), maxSteps: elements}
}

// Failed reports whether there is an error.
func (r *Reader) Failed() bool { return r.off > len(r.buf) }

// Err returns the first error, or nil.
func (r *Reader) Err() error {
	if r.Failed() && r.err == nil {
		r.err = fmt.Errorf("%w: %d bytes, need %d or more", ErrMalformed, len(r.buf), r.off)
	}
	return r.err
}

// Steps returns the sum of the counts read so far, which bounds the loop iterations of decoding. Tests check it against
// the body's size, so they need no clock to bound time.
func (r *Reader) Steps() int { return r.steps }

// Len returns the number of remaining bytes, or 0 after an error.
func (r *Reader) Len() int { return max(len(r.buf)-r.off, 0) }

// End returns the first error. Trailing bytes are an error.
func (r *Reader) End() error {
	if r.off == len(r.buf) {
		return nil
	}
	return r.notAtEnd()
}

// notAtEnd is the slow path of End, separate so that End is inlined.
func (r *Reader) notAtEnd() error {
	if !r.Failed() {
		r.malformed("%d bytes left over", r.Len())
	}
	return r.Err()
}

// fail records the first error and discards the input, so that all later reads and counts fail.
func (r *Reader) fail(class error, format string, args ...any) {
	if r.Err() == nil {
		r.err = fmt.Errorf("%w at byte %d: %s", class, r.off, fmt.Sprintf(format, args...))
	}
	r.buf, r.off, r.budget = nil, 1, 0
}

func (r *Reader) malformed(format string, args ...any) { r.fail(ErrMalformed, format, args...) }

// Int8 reads one byte.
func (r *Reader) Int8() int8 {
	off := r.off
	r.off++
	if r.off > len(r.buf) {
		return 0
	}
	return int8(r.buf[off])
}

// Bool reads one byte. Like Kafka, it treats any non-zero value as true.
func (r *Reader) Bool() bool { return r.Int8() != 0 }

// Int16 reads two bytes, big endian.
func (r *Reader) Int16() int16 {
	off := r.off
	r.off += 2
	if r.off > len(r.buf) {
		return 0
	}
	return int16(binary.BigEndian.Uint16(r.buf[off : off+2 : off+2]))
}

// Int32 reads four bytes, big endian.
func (r *Reader) Int32() int32 {
	off := r.off
	r.off += 4
	if r.off > len(r.buf) {
		return 0
	}
	return int32(binary.BigEndian.Uint32(r.buf[off : off+4 : off+4]))
}

// Int64 reads eight bytes, big endian.
func (r *Reader) Int64() int64 {
	off := r.off
	r.off += 8
	if r.off > len(r.buf) {
		return 0
	}
	return int64(binary.BigEndian.Uint64(r.buf[off : off+8 : off+8]))
}

// UUID reads 16 bytes.
func (r *Reader) UUID() (id [16]byte) {
	off := r.off
	r.off += 16
	if r.off > len(r.buf) {
		return id
	}
	return [16]byte(r.buf[off : off+16 : off+16])
}

// Uvarint reads 1 to 5 bytes, 7 bits each, least significant first.
//
// It rejects values beyond 32 bits and overlong forms such as 80 00 for 0, so each value has one encoding. No known
// client pads varints.
func (r *Reader) Uvarint() uint32 {
	buf, off := r.buf, r.off
	var x uint32
	for shift := uint(0); shift < 7*MaxUvarintBytes; shift += 7 {
		if uint(off) >= uint(len(buf)) {
			r.off = len(buf) + 1
			return 0
		}
		b := buf[off]
		off++
		x |= uint32(b&0x7f) << (shift & 31)
		if b >= 0x80 {
			continue
		}
		if b == 0 && shift > 0 || b > 0x0f && shift == 7*(MaxUvarintBytes-1) {
			break
		}
		r.off = off
		return x
	}
	r.off = off
	r.malformed("varint overlong or past 32 bits")
	return 0
}

// Span returns a view of the next n bytes, with a capacity of n. A negative n fails like one past the end.
func (r *Reader) Span(n int) []byte {
	if n < 0 || n > len(r.buf)-r.off {
		r.malformed("need %d bytes, have %d", n, r.Len())
		return nil
	}
	r.off += n
	return r.buf[r.off-n : r.off : r.off]
}

// length reads a byte string's length or an array's count, unchecked; -1 is null. at is the position of the data, and
// the Reader's new offset. If the read fails, has is false for the result.
func (r *Reader) length(compact bool) (n int64, at int) {
	if compact {
		n = int64(r.Uvarint()) - 1
	} else {
		n = int64(r.Int32())
	}
	return n, r.off
}

// short is the inlinable fast path of length, for one-byte compact lengths: nearly all but those of records. Otherwise
// it returns at = 0. The caller moves the Reader to at.
func (r *Reader) short(compact bool) (n int64, at int) {
	if compact && uint(r.off) < uint(len(r.buf)) {
		if b := r.buf[r.off]; b < 0x80 {
			return int64(b) - 1, r.off + 1
		}
	}
	return 0, 0
}

// has reports whether n is non-negative and n*minSize bytes remain from position at. It is always false for a failed
// Reader.
func (r *Reader) has(n int64, at, minSize int) bool {
	return n >= 0 && n*int64(minSize) <= int64(len(r.buf)-at)
}

// rejectLength fails the Reader for a length that is null, negative or larger than the remaining input. It returns 0 as
// the length to use.
func (r *Reader) rejectLength(n int64, minSize int) int {
	switch {
	case r.Failed():
	case n == -1:
		r.malformed("null where null is not allowed")
	case n < 0:
		r.malformed("length %d", n)
	default:
		r.malformed("%d elements of %d bytes or more, have %d bytes", n, minSize, r.Len())
	}
	return 0
}

// ArrayLen reads an array's count, or -1 for null. It rejects a count if the remaining input cannot hold that many
// elements of minSize bytes. minSize must be at least 1.
func (r *Reader) ArrayLen(compact, nullable bool, minSize int) int {
	n, at := r.short(compact)
	if at == 0 {
		n, at = r.length(compact)
	}
	r.off = at
	switch {
	case r.has(n, at, minSize):
		if r.steps += int(n); r.steps > r.maxSteps {
			r.fail(ErrBudget, "its arrays have more than %d elements", r.maxSteps)
			return 0
		}
		return int(n)
	case n == -1 && nullable && !r.Failed():
		return -1
	}
	return r.rejectLength(n, minSize)
}

// stringLen is length for a string.
func (r *Reader) stringLen(compact bool) (n int64, at int) {
	if !compact {
		n = int64(r.Int16())
		return n, r.off
	}
	if n, _ = r.length(compact); n > MaxStringBytes {
		r.malformed("string of %d bytes, at most %d are allowed", n, MaxStringBytes)
	}
	return n, r.off
}

// StringView reads a string as a view, nil for null. It allocates nothing.
func (r *Reader) StringView(compact, nullable bool) []byte {
	n, at := r.short(compact)
	if at == 0 {
		n, at = r.stringLen(compact)
	}
	if !r.has(n, at, 1) {
		return r.noView(n, at, nullable)
	}
	return r.take(at, int(n))
}

// BytesView reads a byte string as a view, nil for null.
func (r *Reader) BytesView(compact, nullable bool) []byte {
	n, at := r.short(compact)
	if at == 0 {
		n, at = r.length(compact)
	}
	if !r.has(n, at, 1) {
		return r.noView(n, at, nullable)
	}
	return r.take(at, int(n))
}

// take returns a view of the n bytes at position at, which the caller has checked.
func (r *Reader) take(at, n int) []byte {
	r.off = at + n
	return r.buf[at:r.off:r.off]
}

// noView handles a length that has no data: it moves to at, and fails unless the length is an allowed null.
func (r *Reader) noView(n int64, at int, nullable bool) []byte {
	r.off = at
	if n != -1 || !nullable {
		r.rejectLength(n, 1)
	}
	return nil
}

// String reads a copy of a string.
func (r *Reader) String(compact bool) string {
	v := r.StringView(compact, false)
	if len(v) == 0 || !r.Charge(len(v)) {
		return ""
	}
	return string(v)
}

// NullableString reads a copy of a string, or nil for null.
func (r *Reader) NullableString(compact bool) *string {
	v := r.StringView(compact, true)
	if v == nil || !r.Charge(stringHeaderBytes) || !r.Charge(len(v)) {
		return nil
	}
	s := string(v)
	return &s
}
