package main

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/columns"
)

// comparison is a figure of a storage benchmark beside its baseline. The name may have wildcards, and the rest are units.
type comparison struct{ name, ours, theirs, ratio string }

func throughputOf(name, baseline string) comparison {
	return comparison{name, "MB/s", baseline + "-MB/s", "x-" + baseline}
}

func bothBounds(load string) []comparison {
	return []comparison{throughputOf(flushed+load, "bare-group"), throughputOf(flushed+load+"/sustained", "bare-partitioned")}
}

const flushed, javaLoad = "Write/durability=fsync/", "batch=16KiB/writers=200x13/partitions=200"

// screenRows lists the rows of the storage suite's screen, with the index of their table in screenHeaders.
var screenRows = []struct {
	table int
	label string
	cells []comparison
}{
	{0, "1 KiB records", bothBounds("record=1KiB/writers=64x5/partitions=64")},
	{0, "10 KiB records", bothBounds("record=10KiB/writers=64x5/partitions=64")},
	{0, "16 KiB batches", bothBounds(javaLoad)},
	{0, "64 KiB batches", bothBounds("batch=64KiB/writers=8x5/partitions=8")},
	{1, "sequential reads from disk, MB/s", []comparison{{"Sequential/first/*/*", "MB/s", "bare-MB/s", "x-bare-reads"}}},
	{1, "the same, by a later reader", []comparison{{"Sequential/cold/*/*", "MB/s", "bare-MB/s", "x-bare-reads"}}},
	{1, "random reads from disk, reads/s", []comparison{{"Random/*/*/*/*", "records/s", "bare-reads/s", "x-bare-reads"}}},
	{1, "read of the newest record, p50", []comparison{{"Read/hot/batch=1KiB", "p50-us", "bare-pread-p50-us", "x-bare-pread"}}},
	{1, "flushed write at half load, p50", []comparison{{flushed + "*/rate=half", "p50-us", "fdatasync-p50-us", "x-fdatasync-p50"}}},
}

var screenHeaders = [][]string{
	{"Flushed, in MB/s", "burst", "bare log", "ratio", "sustained", "log+files", "ratio"},
	{"Reads and latency", "engine", "bare", "ratio"},
}

const screenNote = "\"Bare\" programs do only the I/O, on the same disk. A burst ends when the log is flushed. A sustained " +
	"round also writes and syncs each partition's file, as does log+files. Figures are medians; ± reaches the farthest round."

// storageScreen renders the main results of the storage suite in a fixed order, and returns the other results.
func storageScreen(s set, width int) (screen string, rest set) {
	rest, tables := slices.Clone(s), make([]columns.Table, len(screenHeaders))
	for _, row := range screenRows {
		cells, found := []string{"  " + row.label}, false
		for _, c := range row.cells {
			r := s.lastMatch("Storage_"+c.name, c.ratio)
			found = found || r.name != ""
			rest = slices.DeleteFunc(rest, func(other result) bool { return other.name == r.name })
			cells = append(cells, r.figure(c.ours), r.figure(c.theirs), c.spread(r))
		}
		if found {
			tables[row.table].Add(cells...)
		}
	}

	for i, t := range tables {
		if len(t.Rows) > 0 {
			t.Header, t.Right = screenHeaders[i], []int{1, 2, 4, 5}[:len(screenHeaders[i])/3*2]
			screen += "\n" + t.Render(width)
		}
	}

	if r := s.lastMatch("Storage_Random/*/*/*/*", "x-bare-reads"); part(r.name, "io") == "sync" {
		screen += "  io_uring was not measured.\n"
	}
	if screen != "" {
		screen += "\n" + columns.Wrap("", screenNote, width)
	}

	gains := techniqueRows(s)
	if len(gains) > 0 {
		screen += tableOf(techniquesTitle, techniqueHeadings, gains).render(width) + "\n" + columns.Wrap("", techniquesNote, width)
	}
	for _, row := range gains {
		rest = slices.DeleteFunc(rest, func(r result) bool { return r.name == row.from.name })
	}
	return screen, rest
}

// spread formats the ratio with the distance of the farthest round.
func (c comparison) spread(r result) string {
	ratio := r.values[c.ratio]
	if ratio == 0 {
		return "-"
	}
	if lo, hi := r.span(c.ratio); lo != hi {
		return fmt.Sprintf("%.2f ±%.0f%%", ratio, 100*max(hi/ratio-1, 1-lo/ratio))
	}
	return fmt.Sprintf("%.2f", ratio)
}
