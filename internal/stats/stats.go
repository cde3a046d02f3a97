// Package stats has the significance test that loadscript compare and benchreport compare share.
package stats

import (
	"cmp"
	"slices"

	"golang.org/x/perf/benchmath"
)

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
