package main

import (
	"fmt"

	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/stats"
)

// technique is a benchmark whose baseline is the same engine without one technique.
type technique struct {
	title, bench string
	unit, shown  string // the measure that the technique serves, in the results and in a table
	higher       bool   // higher is better
}

var techniques = []technique{
	{"Group commit", "GroupCommit/record=1KiB/writers=64", "MB/s", "MB/s", true},
	{"Writing large batches once", "WriteOnce/batch=256KiB/sustained", "MB/s", "MB/s", true},
	{"io_uring: cold reads of 64 logs", "Uring/cold-reads/readers=64", "MB/s", "MB/s", true},
	{"io_uring: syncs of 64 logs", "Uring/syncs/partitions=64", "MB/s", "MB/s", true},
	{"Mapped indexes", "Index/cached/batch=4KiB", "index-MiB/GiB", "heap MiB/GiB", false},
	{"Zero-copy sends", "Send/cached/response=1MiB", "CPU-s/GB", "CPU s/GB", false},
}

const (
	techniquesTitle = "What does each technique gain?"
	techniquesNote  = "Each runs on the load that it was built for, beside the same engine without it. " +
		"It is better or worse only if paired rounds show a difference of more than 10%."
	techniqueMargin = 0.1
)

var techniqueHeadings = []string{"Technique", "With", "Without", "Ratio", "Verdict"}

// techniqueRows judges each technique as make benchmark-compare judges a new version. A line of results is one pair.
func techniqueRows(s set) (rows []tableRow) {
	test := stats.Test{Alpha: regression.DefaultAlpha, Metrics: len(techniques), Paired: true}
	for _, t := range techniques {
		for _, r := range s.setups("Storage_" + t.bench) {
			var with, without []float64
			for _, line := range r.lines {
				if v, ok := line.values["without-"+t.unit]; ok {
					with, without = append(with, line.values[t.unit]), append(without, v)
				}
			}
			if len(with) == 0 {
				continue
			}
			got := test.Compare(stats.Metric{Higher: t.higher, Margin: techniqueMargin}, without, with)
			if got.Verdict == stats.Within && max(got.Hi, 1/got.Lo) > 1+techniqueMargin {
				got.Verdict = stats.Undecided // the pairs exclude a loss, but not a gain
			}
			rows = append(rows, tableRow{from: r, cells: []string{t.title + ", " + t.shown + r.setupNote(),
				r.figure(t.unit), r.figure("without-" + t.unit), fmt.Sprintf("%.2f", got.Ratio), string(got.Verdict)}})
		}
	}
	return rows
}
