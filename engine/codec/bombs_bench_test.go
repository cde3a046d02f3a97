package codec

import (
	"bytes"
	"errors"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// BenchmarkCodec_Bomb measures rejecting a decompression bomb, with false sizes where possible, at a limit of 16 MiB.
func BenchmarkCodec_Bomb(b *testing.B) {
	testenv.Heavy(b)
	const limit = 16 << 20
	zeros := make([]byte, 256<<20)
	for _, bomb := range []struct {
		name string
		c    batch.Codec
		in   []byte
	}{
		{"gzip", batch.Gzip, encode(b, batch.Gzip, zeros)},
		{"snappy", batch.Snappy, encode(b, batch.Snappy, zeros[:64<<20])},
		{"lz4", batch.LZ4, encode(b, batch.LZ4, zeros)},
		{"zstd", batch.Zstd, encode(b, batch.Zstd, zeros)},
		{"zstd-lies", batch.Zstd, bytes.Repeat(encode(b, batch.Zstd, zeros[:100_000]), 1000)},
	} {
		b.Run("codec="+bomb.name, func(b *testing.B) {
			b.ReportAllocs()
			bufSize := make([]byte, 0, limit+128<<10)
			for b.Loop() {
				if _, err := Decode(bufSize, bomb.c, bomb.in, limit); !errors.Is(err, ErrTooLarge) {
					b.Fatal(err)
				}
			}
		})
	}
}
