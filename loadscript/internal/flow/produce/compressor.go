package produce

import (
	"bytes"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// newCompressor returns the compressor of a flow's batches, or nil without compression.
//
// By default, franz-go's gzip and zstd skip entropy coding if they find no repeated text. The Java client's do not, and
// shrink random letters by 40 %. A flow that stands for that client pays the CPU time to do likewise.
func newCompressor(flow *plan.Produce) (kgo.Compressor, error) {
	switch {
	case flow.JavaBatch && flow.Compression == "gzip":
		// This is the lowest level with lazy matching, which zlib's default has.
		return kgo.DefaultCompressor(kgo.GzipCompression().WithLevel(7))
	case flow.JavaBatch && flow.Compression == "zstd":
		encoder, err := zstdEncoder()
		return zstdCompressor{encoder}, err
	case flow.Compression == "zstd":
		return defaultZstd()
	}
	return kgo.DefaultCompressor(codec(flow.Compression))
}

// defaultZstd is shared by all producers. On a small batch, zstd mostly waits for cache misses in its hash tables, which
// take over 1 MiB for each encoder at the default level, and a fifth of that at the fastest.
var defaultZstd = sync.OnceValues(func() (kgo.Compressor, error) {
	small, err := kgo.DefaultCompressor(kgo.ZstdCompression().WithLevel(int(zstd.SpeedFastest)))
	if err != nil {
		return nil, err
	}
	large, err := kgo.DefaultCompressor(kgo.ZstdCompression())
	return sizedCompressor{small, large}, err
})

// smallBatchBytes is the size below which a batch is small.
const smallBatchBytes = 8 << 10

// sizedCompressor chooses a compressor by the size of the batch.
type sizedCompressor struct{ small, large kgo.Compressor }

// Compress implements kgo.Compressor.
func (c sizedCompressor) Compress(dst *bytes.Buffer, src []byte, flags ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	if len(src) < smallBatchBytes {
		return c.small.Compress(dst, src, flags...)
	}
	return c.large.Compress(dst, src, flags...)
}

// zstdEncoder is shared by all producers, and has a state for each core.
var zstdEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderCRC(false), zstd.WithWindowSize(1<<20))
})

type zstdCompressor struct{ encoder *zstd.Encoder }

// Compress implements kgo.Compressor.
func (c zstdCompressor) Compress(dst *bytes.Buffer, src []byte, flags ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	if slices.Contains(flags, kgo.CompressDisableZstd) {
		return src, kgo.CodecNone
	}
	dst.Grow(c.encoder.MaxEncodedSize(len(src)))
	return c.encoder.EncodeAll(src, dst.AvailableBuffer()), kgo.CodecZstd
}

func codec(name string) kgo.CompressionCodec {
	switch name {
	case "gzip":
		return kgo.GzipCompression()
	case "snappy":
		return kgo.SnappyCompression()
	case "lz4":
		return kgo.Lz4Compression()
	case "zstd":
		return kgo.ZstdCompression()
	default:
		return kgo.NoCompression()
	}
}
