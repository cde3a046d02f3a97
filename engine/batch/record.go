package batch

import (
	"encoding/binary"
	"fmt"
)

// Record is one record of an uncompressed batch. Key, Value and header bytes are views into the batch; nil means null.
type Record struct {
	Offset    Offset
	Timestamp int64 // ms; the broker's time for LogAppendTime
	Key       []byte
	Value     []byte
	headers   []byte
	nHeaders  int
}

// Header is one record header.
type Header struct {
	Key   []byte
	Value []byte
}

// Headers decodes the record's headers. It allocates the slice only.
func (r Record) Headers() []Header {
	if r.nHeaders == 0 {
		return []Header{}
	}
	out := make([]Header, 0, r.nHeaders)
	p := r.headers
	for range r.nHeaders {
		var h Header
		var ok bool
		if h.Key, p, ok = lengthPrefixed(p, binary.MaxVarintLen64); !ok {
			break // cannot happen: parse walked these bytes
		}
		if h.Value, p, ok = lengthPrefixed(p, binary.MaxVarintLen64); !ok {
			break
		}
		out = append(out, h)
	}
	return out
}

// Each calls f for every record of an uncompressed batch, in order, until f returns false.
// Errors: ErrCorrupt; a compressed batch is an error too, since this package does not decompress.
func (b Batch) Each(f func(Record) bool) error {
	if b.Codec() != None {
		return fmt.Errorf("records are compressed with codec %d", b.Codec())
	}
	p := b.Records()
	for i := range b.Count() {
		var r Record
		_, delta, rest, ok := r.parse(p, binary.MaxVarintLen64)
		if !ok || delta > b.LastOffsetDelta() {
			return fmt.Errorf("%w: record %d of %d does not parse", ErrCorrupt, i, b.Count())
		}
		r.Offset = b.BaseOffset() + Offset(delta)
		r.Timestamp += b.BaseTimestamp()
		if b.LogAppendTime() {
			r.Timestamp = b.MaxTimestamp()
		}
		if !f(r) {
			return nil
		}
		p = rest
	}
	return nil
}

// checkRecords walks the records of an uncompressed batch: lengths add up, offset deltas rise to lastOffsetDelta.
func (b Batch) checkRecords() error {
	s := b.Scan(nil)
	for s.Next() {
	}
	return s.Err()
}

// parse sets r to the first record of p, whose 32-bit fields may take up to width bytes each. r.Timestamp is still the
// delta. size excludes the record's length prefix.
func (r *Record) parse(p []byte, width int) (size int64, offsetDelta int32, rest []byte, ok bool) {
	n, p, ok := varint(p, width)
	if !ok || n < 1 || n > int64(len(p)) {
		return 0, 0, nil, false
	}

	body, rest := p[:n], p[n:]
	body = body[1:] // attributes: unused by the format
	if r.Timestamp, body, ok = varint(body, binary.MaxVarintLen64); !ok {
		return 0, 0, nil, false
	}
	d, body, ok := varint(body, width)
	if !ok || d < 0 || d > 1<<31-1 {
		return 0, 0, nil, false
	}

	if r.Key, body, ok = lengthPrefixed(body, width); !ok {
		return 0, 0, nil, false
	}
	if r.Value, body, ok = lengthPrefixed(body, width); !ok {
		return 0, 0, nil, false
	}

	h, body, ok := varint(body, width)
	if !ok || h < 0 || h > int64(len(body)) {
		return 0, 0, nil, false
	}
	r.headers, r.nHeaders = body, int(h)
	for range h {
		var key []byte
		if key, body, ok = lengthPrefixed(body, width); !ok || key == nil {
			return 0, 0, nil, false
		}
		if _, body, ok = lengthPrefixed(body, width); !ok {
			return 0, 0, nil, false
		}
	}
	return n, int32(d), rest, len(body) == 0
}

// lengthPrefixed parses a varint length and that many bytes. A length of -1 gives nil, and 0 an empty slice.
func lengthPrefixed(p []byte, width int) (v, rest []byte, ok bool) {
	n, p, ok := varint(p, width)
	if !ok || n < -1 || n > int64(len(p)) {
		return nil, nil, false
	}
	if n < 0 {
		return nil, p, true
	}
	return p[:n:n], p[n:], true
}

// varint parses a varint of at most width bytes, which is at least 2.
func varint(p []byte, width int) (int64, []byte, bool) {
	if len(p) > 0 && p[0] < 0x80 { // one byte: the common case
		u := uint64(p[0])
		return int64(u>>1) ^ -int64(u&1), p[1:], true
	}
	if len(p) > 1 && p[1] < 0x80 { // two: lengths up to 8 KiB
		u := uint64(p[0]&0x7f) | uint64(p[1])<<7
		return int64(u>>1) ^ -int64(u&1), p[2:], true
	}
	v, n := binary.Varint(p)
	if n <= 0 || n > width {
		return 0, nil, false
	}
	return v, p[n:], true
}
