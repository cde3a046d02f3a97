package produce

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// Compared with the client's default level, a small batch grows by at most a tenth, and a large one does not change.
func TestZstdKeepsTheSizeOfBatches(t *testing.T) {
	ours, err := newCompressor(&plan.Produce{Compression: "zstd"})
	if err != nil {
		t.Fatal(err)
	}
	standard, err := kgo.DefaultCompressor(kgo.ZstdCompression())
	if err != nil {
		t.Fatal(err)
	}
	var orders []byte
	for rng := rand.New(rand.NewPCG(1, 1)); len(orders) < smallBatchBytes; {
		orders = fmt.Appendf(orders, `{"customer":"%x","count":%d,"cents":%d}`, rng.Uint64(), rng.IntN(9), rng.IntN(99999))
	}
	for _, size := range []int{600, smallBatchBytes - 1, smallBatchBytes} {
		got, codec := ours.Compress(new(bytes.Buffer), orders[:size])
		want, _ := standard.Compress(new(bytes.Buffer), orders[:size])
		if len(got) > len(want)*11/10 || (size >= smallBatchBytes && !bytes.Equal(got, want)) {
			t.Errorf("%d bytes became %d, and %d at the default level", size, len(got), len(want))
		}
		if back, err := kgo.DefaultDecompressor().Decompress(got, codec); codec != kgo.CodecZstd || !bytes.Equal(back, orders[:size]) {
			t.Errorf("%d bytes with codec %d decompress to %d: %v", size, codec, len(back), err)
		}
	}
}

func TestRandomLettersAreCompressed(t *testing.T) {
	letters, err := gen.NewValues(plan.Value{Kind: plan.ValueBytes, Size: 1000, Letters: true}, 1, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"gzip", "zstd"} {
		compressor, err := newCompressor(&plan.Produce{Compression: name, JavaBatch: true})
		if err != nil {
			t.Fatal(err)
		}
		value := letters.Append(nil, 0)
		out, codec := compressor.Compress(new(bytes.Buffer), value)
		if back, err := kgo.DefaultDecompressor().Decompress(out, codec); len(out) > 700 || !bytes.Equal(back, value) {
			t.Errorf("%s: %d bytes, which decompress to %d: %v", name, len(out), len(back), err)
		}
	}
}
