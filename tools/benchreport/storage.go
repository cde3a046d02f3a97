package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// column is one figure of a terminal table.
type column struct {
	heading, unit string
	scale         float64 // converts the unit to the heading's
}

// storageTables are the tables of the storage suite. A table lists the results of a family that have its ratio.
var storageTables = []struct {
	title, family string
	columns       []column
	ratio         string
}{
	{"Appends, beside the bare device (large writes, each flushed). A higher ratio is better.", "Storage_Write", []column{
		{"records/s", "records/s", 1}, {"p50 ms", "p50-us", 1e-3}, {"p99 ms", "p99-us", 1e-3},
		{"MB/s", "MB/s", 1}, {"device MB/s", "device-MB/s", 1}}, "x-device"},
	{"Append latency at half the highest rate, beside a bare fdatasync. A lower ratio is better.", "Storage_Write", []column{
		{"records/s", "records/s", 1}, {"p99 ms", "p99-us", 1e-3}, {"p50 ms", "p50-us", 1e-3},
		{"fdatasync p50 ms", "fdatasync-p50-us", 1e-3}}, "x-fdatasync-p50"},
	{"Reads at the tail, beside a bare pread. A lower ratio is better.", "Storage_Read", []column{
		{"p99 µs", "p99-us", 1}, {"p50 µs", "p50-us", 1}, {"pread p50 µs", "bare-pread-p50-us", 1}}, "x-bare-pread"},
	{"Sequential reads from the disk, beside bare reads. A higher ratio is better.", "Storage_Sequential", []column{
		{"MB/s", "MB/s", 1}, {"bare MB/s", "bare-MB/s", 1}}, "x-bare-reads"},
	{"Random reads from the disk, beside bare reads. A higher ratio is better.", "Storage_Random", []column{
		{"p99 ms", "p99-us", 1e-3}, {"reads/s", "records/s", 1}, {"bare reads/s", "bare-reads/s", 1}}, "x-bare-reads"},
	{"Startup after a crash, beside startup after a clean stop. A lower ratio is better.", "Storage_Recovery", []column{
		{"GiB", "GiB", 1}, {"crash s", "unclean-s", 1}, {"clean s", "clean-s", 1}}, "x-clean"},
}

// caseLabel shortens the parts of a benchmark's name for a terminal.
var caseLabel = strings.NewReplacer("/", " ", "durability=", "", "record=", "", "partitions=", "p=", "cold/", "", "hot/", "")

// writeStorage writes the main figures of the storage suite for a terminal. No line has the form of a result or a
// configuration line, so benchstat skips the tables.
func writeStorage(s set, out io.Writer) error {
	var text strings.Builder
	for _, t := range storageTables {
		var rows []string
		for _, r := range s.under(t.family) {
			if _, ok := r.values[t.ratio]; !ok {
				continue
			}
			row := "  " + caseLabel.Replace(r.tail())
			for _, c := range t.columns {
				row += "\t" + r.figure(c.unit, c.scale)
			}
			rows = append(rows, fmt.Sprintf("%s\t%s (%s to %s)", row, r.figure(t.ratio, 1), r.figure(t.ratio+":min", 1), r.figure(t.ratio+":max", 1)))
		}
		if len(rows) == 0 {
			continue
		}
		fmt.Fprintf(&text, "\n%s\n", t.title)
		w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
		for _, c := range t.columns {
			fmt.Fprint(w, "\t", c.heading)
		}
		fmt.Fprintf(w, "\tratio (range)\n%s\n", strings.Join(rows, "\n"))
		_ = w.Flush() // cannot fail: writes to memory
	}
	if text.Len() == 0 {
		return errors.New("storage: the files have no BenchmarkStorage_ result with a baseline")
	}
	text.WriteString("\nFigures are medians over the rounds. A ratio compares the two columns before it within each round, and a wide\n" +
		"range means that the machine was busy. writers=64x5 is 64 writers with 5 batches in flight each; p is partitions.\n")
	_, err := io.WriteString(out, text.String())
	return err
}

// figure formats a value, or "-" if the result has none.
func (r *result) figure(unit string, scale float64) string {
	if v, ok := r.values[unit]; ok {
		return number(v * scale)
	}
	return "-"
}
