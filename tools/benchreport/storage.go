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

// storageTables are the tables of the storage suite. A result is in the first table of its family whose ratio it has.
var storageTables = []struct {
	title, family string
	columns       []column
	ratio         string
}{
	{"Flushed appends, beside a bare group commit of the same writers. A higher ratio is better.", "Storage_Write", []column{
		{"records/s", "records/s", 1}, {"p50 ms", "p50-us", 1e-3}, {"p99 ms", "p99-us", 1e-3},
		{"MB/s", "MB/s", 1}, {"bare MB/s", "bare-group-MB/s", 1}}, "x-bare-group"},
	{"Appends without a flush, beside bare appends to as many files. A higher ratio is better.", "Storage_Write", []column{
		{"records/s", "records/s", 1}, {"p50 ms", "p50-us", 1e-3}, {"p99 ms", "p99-us", 1e-3},
		{"MB/s", "MB/s", 1}, {"bare MB/s", "bare-append-MB/s", 1}}, "x-bare-append"},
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
	shown := map[string]bool{}
	for _, t := range storageTables {
		var rows []string
		for _, r := range s.under(t.family) {
			if _, ok := r.values[t.ratio]; !ok || shown[r.name] {
				continue
			}
			shown[r.name] = true
			row := "  " + caseLabel.Replace(r.tail())
			for _, c := range t.columns {
				row += "\t" + r.figure(c.unit, c.scale)
			}
			rows = append(rows, fmt.Sprintf("%s\t%s (%s to %s)", row, r.figure(t.ratio, 1), r.figure(t.ratio+":min", 1), r.figure(t.ratio+":max", 1)))
		}
		var headings []string
		for _, c := range t.columns {
			headings = append(headings, c.heading)
		}
		writeTable(&text, t.title, append(headings, "ratio (range)"), rows)
	}
	if text.Len() == 0 {
		return errors.New("storage: the files have no BenchmarkStorage_ result with a baseline")
	}
	writeTable(&text, "Flushed appends, beside a bare group commit that also checksums, and keeps a file for each partition.",
		[]string{"MB/s", "bare MB/s", "ratio"}, partitionedRows(s))
	writeTable(&text, "io_uring beside system calls, in consecutive runs. Above 1, io_uring is faster, or takes more CPU.",
		[]string{"io_uring MB/s", "system calls MB/s", "ratio", "CPU ratio"}, backEndRows(s))
	text.WriteString("\nFigures are medians over the rounds. A ratio compares the two columns before it within each round, and a wide\n" +
		"range means that the machine was busy. writers=64x5 is 64 writers with 5 batches in flight each; p is partitions.\n")
	_, err := io.WriteString(out, text.String())
	return err
}

// partitionedRows compares the results that have the baseline bare.Partitioned.
func partitionedRows(s set) (rows []string) {
	for _, r := range s.under("Storage_Write") {
		if _, ok := r.values["x-bare-partitioned"]; ok {
			rows = append(rows, fmt.Sprintf("  %s\t%s\t%s\t%s", caseLabel.Replace(r.tail()), r.figure("MB/s", 1),
				r.figure("bare-partitioned-MB/s", 1), r.figure("x-bare-partitioned", 1)))
		}
	}
	return rows
}

// backEndRows compares the results that differ only in their I/O back end.
func backEndRows(s set) (rows []string) {
	for _, ring := range s {
		name, ok := strings.CutSuffix(ring.name, "/io=uring")
		calls, paired := s.find(name + "/io=sync")
		if !ok || !paired || !strings.HasPrefix(name, "Storage_") {
			continue
		}
		ratio := func(unit string) string {
			if calls.values[unit] == 0 {
				return "-"
			}
			return number(ring.values[unit] / calls.values[unit])
		}
		rows = append(rows, fmt.Sprintf("  %s\t%s\t%s\t%s\t%s", caseLabel.Replace(strings.TrimPrefix(name, "Storage_")),
			ring.figure("MB/s", 1), calls.figure("MB/s", 1), ratio("MB/s"), ratio("CPU-s/GB")))
	}
	return rows
}

// writeTable writes a table unless it has no rows. The first column has no heading.
func writeTable(text *strings.Builder, title string, headings, rows []string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(text, "\n%s\n", title)
	w := tabwriter.NewWriter(text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\t%s\n%s\n", strings.Join(headings, "\t"), strings.Join(rows, "\n"))
	_ = w.Flush() // cannot fail: writes to memory
}

// figure formats a value, or "-" if the result has none.
func (r *result) figure(unit string, scale float64) string {
	if v, ok := r.values[unit]; ok {
		return number(v * scale)
	}
	return "-"
}
