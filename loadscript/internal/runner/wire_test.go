package runner

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// The load has 1,500 values of 200 bytes, half of each compressible.
func TestWireFigures(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for codec, ratio := range map[string][2]float64{"none": {1, 1}, "snappy": {1.3, 3}} {
		aloneAndMerged(t, func() *plan.Plan {
			return load(withGroup(2), func(sc *plan.Scenario) { sc.Produce[0].Compression, sc.Produce[0].Linger = codec, 100*time.Millisecond })
		}, func(t *testing.T, res *report.Results) {
			const batchHeader = 61
			w := res.Scenarios[0].Wire
			if each := w.UncompressedBytes / 1500; each < 207 || each > 212 || w.Batches > 150 || w.MaxBatchBytes*w.Batches < w.UncompressedBytes {
				t.Errorf("%s: wrong batches: %+v", codec, w)
			}
			if got := float64(w.UncompressedBytes) / float64(w.CompressedBytes); got < ratio[0] || got > ratio[1] {
				t.Errorf("%s: compressed %.2f-fold, want %v", codec, got, ratio)
			}
			stored := w.CompressedBytes + batchHeader*w.Batches
			if min(w.ProduceBytes, w.FetchBytes) < stored || max(w.ProduceBytes, w.FetchBytes) > stored*6/5 {
				t.Errorf("%s: %+v, want slightly more than %d bytes each way", codec, w, stored)
			}
		})
	}
}
