package codec

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

var (
	// ErrCorrupt means that the data is invalid for its codec. Retrying cannot help.
	ErrCorrupt = errors.New("compressed records are corrupt")
	// ErrTooLarge means that the records exceed the given limit. A larger limit may succeed.
	ErrTooLarge = errors.New("records are too large when decompressed")
)

// MaxLimit is the largest limit that Decode accepts. A batch's length is an int32, as is the buffer size of Java
// clients.
const MaxLimit = 1<<31 - 1

// The memory bound of C1. The factor covers the old and new buffers while the output grows. The overhead covers a
// decoder's tables and zstd's extra block for detecting overflow.
const (
	MemoryFactor = 3
	Overhead     = 2 << 20
)

// minBuffer is the smallest allocation when the input does not declare its decompressed size.
const minBuffer = 4 << 10

// Decode decompresses src and appends at most limit bytes to dst. src is not retained and must not overlap dst's spare
// capacity. If dst has enough capacity (for zstd, 128 KiB extra), Decode allocates only gzip's Huffman tables. Errors:
// ErrCorrupt (also for an unknown codec), ErrTooLarge.
func Decode(dst []byte, c batch.Codec, src []byte, limit int) ([]byte, error) {
	return decode(dst, c, src, limit, &mode{})
}

func decode(dst []byte, c batch.Codec, src []byte, limit int, m *mode) ([]byte, error) {
	if limit < 0 || limit > MaxLimit {
		panic(fmt.Sprintf("codec: limit %d is not in [0, %d]", limit, MaxLimit))
	}
	var out []byte
	var err error
	switch c {
	case batch.None:
		if len(src) > limit {
			return dst, tooLarge(limit)
		}
		return append(dst, src...), nil
	case batch.Gzip:
		out, err = decodeGzip(dst, src, limit, m)
	case batch.Snappy:
		out, err = decodeSnappy(dst, src, limit, m)
	case batch.LZ4:
		out, err = decodeLZ4(dst, src, limit, m)
	case batch.Zstd:
		out, err = decodeZstd(dst, trimZstd(src, m), limit)
	default:
		return dst, corrupt("codec %d is unknown", c)
	}
	if err != nil {
		return dst, err // C2 requires dst, and not out.
	}
	return out, nil
}

// Encode compresses src at the codec's default level and appends the result to dst. src is not retained and must not
// overlap dst's spare capacity. It fails only for an unknown codec or more than MaxLimit bytes.
func Encode(dst []byte, c batch.Codec, src []byte) ([]byte, error) {
	return Levels{}.Encode(dst, c, src)
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

func tooLarge(limit int) error { return fmt.Errorf("%w: more than %d bytes", ErrTooLarge, limit) }

// appender is an io.Writer into memory. Its Write cannot fail.
type appender struct{ b []byte }

func (a *appender) Write(p []byte) (int, error) {
	a.b = append(a.b, p...)
	return len(p), nil
}

// must panics on an error that cannot happen when writing to memory.
func must(err error) {
	if err != nil {
		panic("codec: compressing into memory failed: " + err.Error())
	}
}

// ensure grows dst, which holds used bytes of output, to fit need more. It doubles the capacity to amortize copying,
// but by no more than left bytes unless need is larger.
func ensure(dst []byte, used, need, left int) []byte {
	if cap(dst)-len(dst) >= need {
		return dst
	}
	return slices.Grow(dst, max(need, min(max(used, minBuffer), left)))
}
