package stats

import (
	"math"
	"testing"
)

func TestMedian(t *testing.T) {
	odd, even := []float64{9, 1, 4}, []float64{9, 1, 4, 2}
	if a, b := Median(odd), Median(even); a != 4 || b != 3 || odd[0] != 9 {
		t.Errorf("medians %v and %v, want 4 and 3; the first input is now %v", a, b, odd)
	}
}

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
