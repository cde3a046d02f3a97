package stats

import (
	"math"
	"slices"
	"testing"
)

// The critical values of the two-sided Mann-Whitney U test, as printed in tables (Milton 1964, Siegel 1956).
func TestCriticalValuesAreThoseOfTheTables(t *testing.T) {
	for _, c := range []struct {
		n, m int
		p    float64
		want int
	}{
		{1, 1, .05, -1}, {3, 3, .05, -1}, {3, 5, .05, 0}, {4, 4, .05, 0}, {4, 5, .05, 1}, {5, 5, .05, 2}, {6, 6, .05, 5},
		{7, 7, .05, 8}, {8, 8, .05, 13}, {9, 9, .05, 17}, {10, 10, .05, 23}, {8, 12, .05, 22}, {12, 8, .05, 22},
		{15, 15, .05, 64}, {20, 20, .05, 127}, {5, 5, .01, 0}, {10, 10, .01, 16}, {20, 20, .01, 105},
	} {
		if got := (Test{}).critical(c.n, c.m, c.p); got != c.want {
			t.Errorf("n=%d, m=%d, p <= %v: U <= %d, want %d", c.n, c.m, c.p, got, c.want)
		}
	}
	// The normal approximation takes over without a step.
	if exact, normal := (Test{}).critical(40, 40, .05), (Test{}).critical(41, 40, .05); normal < exact || normal > exact+30 {
		t.Errorf("U <= %d with 40+40 and <= %d with 41+40", exact, normal)
	}
}

// The test computes the exact probability that the true median leaves the interval at any of 2,000 looks.
func TestPairedIntervalsHoldAtEveryLook(t *testing.T) {
	inside, missed := []float64{1}, 0.0 // by the number of ratios below the median
	for n := 1; n <= 2000; n++ {
		next, critical := make([]float64, n+1), Test{Paired: true}.critical(n, n, .05)
		for below, p := range inside {
			for _, k := range []int{below, below + 1} {
				if min(k, n-k) <= critical {
					missed += p / 2
				} else {
					next[k] += p / 2
				}
			}
		}
		inside = next
	}
	if missed > .05 || missed < .025 {
		t.Errorf("some interval misses the median with a probability of %v, want just under 0.05", missed)
	}
}

func TestVerdicts(t *testing.T) {
	cost, rate, inf := Metric{Margin: .05}, Metric{Margin: .05, Higher: true}, math.Inf(1)
	for _, c := range []struct {
		m    Metric
		base float64
		next []float64
		want Verdict
	}{
		{cost, 100, []float64{106, 120}, Worse}, {rate, 100, []float64{106, 120}, Better},
		{cost, 100, []float64{80, 94}, Better}, {rate, 100, []float64{80, 94}, Worse},
		{cost, 100, []float64{80, 104}, Within}, {rate, 100, []float64{80, 104}, Undecided},
		{cost, 100, []float64{104, 120}, Undecided}, {rate, 100, []float64{104, 120}, Within},
		{cost, 0, []float64{0, 0}, Within}, {cost, 0, []float64{1, 1}, Worse}, {rate, 1, []float64{0, 0}, Worse},
		{cost, inf, []float64{inf, inf}, Undecided}, {cost, 1, []float64{inf, inf}, Worse}, {cost, inf, []float64{1, 1}, Better},
		{Metric{Resolution: 8}, 0, []float64{3, 8}, Within},
	} {
		for _, paired := range []bool{false, true} {
			test := Test{Alpha: .05, Metrics: 1, Paired: paired}
			if got := test.Compare(c.m, slices.Repeat([]float64{c.base}, 8), slices.Repeat(c.next, 4)); got.Verdict != c.want {
				t.Errorf("%+v, paired %v: %+v", c, paired, got)
			}
			if got := test.Compare(c.m, []float64{c.base, c.base}, c.next); got.Verdict != Undecided {
				t.Errorf("%+v, paired %v: two samples gave %+v", c, paired, got)
			}
		}
	}
}

func TestRoundsInWhichBothSidesFailedWidenTheInterval(t *testing.T) {
	test := Test{Alpha: .05, Metrics: 1, Paired: true}
	for failed, want := range map[int]Verdict{1: Within, 10: Undecided} {
		rounds := append(slices.Repeat([]float64{100}, 20-failed), slices.Repeat([]float64{math.Inf(1)}, failed)...)
		if got := test.Compare(Metric{Margin: .05}, rounds, rounds); got.Verdict != want {
			t.Errorf("%d of 20 rounds failed: got %+v, want %s", failed, got, want)
		}
	}
}
