package wire

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"sync"
)

// SizePrefixBytes is the length of the int32 size that precedes every frame. The size excludes the prefix itself.
//
//	     4            size
//	+--------+------------------+
//	|  size  |  header | body   |
//	+--------+------------------+
const SizePrefixBytes = 4

// firstReadBytes is the most that ReadFrame allocates on the strength of a size prefix alone.
const firstReadBytes = 32 << 10

// prefixes pools the prefix buffers, which escape through io.Reader.
var prefixes = sync.Pool{New: func() any { return new([SizePrefixBytes]byte) }}

// ReadFrame reads one frame and returns it without its size prefix.
//
// It returns ErrFrame for a negative size and ErrFrameTooLarge for one above limit; the stream is then out of sync. It
// returns a bare io.EOF if r ends before a prefix, and a wrapped io.ErrUnexpectedEOF if r ends later.
//
// get(n) supplies a buffer with a capacity of at least n; if get is nil, ReadFrame allocates. The first buffer is at
// most 32 KiB and doubles as bytes arrive, so memory stays below four times the bytes received plus 32 KiB. The caller
// owns the returned frame, which is the last buffer from get. Outgrown buffers are dropped.
func ReadFrame(r io.Reader, limit int, get func(n int) []byte) ([]byte, error) {
	size, err := readSize(r, limit)
	if err != nil {
		return nil, err
	}
	var frame []byte
	for have := 0; ; have = len(frame) {
		frame = grow(frame, min(size, max(2*have, firstReadBytes)), get)
		n, err := io.ReadFull(r, frame[have:])
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, fmt.Errorf("wire: frame of %d bytes, read %d: %w", size, have+n, err)
		}
		if len(frame) == size {
			return frame, nil
		}
	}
}

// readSize reads and validates the size prefix.
func readSize(r io.Reader, limit int) (int, error) {
	p := prefixes.Get().(*[SizePrefixBytes]byte)
	n, err := io.ReadFull(r, p[:])
	size := int32(binary.BigEndian.Uint32(p[:]))
	prefixes.Put(p)
	switch {
	case err == io.EOF:
		return 0, io.EOF
	case err != nil:
		return 0, fmt.Errorf("wire: frame size, read %d bytes: %w", n, err)
	case size < 0:
		return 0, fmt.Errorf("wire: %w: %d, limit %d", ErrFrame, size, limit)
	case int(size) > limit:
		return 0, fmt.Errorf("wire: %w: %d bytes, limit %d", ErrFrameTooLarge, size, limit)
	}
	return int(size), nil
}

// grow returns a buffer of n bytes that starts with the contents of frame.
func grow(frame []byte, n int, get func(n int) []byte) []byte {
	if n <= cap(frame) {
		return frame[:n]
	}
	var bigger []byte
	if get == nil {
		bigger = make([]byte, n)
	} else {
		bigger = get(n)[:n]
	}
	copy(bigger, frame)
	return bigger
}

// AppendRequestFrame appends a complete request: size prefix, header and body. It takes h.Key from m.
func AppendRequestFrame(dst []byte, h RequestHeader, m Message) []byte {
	h.Key = m.Key()
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = AppendRequestHeader(dst, h)
	dst = Append(dst, m, h.Version)
	putSize(dst[start:], 0)
	return dst
}

// AppendResponseFrame appends a complete response: size prefix, header and body. For a Fetch response with spliced
// records, use AppendFetchFrame.
func AppendResponseFrame(dst []byte, correlationID int32, m Message, version int16) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = AppendResponseHeader(dst, m.Key(), version, correlationID)
	if r, ok := m.(*ProduceResponse); ok { // avoids the visitor pool
		dst = r.Append(dst, version)
	} else {
		dst = Append(dst, m, version)
	}
	putSize(dst[start:], 0)
	return dst
}

// putSize writes the size prefix at the start of frame. spliced is the number of additional bytes that are not in
// memory.
func putSize(frame []byte, spliced int) {
	size := len(frame) - SizePrefixBytes + spliced
	if size > math.MaxInt32 {
		panic(hugeFrame(size))
	}
	binary.BigEndian.PutUint32(frame, uint32(size))
}

// hugeFrame is the panic value of putSize. Formatting a message there would prevent inlining.
type hugeFrame int

func (n hugeFrame) Error() string {
	return fmt.Sprintf("wire: frame of %d bytes exceeds the protocol's limit", int(n))
}
