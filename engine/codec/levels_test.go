package codec

import (
	"bytes"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The oracle can read the output of every Kafka level, and a higher level compresses better.
func TestLevels(t *testing.T) {
	plain := payloads()[6] // 100 bytes of text
	large := payloads()[16]
	d := kgo.DefaultDecompressor()
	pack := func(l Levels, c batch.Codec, src []byte) []byte {
		t.Helper()
		out, err := l.Encode(nil, c, src)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := d.Decompress(out, kgo.CompressionCodecType(c)); err != nil || !bytes.Equal(got, src) {
			t.Fatalf("codec %d at %+v: the oracle reads %d of %d bytes, %v", c, l, len(got), len(src), err)
		}
		return out
	}
	for level := -1; level <= 9; level++ {
		pack(Levels{Gzip: level}, batch.Gzip, plain)
	}
	for level := 1; level <= 17; level++ {
		pack(Levels{LZ4: level}, batch.LZ4, plain)
	}
	for _, level := range []int{-131072, -1, 0, 1, 2, 3, 5, 6, 9, 10, 19, 22} {
		pack(Levels{Zstd: level}, batch.Zstd, plain)
	}
	for _, c := range []struct {
		codec     batch.Codec
		low, high Levels
	}{
		{batch.Gzip, Levels{Gzip: 1}, Levels{Gzip: 9}}, {batch.LZ4, Levels{LZ4: 9}, Levels{LZ4: 17}},
		{batch.Zstd, Levels{Zstd: 1}, Levels{Zstd: 19}},
	} {
		if low, high := pack(c.low, c.codec, large), pack(c.high, c.codec, large); len(high) >= len(low) {
			t.Errorf("codec %d: %d bytes at %+v, %d at %+v", c.codec, len(low), c.low, len(high), c.high)
		}
	}
	if defaults := (Levels{Gzip: -1, LZ4: 9, Zstd: 3}); !bytes.Equal(pack(defaults, batch.Zstd, large), encode(t, batch.Zstd, large)) {
		t.Error("Kafka's default levels are not those of the zero value")
	}
}
