package main

import (
	"fmt"
	"io"
	"os"

	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/columns"
)

// addFiles adds the benchmarks of two result files to g. Nothing says that their lines were measured in pairs, so they
// count as independent samples.
func addFiles(g *regression.Gate, base, next string, margin float64) error {
	var sides [2]regression.Samples
	for i, name := range []string{base, next} {
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		sides[i], err = regression.Parse(text, name)
		if err != nil {
			return err
		}
	}
	g.AddBenchmarks(sides[0], sides[1], margin)
	return nil
}

// warnIfTooFew warns if count samples of the benchmarks in base cannot show a regression.
func warnIfTooFew(base string, count int, alpha float64, out io.Writer) error {
	g := regression.Gate{Alpha: alpha}
	if err := addFiles(&g, base, base, 0); err != nil {
		return err
	}
	test, enough := g.Test(), 1
	for test.Metrics > 0 && !test.Enough(enough, enough) {
		enough++
	}
	if count >= enough {
		return nil
	}
	text := fmt.Sprintf("with COUNT=%d a regression will end as INCONCLUSIVE: %d comparisons need COUNT=%d or more.", count, test.Metrics, enough)
	_, err := io.WriteString(out, columns.Wrap("Warning: ", text, columns.Of(out)))
	return err
}
