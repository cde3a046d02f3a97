package hist

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// Histograms from four processes merge to what one process would have recorded (H4).
func TestMergedIsAsRecordedInOnePlace(t *testing.T) {
	seed := testenv.Seed(0)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	whole, merged := New(), New()
	for range 4 {
		part := New()
		for range rng.IntN(5000) {
			d := time.Duration(rng.ExpFloat64() * float64(rng.Int64N(int64(10*time.Second))))
			part.Record(d)
			whole.Record(d)
		}
		text, err := json.Marshal(part)
		if err != nil {
			t.Fatal(err)
		}
		var back Histogram
		if err := json.Unmarshal(text, &back); err != nil {
			t.Fatal(err)
		}
		merged.Merge(&back)
	}
	if !merged.hdr.Equals(whole.hdr) || merged.Clamped() != whole.Clamped() {
		t.Errorf("merged %d (%d clamped), in one place %d (%d)", merged.Count(), merged.Clamped(), whole.Count(), whole.Clamped())
	}
}

// Any input is either rejected or yields a usable histogram.
func FuzzUnmarshal(f *testing.F) {
	h := New()
	for _, d := range []time.Duration{0, time.Microsecond, time.Second, time.Hour} {
		h.Record(d)
	}
	b, _ := h.MarshalBinary()
	f.Add(b)
	f.Add([]byte{0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 1, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		var h Histogram
		if h.UnmarshalBinary(b) != nil {
			return
		}
		_ = h.Summary()
		again, _ := h.MarshalBinary()
		var same Histogram
		if err := same.UnmarshalBinary(again); err != nil || !same.hdr.Equals(h.hdr) {
			t.Errorf("%x came back as another histogram: %v", b, err)
		}
	})
}
