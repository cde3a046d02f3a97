// Package stats has the statistics that loadscript compare and the benchmark tools share.
package stats

import (
	"cmp"
	"slices"

	"golang.org/x/perf/benchmath"
)

// Median returns the median of v, which must not be empty. It does not modify v.
func Median(v []float64) float64 {
	s := slices.Sorted(slices.Values(v))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

// UTest returns the two-sided p-value of the Mann-Whitney U test. It is exact for small samples, also with ties.
func UTest(a, b []float64) float64 {
	x := benchmath.NewSample(slices.Clone(a), &benchmath.DefaultThresholds)
	y := benchmath.NewSample(slices.Clone(b), &benchmath.DefaultThresholds)
	return benchmath.AssumeNothing.Compare(x, y).P
}

// Holm returns the p-values corrected for multiple comparisons (Holm 1979), in the order of p.
func Holm(p []float64) []float64 {
	order := make([]int, len(p))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(p[i], p[j]) })
	out := make([]float64, len(p))
	worst := 0.0
	for rank, i := range order {
		worst = max(worst, min(float64(len(p)-rank)*p[i], 1))
		out[i] = worst
	}
	return out
}
