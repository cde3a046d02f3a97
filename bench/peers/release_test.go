//go:build linux

package main

import (
	"errors"
	"io"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/support/regression"
)

func TestTheGridNamesRegressions(t *testing.T) {
	for _, c := range []struct {
		p50   []float64 // of one cell, in a cycle over the rounds; every other figure is 1
		limit time.Duration
		want  error
	}{
		{[]float64{1.1, 1.2, 1.2, 40}, math.MaxInt64, nil},
		{[]float64{0.9, 20, 20}, 0, regression.ErrUndecided},
		{[]float64{0.9, 20, 20, 20}, math.MaxInt64, regression.ErrWorse},
		{[]float64{2, math.Inf(1), math.Inf(1)}, math.MaxInt64, regression.ErrWorse},
	} {
		s := &suite{plan: &plan{count: 8, limit: c.limit, cells: *regexp.MustCompile("^1")}, errs: io.Discard, got: results{}}
		var out strings.Builder
		runs := map[string]int{}
		err := s.compareGrid(&out, func(side string, l load) (figures, error) {
			got := figures{"e2e-p50": 1, "e2e-p99w": 1, "cores": 1}
			if side == streambus {
				if l.name == gridLoad(100, 200).name {
					got["e2e-p50"] = c.p50[runs[l.name]%len(c.p50)]
				}
				runs[l.name]++
			}
			return got.of(l), nil
		})
		named := strings.Contains(out.String(), "\n200 partitions at 100 MB/s, p50-sec is worse")
		if others := runs[gridLoad(100, 16).name]; !errors.Is(err, c.want) || named != errors.Is(err, regression.ErrWorse) || others != 8 || len(runs) != 1+2*3 {
			t.Errorf("%v: want %v, got %v, %d rounds of a decided cell, and\n%s", c.p50, c.want, err, others, &out)
		}
	}
}
