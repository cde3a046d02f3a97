package compare

import (
	"math"
	"testing"
)

func TestKolmogorovSmirnov(t *testing.T) {
	ten := []float64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}
	shifted := func(by float64) (out []float64) {
		for _, v := range ten {
			out = append(out, v+by)
		}
		return out
	}
	for _, c := range []struct {
		a, b []float64
		want float64 // as R's ks.test(exact = TRUE) has it
	}{
		{ten[:5], ten[5:], 2.0 / 252}, {ten, shifted(6.5), 0.01234}, {ten, shifted(5.5), 0.05245}, {ten, ten, 1},
		{ten[:3], ten[3:7], 2.0 / 35},
	} {
		if got := ksTest(c.a, c.b); math.Abs(got-c.want) > 1e-5 {
			t.Errorf("%v against %v: p = %v, want %v", c.a, c.b, got, c.want)
		}
	}
}

func TestMedianHasAnIntervalFromSixRuns(t *testing.T) {
	if s := Summarize([]float64{5, 1, 3, 2, 4}); s.Median != 3 || s.Lo != nil || s.Values[0] != 5 {
		t.Errorf("five runs: %+v", s)
	}
	s := Summarize([]float64{6, 5, 1, 3, 2, 4})
	if s.Median != 3.5 || s.Lo == nil || *s.Lo != 1 || *s.Hi != 6 { // 1 - 2/2^6 = 97 %
		t.Errorf("six runs: %+v", s)
	}
}

func TestFisher(t *testing.T) {
	for _, c := range []struct {
		a, n, b, m int
		want       float64
	}{{3, 4, 1, 4, 34.0 / 70}, {10, 10, 0, 10, 2.0 / 184_756}, {10, 10, 7, 10, 0.2105263}, {5, 5, 5, 5, 1}} {
		if got := fisher(c.a, c.n, c.b, c.m); math.Abs(got-c.want) > 1e-6 {
			t.Errorf("%d of %d and %d of %d: p = %v, want %v", c.a, c.n, c.b, c.m, got, c.want)
		}
	}
}
