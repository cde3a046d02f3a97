package main

import (
	"fmt"
	"slices"
	"strings"
)

// sizes are the record sizes that have targets.
var sizes = []labelled{{"100B", "100 B"}, {"1KiB", "1 KiB"}, {"10KiB", "10 KiB"}}

// target is a performance target. what has the form "load: metric". SIZE stands for each record size.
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

// specification has the targets that StreamBus must meet.
var specification = []target{
	{"10,000 records/s of SIZE: end-to-end p50", endToEnd, "p50-us", 5, false, 1e-3, "ms"},
	{"10,000 records/s of SIZE: end-to-end p95", endToEnd, "p95-us", 20, false, 1e-3, "ms"},
	{"10,000 records/s of SIZE: end-to-end p99", endToEnd, "p99-us", 50, false, 1e-3, "ms"},
	{"10,000 records/s of SIZE: end-to-end p99.9", endToEnd, "p99.9-us", 100, false, 1e-3, "ms"},
	{"10,000 records/s of SIZE: broker CPU", endToEnd, "cores", 1, false, 1, "cores"},
	{"10,000 records/s of SIZE: broker peak memory", endToEnd, "peak-RSS-MiB", 500, false, 1.048576, "MB"},
	{"SIZE records: one producer", producing, "records/s", 10_000, true, 1, "records/s"},
	{"SIZE records: one consumer", consuming, "records/s", 10_000, true, 1, "records/s"},
	{"Three replicas: throughput", clustered, "p50-records/s", 100_000, true, 1, "records/s"},
	{"SIZE records: produce network overhead", producing, "overhead-%", 10, false, 1, "%"},
	{"SIZE records: consume network overhead", consuming, "overhead-%", 10, false, 1, "%"},
}

// stretchGoals, like most of sustainedTargets, are what we aim for beyond that.
var stretchGoals = []target{
	{"200 queue workers: share of the ideal rate", "Share_Workers/broker=streambus", "%-of-ideal", 90, true, 1, "%"},
	{"Tiered reads: ratio to a bare S3 client", "Tier_Read/partitions=50/latency=30ms", "x-baseline", 0.7, true, 1, "ratio"},
	{"Random reads: ratio to bare reads", "Storage_Random/cold/batch=4KiB/readers=8/io=uring", "x-bare-reads", 0.6, true, 1, "ratio"},
	flushedAppends("64 KiB batches, 8 partitions", "batch=64KiB/writers=8x5/partitions=8"),
	flushedAppends("1 KiB unpipelined, 1 partition", "record=1KiB/writers=64x1/partitions=1"),
	flushedAppends("1 KiB unpipelined, 64 partitions", "record=1KiB/writers=64x1/partitions=64"),
	flushedAppends("1 KiB unpipelined, 1,000 partitions", "record=1KiB/writers=1000x1/partitions=1000"),
	flushedAppends("SIZE, 64 partitions", "record=SIZE/writers=64x5/partitions=64"),
}

// flushedAppends returns the target for a load of the storage suite.
func flushedAppends(what, load string) target {
	return target{"Flushed appends / bare group commit: " + what, "Storage_Write/durability=fsync/" + load, "x-bare-group", 0.7, true, 1, "ratio"}
}

// targetCheck is a result beside its target, both formatted.
type targetCheck struct {
	from                      result
	Load, What, Result, Limit string
	Met                       bool
	required                  bool // by the specification
}

// Verdict returns whether the target is met. Only a miss of the specification is in capitals.
func (c targetCheck) Verdict() string {
	switch {
	case c.Met:
		return "met"
	case c.required:
		return "MISSED"
	}
	return "not yet"
}

// check compares the result for a record size with the target. ok is false if there is none.
func (t *target) check(s set, size labelled) (c targetCheck, ok bool) {
	r, _ := s.find(strings.ReplaceAll(t.bench, "SIZE", size.name))
	v, ok := r.values[t.unit]
	v *= t.scale
	limit := withUnit(t.limit, t.limitUnit)
	c = targetCheck{from: r, Result: withUnit(v, t.limitUnit), Limit: "< " + limit, Met: v < t.limit}
	if t.atLeast {
		c.Limit, c.Met = "> "+limit, v > t.limit
	}
	c.Load, c.What, _ = strings.Cut(strings.ReplaceAll(t.what, "SIZE", size.title), ": ")
	return c, ok && (size == sizes[0] || strings.Contains(t.bench, "SIZE"))
}

// checkTargets returns the specification's targets and the stretch goals that the results measure, the missed ones first.
func checkTargets(s set) (required, stretch []targetCheck) {
	var all []targetCheck
	for _, size := range sizes {
		for i, t := range slices.Concat(specification, stretchGoals) {
			if c, ok := t.check(s, size); ok {
				c.required = i < len(specification)
				all = append(all, c)
			}
		}
	}
	for _, r := range sustainedOrder(s.under("Sustained")) {
		if c, ok := checkSustained(r); ok {
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b targetCheck) int { return btoi(a.Met) - btoi(b.Met) })
	for _, c := range all {
		if c.required {
			required = append(required, c)
		} else {
			stretch = append(stretch, c)
		}
	}
	return required, stretch
}

// byVerdict splits a result of checkTargets.
func byVerdict(all []targetCheck) (missed, met []targetCheck) {
	if i := slices.IndexFunc(all, func(c targetCheck) bool { return c.Met }); i >= 0 {
		return all[:i], all[i:]
	}
	return all, nil
}

// tally says how many targets and goals are met.
func tally(required, stretch []targetCheck) string {
	var parts []string
	add := func(checks []targetCheck, what string) {
		if _, met := byVerdict(checks); len(checks) > 0 {
			parts = append(parts, fmt.Sprintf("%d of %d %s", len(met), len(checks), what))
		}
	}
	add(required, "targets of its specification")
	add(stretch, "stretch goals")
	if len(parts) == 0 {
		return "These benchmarks have no targets."
	}
	return "StreamBus meets " + strings.Join(parts, ", and ") + "."
}

var targetHeadings = []string{"", "Load", "Metric", "Result", "Target"}

func targetRows(checks []targetCheck) (rows []tableRow) {
	for _, c := range checks {
		rows = append(rows, tableRow{c.from, []string{c.Verdict(), c.Load, c.What, c.Result, c.Limit}})
	}
	return rows
}

// specification writes the missed targets, and the met ones collapsed.
func (d *doc) specification(required []targetCheck) {
	if len(required) == 0 {
		return
	}
	d.section("Are the targets met?", tally(required, nil)+" They apply to the local disk.")
	missed, met := byVerdict(required)
	d.table(targetHeadings, targetRows(missed))
	if len(met) > 0 {
		d.collapsed("The targets that are met", func() { d.table(targetHeadings, targetRows(met)) })
	}
}

func (d *doc) stretchGoals(stretch []targetCheck) {
	if len(stretch) > 0 {
		d.section("Stretch goals", tally(nil, stretch)+" "+stretchNote)
		d.collapsed("All goals", func() { d.table(targetHeadings, targetRows(stretch)) })
	}
}

const stretchNote = "They go beyond the specification. Kafka has its defaults, and does not flush. " + ratioNote

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
