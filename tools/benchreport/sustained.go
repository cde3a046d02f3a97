package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// labelled is a component of a benchmark name and its title in the page.
type labelled struct{ name, title string }

// The loads, metrics and peers of BenchmarkSustained, in table order.
var (
	sustainedLoads = []labelled{
		{"1MB", "1 MB batches"}, {"64KB", "64 KB batches"}, {"tail", "1 MB batches with two consumers"},
		{"mixed", "1 MB batches with a small producer"}, {"stock", "64 producers with default batches"},
		{"catch-up", "Catch-up reads from the disk"},
		{"stock-java", "One Java producer with default settings"}, {"steady-light", "20 MB/s over 16 partitions"},
		{"rate-1KiB", "10,000 records/s of 1 KiB"},
		{"rate-10KiB", "10,000 records/s of 10 KiB"}, {"steady", "100 MB/s with rolls and retention"},
		{"steady-wide", "200 MB/s over 200 partitions"}, {"memory", "1 MB batches, then idle"},
		{"history-1MB", "1 MB batches after other loads"}, {"history-64KB", "64 KB batches after other loads"},
		{"history-stock", "Default batches after other loads"}, {"history-1KB", "1 KB batches after other loads"},
		{"replicated-rate", "Three replicas at 500 records/s"}, {"replicated-bulk", "Three replicas at full speed"},
	}
	sustainedMeasures = []labelled{
		{"produce-MB_s", "throughput"}, {"synced-MB_s", "throughput to disk"}, {"consume-MB_s", "read throughput"},
		{"disk-written-B_B", "disk writes per byte"},
		{"CPU-s_GB", "CPU time"}, {"ack-p99-us", "ack p99"}, {"retained-ratio", "throughput relative to no consumers"},
		{"disk-read-MB", "read from disk"}, {"small-p50-us", "small producer p50"},
		{"small-p99-us", "small producer p99"}, {"delivered-MB_s", "delivered"}, {"cores-cores", "CPU"},
		{"e2e-p50-us", "p50"}, {"e2e-p95-us", "p95"}, {"e2e-p99-us", "p99"}, {"e2e-p99w-us", "median p99 of 4 s windows"},
		{"e2e-p99.9-us", "p99.9"}, {"over-floor-ratio", "median p99 of 4 s windows / p50 of a bare flush"},
		{"RSS-loaded-MB", "memory"}, {"RSS-idle-MB", "idle memory"},
	}
	sustainedPeers = []labelled{{"kafka", "Kafka's"}, {"kafka-flush", "flushing Kafka's"},
		{"device", "the device's"}, {"baseline", "the baseline's"}, {"new", "a new broker's"}}
)

// label returns the sort position and title of a name component. Unknown ones sort last and keep their name.
func label(list []labelled, r result, key string) (place int, title string) {
	name := part(r.name, key)
	if i := slices.IndexFunc(list, func(l labelled) bool { return l.name == name }); i >= 0 {
		return i, list[i].title
	}
	return len(list), name
}

// measureTitle names the metric of a comparison. One without a title has its name, without the unit.
func measureTitle(r result) string {
	place, title := label(sustainedMeasures, r, "measure")
	if i := strings.LastIndex(title, "-"); place == len(sustainedMeasures) && i > 0 {
		return strings.ReplaceAll(title[:i], "-", " ")
	}
	return title
}

// sustainedTarget bounds StreamBus's ratio to a peer or, if peer is empty, its absolute value. The result's name gives
// the direction.
type sustainedTarget struct {
	load, measure, peer string
	limit               float64
}

