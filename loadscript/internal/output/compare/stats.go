package compare

import (
	"math"
	"slices"

	"github.com/aclements/go-moremath/mathx"
	"golang.org/x/perf/benchmath"

	"github.com/streambus/streambus/internal/stats"
)

// alpha is the significance level.
const alpha = 0.05

// Summary is the median of a group's runs with its interval.
type Summary struct {
	N      int       `json:"n"`
	Median float64   `json:"median"`
	Lo     *float64  `json:"lo"` // 95 % confidence interval of the median; null with fewer than six runs
	Hi     *float64  `json:"hi"`
	Values []float64 `json:"values"` // in the order of the runs
}

// Summarize returns the median of one value per run.
func Summarize(values []float64) Summary {
	s := benchmath.AssumeNothing.Summary(benchmath.NewSample(slices.Clone(values), &benchmath.DefaultThresholds), 1-alpha)
	if math.IsInf(s.Hi-s.Lo, 0) {
		return Summary{N: len(values), Median: s.Center, Values: values}
	}
	return Summary{N: len(values), Median: s.Center, Lo: &s.Lo, Hi: &s.Hi, Values: values}
}

// ksTest returns the two-sided p-value of the Kolmogorov-Smirnov test, computed exactly by counting lattice paths
// (Hodges 1957); with ties it is conservative. It detects what the U test misses, such as equal medians with every
// third run slow.
func ksTest(a, b []float64) float64 {
	a, b = slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))
	n, m := len(a), len(b)
	// distance is that between the two empirical distributions, times n*m.
	distance := func(i, j int) int { return max(i*m-j*n, j*n-i*m) }
	worst := 0
	for _, v := range slices.Concat(a, b) {
		i, _ := slices.BinarySearch(a, v)
		j, _ := slices.BinarySearch(b, v)
		worst = max(worst, distance(i, j))
	}
	// inside[j] is the probability that a random ordering of i values of A and j of B stays below that distance.
	inside := make([]float64, m+1)
	for i := range n + 1 {
		for j := range m + 1 {
			switch {
			case i == 0 && j == 0:
				inside[0] = 1
			case i == 0:
				inside[j] = inside[j-1]
			case j == 0: // unchanged: the first i+j values are all from A
			default:
				// The last of i+j is one of A's with a chance of i/(i+j).
				inside[j] = (inside[j]*float64(i) + inside[j-1]*float64(j)) / float64(i+j)
			}
			if distance(i, j) >= worst {
				inside[j] = 0
			}
		}
	}
	return min(1, 1-inside[m])
}

// fisher is the two-sided p-value of Fisher's exact test: a of n on one side passed, b of m on the other.
func fisher(a, n, b, m int) float64 {
	choose := mathx.Lchoose
	chance := func(k int) float64 { return math.Exp(choose(n, k) + choose(m, a+b-k) - choose(n+m, a+b)) }
	seen, p := chance(a), 0.0
	for k := max(0, a+b-m); k <= min(n, a+b); k++ {
		if c := chance(k); c <= seen*(1+1e-9) {
			p += c
		}
	}
	return min(p, 1)
}

// detectable estimates the smallest change that is significant with 80 % power, as a fraction. It derives the standard
// error from the width of the interval, and returns nil if that is zero or infinite.
func detectable(r stats.Result, metrics int) *float64 {
	z := func(p float64) float64 { return math.Sqrt2 * math.Erfinv(2*p-1) }
	standardError := math.Log(r.Hi/r.Lo) / (2 * z(1-alpha/2))
	if standardError == 0 {
		return nil
	}
	return finite(math.Expm1((z(1-alpha/2/float64(metrics)) + z(0.8)) * standardError))
}

// finite returns nil for the values that JSON cannot hold.
func finite(v float64) *float64 {
	if math.IsInf(v, 0) || math.IsNaN(v) {
		return nil
	}
	return &v
}
