package codec

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/streambus/streambus/engine/batch"
)

// Levels holds each codec's compression level, in Kafka's numbering (KIP-390). The zero value means the defaults, and
// values out of range are clamped.
type Levels struct {
	Gzip int // 1 (fast) to 9 (small); -1 and 0 are the library's default
	LZ4  int // 1 to 17; 9 and 0 select the fast compressor, as in Kafka
	Zstd int // up to 22; 0 is 3. The library has four steps: below 3, from 3, from 6, from 10
}

// Encode is the package's Encode at these levels.
func (l Levels) Encode(dst []byte, c batch.Codec, src []byte) ([]byte, error) {
	if len(src) > MaxLimit {
		return dst, fmt.Errorf("%w: %d bytes to compress, at most %d fit a batch", ErrTooLarge, len(src), MaxLimit)
	}
	switch c {
	case batch.None:
		return append(dst, src...), nil
	case batch.Gzip:
		return encodeGzip(dst, src, l.gzip()), nil
	case batch.Snappy:
		return encodeSnappy(dst, src), nil
	case batch.LZ4:
		return encodeLZ4(dst, src, l.lz4()), nil
	case batch.Zstd:
		return encodeZstd(dst, src, l.zstd()), nil
	}
	return dst, fmt.Errorf("codec %d is unknown: give one of 0 to %d", c, batch.Zstd)
}

// pools keeps one pool of encoders for each level.
type pools[L comparable] struct{ byLevel sync.Map }

func (p *pools[L]) at(level L) *sync.Pool {
	if pool, ok := p.byLevel.Load(level); ok {
		return pool.(*sync.Pool)
	}
	pool, _ := p.byLevel.LoadOrStore(level, new(sync.Pool))
	return pool.(*sync.Pool)
}

func (l Levels) gzip() int {
	if l.Gzip <= 0 {
		return gzip.DefaultCompression
	}
	return min(l.Gzip, gzip.BestCompression)
}

// lz4 spreads Kafka's levels over the library's nine.
func (l Levels) lz4() lz4.CompressionLevel {
	const fast = 9
	if l.LZ4 <= 0 || l.LZ4 == fast {
		return lz4.Fast
	}
	return [...]lz4.CompressionLevel{
		lz4.Level1, lz4.Level2, lz4.Level3, lz4.Level4, lz4.Level5, lz4.Level6, lz4.Level7, lz4.Level8, lz4.Level9,
	}[min(l.LZ4, 9)-1]
}

func (l Levels) zstd() zstd.EncoderLevel {
	if l.Zstd == 0 {
		return zstd.SpeedDefault
	}
	return zstd.EncoderLevelFromZstd(l.Zstd)
}
