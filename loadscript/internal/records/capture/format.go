package capture

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// A capture is the magic, a source frame, a frame for each record, a metadata frame and an end frame. Version 1 has no
// metadata frame. Integers are big endian, and "bytes" is a 4-byte length, or -1 for null, and then the content.
//
//	frame   | length of the body 4 | CRC-32C of the body 4 | body |
//	source  | 'S' | Source as JSON |
//	record  | 'R' | topic bytes | partition 4 | offset 8 | timestamp 8 | key bytes | value bytes | headers |
//	header  | name bytes | value bytes |
//	meta    | 'M' | Metadata by topic, as JSON |
//	end     | 'E' | number of records 8 |
const (
	magic       = "LSCAP02\n"
	magicV1     = "LSCAP01\n"
	frameHeader = 8

	sourceFrame   = 'S'
	recordFrame   = 'R'
	metadataFrame = 'M'
	endFrame      = 'E'
)

// These limits bound the memory that one record can take.
const (
	maxFrame   = 64 << 20
	maxHeaders = 1 << 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Source says where a capture was taken.
type Source struct {
	ClusterID string `json:"cluster_id"`
	// Partitions holds the partition count of each topic.
	Partitions map[string]int32 `json:"partitions"`
}

// Record is a captured record. A nil key, value or header value is null, which differs from an empty one.
type Record struct {
	Topic     []byte
	Partition int32
	Offset    int64
	// Timestamp is in Unix milliseconds, or -1 if the record has none.
	Timestamp  int64
	Key, Value []byte
	Headers    []Header
	// Due is the timestamp, raised so that the record does not overtake an earlier one. Only Merger sets it.
	Due int64
}

// Header is a record header.
type Header struct{ Name, Value []byte }

// Size returns an upper bound of the bytes that the key, value and headers take in a record batch.
func (r *Record) Size() int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value) + 2*binary.MaxVarintLen32
	}
	return n
}

// Writer writes a capture.
type Writer struct {
	out     *bufio.Writer
	frame   []byte
	records int64
}

// NewWriter starts a capture.
func NewWriter(out io.Writer, source Source) (*Writer, error) {
	w := &Writer{out: bufio.NewWriterSize(out, 256<<10), frame: make([]byte, frameHeader)}
	text, err := json.Marshal(source)
	if err != nil {
		return nil, err
	}
	if _, err := w.out.WriteString(magic); err != nil {
		return nil, err
	}
	return w, w.finish(append(w.begin(sourceFrame), text...))
}

// Write adds a record.
func (w *Writer) Write(r *Record) error {
	b := appendBytes(w.begin(recordFrame), r.Topic)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Offset))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Timestamp))
	b = appendBytes(appendBytes(b, r.Key), r.Value)
	for _, h := range r.Headers {
		b = appendBytes(appendBytes(b, h.Name), h.Value)
	}
	if len(b) > maxFrame || len(r.Headers) > maxHeaders {
		return fmt.Errorf("offset %d of %s/%d: %w", r.Offset, r.Topic, r.Partition, errTooLarge)
	}
	w.records++
	return w.finish(b)
}

// Close completes the capture. It does not close the underlying writer.
func (w *Writer) Close(topics map[string]Metadata) error {
	text, err := json.Marshal(topics)
	if err != nil {
		return err
	}
	if err := w.finish(append(w.begin(metadataFrame), text...)); err != nil {
		return err
	}
	if err := w.finish(binary.BigEndian.AppendUint64(w.begin(endFrame), uint64(w.records))); err != nil {
		return err
	}
	return w.out.Flush()
}

func (w *Writer) begin(kind byte) []byte { return append(w.frame[:frameHeader], kind) }

func (w *Writer) finish(frame []byte) error {
	w.frame = frame
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-frameHeader))
	binary.BigEndian.PutUint32(frame[4:], crc32.Checksum(frame[frameHeader:], castagnoli))
	_, err := w.out.Write(frame)
	return err
}

func appendBytes(dst, data []byte) []byte {
	if data == nil {
		return append(dst, 0xff, 0xff, 0xff, 0xff)
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(data))), data...)
}

var (
	errTooLarge  = fmt.Errorf("the record exceeds %dMiB or %d headers", maxFrame>>20, maxHeaders)
	errTruncated = errors.New("the file is truncated")
	errMalformed = errors.New("the frame is malformed")
)

// splitFrame is a bufio.SplitFunc that yields the verified body of each frame. A body is never empty.
func splitFrame(data []byte, atEOF bool) (int, []byte, error) {
	size := frameHeader
	if len(data) >= frameHeader {
		length := binary.BigEndian.Uint32(data)
		if length == 0 || length > maxFrame-frameHeader {
			return 0, nil, fmt.Errorf("the frame has the invalid length %d", length)
		}
		size += int(length)
	}
	switch {
	case len(data) < size && atEOF && len(data) > 0:
		return 0, nil, errTruncated
	case len(data) < size:
		return 0, nil, nil
	case crc32.Checksum(data[frameHeader:size], castagnoli) != binary.BigEndian.Uint32(data[4:]):
		return 0, nil, errors.New("the checksum does not match")
	}
	return size, data[frameHeader:size], nil
}

// decodeFrame sets r to slices of the body of a record frame.
func decodeFrame(body []byte, r *Record) error {
	const fixed = 4 + 8 + 8
	f := fields{rest: body[1:], failed: body[0] != recordFrame}
	r.Topic, r.Headers = f.bytes(), r.Headers[:0]
	if len(f.rest) < fixed {
		return errMalformed
	}
	r.Partition = int32(binary.BigEndian.Uint32(f.rest))
	r.Offset, r.Timestamp = int64(binary.BigEndian.Uint64(f.rest[4:])), int64(binary.BigEndian.Uint64(f.rest[12:]))
	f.rest = f.rest[fixed:]
	r.Key, r.Value = f.bytes(), f.bytes()
	for len(f.rest) > 0 && len(r.Headers) < maxHeaders {
		r.Headers = append(r.Headers, Header{f.bytes(), f.bytes()})
	}
	if f.failed || len(f.rest) > 0 {
		return errMalformed
	}
	return nil
}

// fields reads the length-prefixed fields of a frame. After a failure, nothing is left to read.
type fields struct {
	rest   []byte
	failed bool
}

func (f *fields) bytes() []byte {
	if len(f.rest) >= 4 {
		n, data := int(int32(binary.BigEndian.Uint32(f.rest))), f.rest[4:]
		if n == -1 {
			f.rest = data
			return nil
		}
		if n >= 0 && n <= len(data) {
			f.rest = data[n:]
			return data[:n:n]
		}
	}
	f.rest, f.failed = nil, true
	return nil
}
