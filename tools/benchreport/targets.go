package main

import (
	"fmt"
	"slices"
	"strings"
)

// size is a record size: one column of the targets table.
type size struct{ Title, name, record string }

var sizes = []size{{"small, 100 B", "100 B", "100B"}, {"medium, 1 KiB", "1 KiB", "1KiB"}, {"large, 10 KiB", "10 KiB", "10KiB"}}

// target is a performance target. SIZE in the benchmark name stands for the record size. A benchmark without it has
// small records only.
type target struct {
	what, bench, unit string
	limit             float64
	atLeast           bool    // whether the limit is a lower bound
	scale             float64 // converts the benchmark's unit to the limit's
	limitUnit         string  // unit of the limit
}

const (
	endToEnd  = "E2E_Latency/durability=fsync/record=SIZE/rate=10000/partitions=4"
	producing = "Producer_Throughput/client=franz-go/durability=fsync/record=SIZE/codec=none/partitions=10"
	consuming = "Consumer_Throughput/client=franz-go/durability=fsync/record=SIZE/codec=none/partitions=10"
	clustered = "Failover/event=throughput"
)

var targets = []target{
	{"end-to-end p50", endToEnd, "p50-us", 5, false, 1e-3, "ms"},
	{"end-to-end p95", endToEnd, "p95-us", 20, false, 1e-3, "ms"},
	{"end-to-end p99", endToEnd, "p99-us", 50, false, 1e-3, "ms"},
	{"end-to-end p99.9", endToEnd, "p99.9-us", 100, false, 1e-3, "ms"},
	{"one producer", producing, "records/s", 10_000, true, 1, "records/s"},
	{"one consumer", consuming, "records/s", 10_000, true, 1, "records/s"},
	{"three brokers, three replicas", clustered, "p50-records/s", 100_000, true, 1, "records/s"},
	{"broker CPU at 10,000 records/s", endToEnd, "cores", 1, false, 1, "cores"},
	{"broker peak memory at 10,000 records/s", endToEnd, "peak-RSS-MiB", 500, false, 1.048576, "MB"},
	{"produce network overhead", producing, "overhead-%", 10, false, 1, "%"},
	{"consume network overhead", consuming, "overhead-%", 10, false, 1, "%"},
}

// result returns the target's benchmark for a record size.
func (t *target) result(s set, z size) (result, bool) {
	return s.find(strings.ReplaceAll(t.bench, "SIZE", z.record))
}

// measured returns the measured value for a record size, in the unit of the limit.
func (t *target) measured(s set, z size) (float64, bool) {
	r, ok := t.result(s, z)
	v, has := r.values[t.unit]
	return v * t.scale, ok && has && (z == sizes[0] || strings.Contains(t.bench, "SIZE"))
}

// bound formats the limit, such as " < 5 ms".
func (t *target) bound() string {
	sign := "<"
	if t.atLeast {
		sign = ">"
	}
	return " " + sign + " " + t.format(t.limit)
}

// format formats a value in the unit of the limit.
func (t *target) format(v float64) string { return withUnit(v, t.limitUnit) }

func (t *target) met(v float64) bool {
	if t.atLeast {
		return v > t.limit
	}
	return v < t.limit
}

// missedTargets writes how many targets are met, and the others by load.
func (d *doc) missedTargets() {
	var rows []tableRow
	checked, missed := 0, 0
	check := func(met bool, r result, load, text string) {
		if checked++; met {
			return
		}
		missed++
		if i := slices.IndexFunc(rows, func(w tableRow) bool { return w.cells[0] == load && w.from.file == r.file }); i >= 0 {
			rows[i].cells[1] += "; " + text
		} else {
			rows = append(rows, tableRow{r, []string{load, text}})
		}
	}
	for _, z := range sizes {
		for _, t := range targets {
			if v, ok := t.measured(d.results, z); ok {
				r, _ := t.result(d.results, z)
				load := z.name + " records"
				if t.bench == endToEnd {
					load = "10,000 records/s of " + z.name + ", in the client suite's short rounds"
				}
				check(t.met(v), r, load, fmt.Sprintf("%s is %s (%s)", t.what, t.format(v), t.format(t.limit)))
			}
		}
	}
	for _, r := range sustainedRows(d.results) {
		if c, ok := checkSustained(r); ok {
			if d.shown[r.name] && c.absolute {
				c.result = "as above"
			}
			_, load := label(sustainedLoads, r, "load")
			_, what := label(sustainedMeasures, r, "measure")
			check(c.met, r, load, fmt.Sprintf("%s is %s (%s)", what, c.result, c.limit))
		}
	}
	if checked > 0 {
		d.section("Targets", fmt.Sprintf("StreamBus meets %d of its %d performance targets.", checked-missed, checked))
		d.table([]string{"Load", "Missed: result (target)"}, rows)
	}
}
