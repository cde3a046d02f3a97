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
	for _, c := range []struct {
		a, b []float64
		want float64
	}{
		{[]float64{1, 2, 3, 4}, []float64{5, 6, 7, 8}, 2.0 / 70},
		{[]float64{1, 2, 3}, []float64{4, 5, 6}, 0.1},
		{[]float64{5, 5, 5}, []float64{5, 5, 5}, 1},
		// Hollander and Wolfe, Nonparametric Statistical Methods, table 4.1: permeability of membranes, U = 15; R's
		// wilcox.test gives 0.2544.
		{[]float64{.80, .83, 1.89, 1.04, 1.45, 1.38, 1.91, 1.64, .73, 1.46}, []float64{1.15, .88, .90, .74, 1.21}, 0.2544},
	} {
		first := c.a[0] + c.b[0]
		if got := UTest(c.a, c.b); math.Abs(got-c.want) > 5e-5 || c.a[0]+c.b[0] != first {
			t.Errorf("%v against %v: p = %v, want %v and unsorted arguments", c.a, c.b, got, c.want)
		}
	}
}
