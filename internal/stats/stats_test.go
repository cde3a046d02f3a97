package stats

import (
	"math"
	"testing"
)

func TestHolm(t *testing.T) {
	got := Holm([]float64{.01, .04, .03, .005})
	for i, want := range []float64{.03, .06, .06, .02} {
		if math.Abs(got[i]-want) > 1e-12 {
			t.Errorf("%v, want .03 .06 .06 .02", got)
			break
		}
	}
}

func TestUTest(t *testing.T) {
	low, high := []float64{3, 1, 2, 4}, []float64{8, 6, 7, 5}
	if got, want := UTest(low, high), 2.0/70; math.Abs(got-want) > 1e-12 { // two of the 70 orderings separate the samples
		t.Errorf("disjoint samples: p = %v, want %v", got, want)
	}
	if low[0] != 3 || high[0] != 8 {
		t.Errorf("UTest sorted its arguments: %v %v", low, high)
	}
}
