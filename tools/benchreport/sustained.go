package main

import (
	"cmp"
	"slices"
	"strings"
)

// labelled is a component of a benchmark name and its title in the page.
type labelled struct{ name, title string }

// The loads and metrics of BenchmarkSustained, in table order.
var (
	sustainedLoads = []labelled{
		{"1MB", "1 MB batches"}, {"stock", "64 producers with default batches"}, {"catch-up", "Catch-up reads from the disk"},
		{"steady-light", "20 MB/s over 16 partitions"}, {"rate-1KiB", "10,000 records/s of 1 KiB"},
		{"rate-10KiB", "10,000 records/s of 10 KiB"}, {"steady", "100 MB/s with rolls and retention"},
		{"steady-wide", "200 MB/s over 200 partitions"}, {"memory", "1 MB batches, then idle"},
		{"replicated-rate", "Three replicas at 500 records/s"}, {"replicated-bulk", "Three replicas at full speed"},
		{"replicated-sustained", "Three replicas without a pause"},
	}
	sustainedMeasures = []labelled{
		{"burst-MB_s", "throughput"}, {"sustained-MB_s", "throughput"},
		{"synced-MB_s", "throughput to disk"}, {"consume-MB_s", "read throughput"},
		{"disk-written-B_B", "disk writes per byte"},
		{"CPU-s_GB", "CPU time"}, {"ack-p99-us", "ack p99"},
		{"disk-read-MB", "read from disk"}, {"small-p50-us", "small producer p50"},
		{"small-p99-us", "small producer p99"}, {"delivered-MB_s", "delivered"}, {"cores-cores", "CPU"},
		{"e2e-p50-us", "p50"}, {"e2e-p95-us", "p95"}, {"e2e-p99-us", "p99"}, {"e2e-p99w-us", "median p99 of 4 s windows"},
		{"e2e-p99.9-us", "p99.9"}, {"over-floor-ratio", "median p99 of 4 s windows / p50 of a bare flush"},
		{"RSS-loaded-MB", "memory"}, {"RSS-idle-MB", "idle memory"},
	}
)

// label returns the sort position and title of a name component. Unknown ones sort last and keep their name.
func label(list []labelled, r result, key string) (place int, title string) {
	name := part(r.name, key)
	if i := slices.IndexFunc(list, func(l labelled) bool { return l.name == name }); i >= 0 {
		return i, list[i].title
	}
	if plain, ok := strings.CutSuffix(name, "-tls"); ok {
		place, title = label(list, result{name: key + "=" + plain}, key)
		return place, title + ", TLS"
	}
	if burst, ok := strings.CutPrefix(name, "sustained-"); ok { // the same load, whose measure says that it is sustained
		place, title = label(list, result{name: key + "=" + burst}, key)
		return place, title + ", without a pause"
	}
	return len(list), name
}

// measureTitle names the metric of a comparison. One without a title has its name, without the unit.
func measureTitle(r result) string {
	place, title := label(sustainedMeasures, r, "measure")
	if i := strings.LastIndex(title, "-"); place == len(sustainedMeasures) && i > 0 {
		title = strings.ReplaceAll(title[:i], "-", " ")
	}
	return title + r.extent() + r.setupNote()
}

// extent says whether the throughput of a bulk load is that of a burst or is sustained. It is "" for other results.
func (r *result) extent() string {
	switch part(r.name, "measure") {
	case "sustained-MB_s":
		return " (sustained)"
	case "burst-MB_s", "synced-MB_s":
		return " (burst)"
	}
	return ""
}

// sustainedOrder sorts the results of bench/peers into table order, and returns them.
func sustainedOrder(rows set) set {
	by := func(list []labelled, key string, a, b result) int {
		i, _ := label(list, a, key)
		j, _ := label(list, b, key)
		return cmp.Compare(i, j)
	}
	slices.SortStableFunc(rows, func(a, b result) int {
		return cmp.Or(by(sustainedLoads, "load", a, b), by(sustainedMeasures, "measure", a, b), by(peerTitles, "peer", a, b))
	})
	return rows
}