var sustainedTargets = []sustainedTarget{
	{"1MB", "synced-MB_s", "device", 0.85},
	{"1MB", "synced-MB_s", "kafka", 1.2},
	{"1MB", "disk-written-B_B", "", 1.1},
	{"1MB", "CPU-s_GB", "kafka", 0.45},
	{"64KB", "produce-MB_s", "kafka", 0.7},
	{"64KB", "synced-MB_s", "device", 0.65},
	{"64KB", "ack-p99-us", "kafka", 1},
	{"tail", "retained-ratio", "", 0.9},
	{"tail", "disk-read-MB", "", 1}, // no record reads; the file system may read some metadata
	{"mixed", "small-p99-us", "baseline", 1},
	{"stock", "produce-MB_s", "kafka", 0.85},
	{"stock", "disk-written-B_B", "", 1.15},
	{"stock", "ack-p99-us", "kafka", 1.5},
	{"stock", "small-p50-us", "kafka", 1.7},
	{"rate-1KiB", "cores-cores", "kafka", 0.48},
	{"rate-1KiB", "e2e-p99-us", "kafka", 1.2},
	{"rate-10KiB", "e2e-p50-us", "kafka", 1.3},
	{"rate-10KiB", "e2e-p99w-us", "kafka", 1.5},
	{"rate-10KiB", "e2e-p95-us", "", 20_000},
	{"rate-10KiB", "e2e-p99-us", "", 50_000},
	{"steady", "e2e-p99-us", "kafka", 0.25},
	{"steady", "e2e-p99.9-us", "kafka", 0.5},
	{"steady", "over-floor-ratio", "", 9},
	{"steady-wide", "e2e-p99-us", "kafka", 1.5},
	{"memory", "RSS-loaded-MB", "", 350},
	{"memory", "RSS-idle-MB", "", 150},
}

// historyMargin is how far throughput after other loads may be from a new broker's. It applies in both directions,
// because a new broker must not be slow either.
const historyMargin = 0.15

// checkSustained compares a result with its target. ok is false if it has none.
func checkSustained(r result) (c targetCheck, ok bool) {
	peer := part(r.name, "peer")
	x, hasRatio := r.values["x-peer"]
	_, whose := label(sustainedPeers, r, "peer")
	c = targetCheck{from: r, What: measureTitle(r)}
	_, c.Load = label(sustainedLoads, r, "load")
	c.Result = number(x) + "× " + whose
	if hasRatio && peer == "new" && part(r.name, "measure") == "produce-MB_s" {
		c.Limit, c.Met = fmt.Sprintf("%s–%s×", number(1-historyMargin), number(1+historyMargin)), math.Abs(x-1) <= historyMargin
		return c, true
	}
	for _, t := range sustainedTargets {
		if t.load != part(r.name, "load") || t.measure != part(r.name, "measure") {
			continue
		}
		switch {
		case t.peer == "" && (peer == "kafka" || peer == "none"): // check each absolute value in one row only
			x = r.values["streambus"]
			if c.required = t.load == "rate-10KiB"; c.required { // the specification's latencies, over a longer run
				c.What += ", sustained after a bulk load"
			}
			c.Result, c.Limit = r.format("streambus"), withUnit(t.limit, r.unitOf("streambus"))
		case t.peer == peer && hasRatio:
			c.Limit = number(t.limit) + "×"
			if math.IsInf(r.values["peer"], 1) {
				c.Result = r.format("streambus") + "; the peer is overloaded"
			}
		default:
			continue
		}
		if part(r.name, "better") == "more" {
			c.Met, c.Limit = x >= t.limit, "≥ "+c.Limit
		} else {
			c.Met, c.Limit = x <= t.limit, "≤ "+c.Limit
		}
		if math.IsInf(r.values["streambus"], 1) { // even if the peer is overloaded too
			c.Met, c.Result = false, "overloaded"
		}
		return c, true
	}
	return targetCheck{}, false
}

// sustainedOrder sorts the results of bench/peers into table order, and returns them.
func sustainedOrder(rows set) set {
	by := func(list []labelled, key string, a, b result) int {
		i, _ := label(list, a, key)
		j, _ := label(list, b, key)
		return cmp.Compare(i, j)
	}
	slices.SortStableFunc(rows, func(a, b result) int {
		return cmp.Or(by(sustainedLoads, "load", a, b), by(sustainedMeasures, "measure", a, b), by(sustainedPeers, "peer", a, b))
	})
	return rows
}
