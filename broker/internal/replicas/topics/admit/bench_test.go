package admit

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/engine/batch"
)

// BenchmarkAdmit validates batches of JSON records, compressed by franz-go.
func BenchmarkAdmit(b *testing.B) {
	for _, c := range []struct {
		name  string
		codec kgo.CompressionCodec
	}{
		{"none", kgo.NoCompression()}, {"gzip", kgo.GzipCompression()}, {"snappy", kgo.SnappyCompression()},
		{"lz4", kgo.Lz4Compression()}, {"zstd", kgo.ZstdCompression()},
	} {
		for _, records := range []int{1, 100, 2000} {
			b.Run(fmt.Sprintf("codec=%s/records=%d", c.name, records), func(b *testing.B) {
				rng := rand.New(rand.NewPCG(1, 2))
				var batches [16]batch.Batch
				for i := range batches {
					batches[i] = orders(b, rng, records, c.codec)
				}

				for i := 0; b.Loop(); i++ {
					if _, err := Any.Admit(batches[i%len(batches)], now); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// orders returns a batch of records of about 160 bytes.
func orders(t testing.TB, rng *rand.Rand, records int, c kgo.CompressionCodec) batch.Batch {
	var b batch.Builder
	for range records {
		value := fmt.Appendf(nil, `{"order":"%016x","customer":%d,"status":%q,"amount":%.2f,"currency":"EUR","created":%d,"page":"/shop/items/%d"}`,
			rng.Uint64(), rng.IntN(1e6), []string{"new", "paid", "shipped"}[rng.IntN(3)], 100*rng.Float64(), now+rng.Int64N(1e4), rng.IntN(500))
		b.Add(time.UnixMilli(now), fmt.Appendf(nil, "key-%d", rng.IntN(1000)), value)
	}
	plain := b.Batch()

	compressor, err := kgo.DefaultCompressor(c)
	if err != nil {
		t.Fatal(err)
	}
	if compressor == nil {
		return plain
	}
	packed, used := compressor.Compress(new(bytes.Buffer), plain.Records())
	return plain.Recoded(append(make([]byte, batch.HeaderSize), packed...), batch.Codec(used))
}
