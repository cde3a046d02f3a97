package main

import (
	"os"

	"github.com/streambus/streambus/bench/support/regression"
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
