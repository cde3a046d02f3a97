package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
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

// gridMeasures are compared in each cell. A median ratio above the tolerance is a regression if all of at least three
// rounds were worse.
var gridMeasures = []struct {
	key, name string
	scale     float64
	tolerance float64
}{
	{"e2e-p50", "p50 (ms)", 1e-3, 1.3},
	{"e2e-p99w", "p99 (ms)", 1e-3, 2},
	{"cores", "CPU (cores)", 1, 1.2},
}

// release runs the grid, and returns an error that names the regressions.
func (s *suite) release(ctx context.Context, out io.Writer) error {
	for round := range s.count {
		for i, partitions := range gridPartitions {
			s.announce(round, i, len(gridPartitions), fmt.Sprint(partitions, " partitions"))
			row := []load{heavyLoad}
			for _, mbps := range gridRates {
				row = append(row, gridLoad(mbps, partitions))
			}
			for _, l := range row {
				for _, side := range interleaved([]string{streambus, baseline}, round) {
					got, err := s.measure(ctx, s.broker(side), l, s.bytes)
					if err != nil {
						return err
					}
					s.note(round, side, got)
				}
			}
		}
	}
	return reportRelease(out, s.got)
}

func reportRelease(out io.Writer, all results) error {
	var regressions []string
	table := columns.Table{Header: []string{"load", "measure", "this build", "release", "ratio", "range", ""}, Right: []int{2, 3, 4}}
	figure := func(v float64) string { return fmt.Sprintf("%.2f", v) }
	for _, partitions := range gridPartitions {
		for _, mbps := range gridRates {
			name := gridLoad(mbps, partitions).name
			for _, m := range gridMeasures {
				ours, released := paired(all[streambus], all[baseline], m.key+"/"+name)
				ratios, verdict := divided(ours, released), ""
				switch {
				case median(ratios) <= m.tolerance:
				case slices.Min(ratios) > 1 && len(ratios) >= 3:
					verdict = "REGRESSION"
					regressions = append(regressions, fmt.Sprintf("%s at %s is %.2f times the release's", m.name, name, median(ratios)))
				default:
					verdict = "inconclusive"
				}
				table.Add(name, m.name, figure(m.scale*median(ours)), figure(m.scale*median(released)), figure(median(ratios)),
					figure(slices.Min(ratios))+" to "+figure(slices.Max(ratios)), verdict)
			}
		}
	}
	if _, err := io.WriteString(out, table.Render(columns.Of(out))); err != nil || len(regressions) == 0 {
		return err
	}
	return fmt.Errorf("this build is slower than the release:\n  %s", strings.Join(regressions, "\n  "))
}
