//go:build linux

package main

import (
	"context"
	"fmt"
	"io"

	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/stats"
)

// releaseLoad compares this build with -baseline over a grid of steady loads.
const releaseLoad = "release"

// heavyLoad precedes each row of the grid, because a broker adapts to its load, and may fail to adapt back.
var heavyLoad = load{name: "heavy", shape: stockBatches, divisor: 2}

var (
	gridPartitions = []int{16, 200, 1000}
	gridRates      = []int{140, 100, 20} // MB/s
)

func gridLoad(mbps, partitions int) load {
	return load{name: fmt.Sprintf("%d MB/s, %d partitions", mbps, partitions), mbps: mbps, rounds: 8,
		shape: shape{producers: 12, partitions: partitions, records: 16, batches: 8}}
}

// gridMeasures are compared in each cell.
var gridMeasures = []struct {
	key, unit     string
	scale, margin float64
}{
	{"e2e-p50", "p50-sec", 1e-6, 0.3},
	{"e2e-p99w", "p99-sec", 1e-6, stats.TailMargin},
	{"cores", "cores", 1, 0.2},
}

// release runs the grid, and fails unless it excludes a regression in every cell.
func (s *suite) release(ctx context.Context, out io.Writer) error {
	return s.compareGrid(out, func(side string, l load) (figures, error) { return s.measure(ctx, s.broker(side), l, s.bytes) })
}

// compareGrid repeats all loads of a partition count while one of its cells is undecided, so that every sample of a cell
// follows the same loads.
func (s *suite) compareGrid(out io.Writer, measure func(side string, l load) (figures, error)) error {
	var names []string
	rows := map[string][]load{}
	for _, partitions := range gridPartitions {
		name := fmt.Sprint(partitions, " partitions")
		for _, mbps := range gridRates {
			if l := gridLoad(mbps, partitions); s.cells.MatchString(l.name) {
				rows[name] = append(rows[name], l)
			}
		}
		if rows[name] != nil {
			names = append(names, name)
		}
	}
	if names == nil {
		return fmt.Errorf("no load matches %q: their names are like %q", &s.cells, gridLoad(gridRates[0], gridPartitions[0]).name)
	}
	gate := regression.Gate{Alpha: regression.DefaultAlpha, Table: s.table}
	err := gate.Run(names, s.count, s.limit, func(round int, names []string) error {
		for _, name := range names {
			s.progress("%s, round %d of at least %d", name, round+1, s.count)
			for _, l := range append([]load{heavyLoad}, rows[name]...) {
				for _, side := range interleaved([]string{streambus, baseline}, round) {
					got, err := measure(side, l)
					if err != nil {
						return err
					}
					s.note(round, side, got)
				}
			}
			for _, l := range rows[name] {
				for _, m := range gridMeasures {
					ours, released := paired(s.got[streambus][round:], s.got[baseline][round:], m.key+"/"+l.name)
					if len(ours) == 0 {
						return fmt.Errorf("%s: %s was not measured", l.name, m.key)
					}
					gate.Add(name, fmt.Sprintf("at %d MB/s, %s", l.mbps, m.unit), stats.Metric{Margin: m.margin},
						[]float64{m.scale * released[0]}, []float64{m.scale * ours[0]})
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return gate.Report(out)
}
