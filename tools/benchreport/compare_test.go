package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/bench/support/regression"
)

func TestAnOutlierDoesNotHideASlowdown(t *testing.T) {
	write := func(factor, outlier float64) string {
		var lines strings.Builder
		for _, ns := range []float64{990, 994, 997, 1000 * outlier, 1001, 1003, 1006, 1010} {
			fmt.Fprintf(&lines, "BenchmarkA 1 %g ns/op\n", factor*ns)
		}
		return record(t, t.TempDir(), "run.txt", "2026-01-01T00:00:00Z", lines.String())
	}
	for factor, want := range map[float64]error{1: nil, 1.05: regression.ErrUndecided, 1.2: regression.ErrWorse} {
		var out strings.Builder
		err := run([]string{"compare", write(1, 1.6), write(factor, 1)}, &out, &out)
		if !errors.Is(err, want) {
			t.Errorf("%v times slower: %v, want %v\n%s", factor, err, want, &out)
		}
	}
}
