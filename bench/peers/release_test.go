package main

import (
	"math"
	"strings"
	"testing"
)

func TestTheGridNamesRegressions(t *testing.T) {
	for _, c := range []struct {
		p50     []float64 // of one cell in each round; every other figure is 1
		verdict string
	}{
		{[]float64{1.1, 1.2, 40}, ""},
		{[]float64{0.9, 20, 20}, "inconclusive"},
		{[]float64{20}, "inconclusive"},
		{[]float64{1.1, 20, 20}, "REGRESSION"},
		{[]float64{2, math.Inf(1), math.Inf(1)}, "REGRESSION"},
	} {
		all, cell := results{}, gridLoad(100, 200)
		for round, p50 := range c.p50 {
			for _, partitions := range gridPartitions {
				for _, mbps := range gridRates {
					same := figures{"e2e-p50": 1, "e2e-p99w": 1, "cores": 1}.of(gridLoad(mbps, partitions))
					all.add(round, streambus, same)
					all.add(round, baseline, same)
				}
			}
			all.add(round, streambus, figures{"e2e-p50": p50}.of(cell))
		}
		var out strings.Builder
		err := reportRelease(&out, all)
		named := err != nil && strings.Contains(err.Error(), "p50 (ms) at "+cell.name)
		if named != (c.verdict == "REGRESSION") || (err != nil) != named || !strings.Contains(out.String(), c.verdict) {
			t.Errorf("%v: want %q, got %v and\n%s", c.p50, c.verdict, err, &out)
		}
	}
}
