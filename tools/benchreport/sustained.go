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
		{"1MB", "1 MB batches"}, {"64KB", "64 KB batches"}, {"tail", "1 MB batches, two consumers at the tail"},
		{"mixed", "1 MB batches and a 1 KiB producer"}, {"stock", "stock load and a 1 KiB producer"},
		{"stock-java", "Kafka's Java producer"}, {"rate-1KiB", "10,000 records/s of 1 KiB"},
		{"rate-10KiB", "10,000 records/s of 10 KiB"}, {"steady", "100 MB/s with rolls and retention"},
		{"steady-wide", "200 MB/s over 200 partitions"}, {"memory", "1 MB batches, then idle"},
		{"history-1MB", "1 MB batches after other loads"}, {"history-64KB", "64 KB batches after other loads"},
		{"history-stock", "stock load after other loads"}, {"history-1KB", "1 KB batches after other loads"},
	}
	sustainedMeasures = []labelled{
		{"produce-MB_s", "throughput, MB/s"}, {"synced-MB_s", "throughput with a final sync, MB/s"},
		{"disk-written-B_B", "disk bytes per byte produced"}, {"CPU-s_GB", "broker CPU, s/GB"}, {"ack-p99-us", "ack p99, µs"},
		{"retained-ratio", "throughput / throughput without consumers"}, {"disk-read-MB", "disk reads, MB"},
		{"lag-MB", "consumer lag at the last ack, MB"},
		{"small-p50-us", "1 KiB producer's ack p50, µs"}, {"small-p99-us", "1 KiB producer's ack p99, µs"},
		{"cores-cores", "broker CPU, cores"},
		{"e2e-p50-us", "end-to-end p50, µs"}, {"e2e-p95-us", "end-to-end p95, µs"}, {"e2e-p99-us", "end-to-end p99, µs"},
		{"e2e-p99w-us", "end-to-end p99w, µs"}, {"e2e-p99.9-us", "end-to-end p99.9, µs"},
		{"over-floor-ratio", "end-to-end p99w / the raw device's p50"},
		{"RSS-loaded-MB", "resident memory after the load, MB"}, {"RSS-idle-MB", "resident memory when idle, MB"},
	}
	sustainedPeers = []labelled{{"kafka", "Kafka"}, {"device", "raw device"}, {"bare-server", "bare server"},
		{"baseline", "baseline"}, {"new", "new broker"}, {"none", ""}}
)

// label returns the sort position and title of a name component. Unknown ones sort last and keep their name.
func label(list []labelled, r result, key string) (place int, title string) {
	name := part(r.name, key)
	if i := slices.IndexFunc(list, func(l labelled) bool { return l.name == name }); i >= 0 {
		return i, list[i].title
	}
	return len(list), name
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

// checkSustained formats a result's target and reports whether it is met. text is empty if there is no target.
func checkSustained(r result) (text string, met bool) {
	peer := part(r.name, "peer")
	if x, ok := r.values["x-peer"]; ok && peer == "new" && part(r.name, "measure") == "produce-MB_s" {
		return fmt.Sprintf("ratio 1 ± %g", historyMargin), math.Abs(x-1) <= historyMargin
	}
	for _, t := range sustainedTargets {
		if t.load != part(r.name, "load") || t.measure != part(r.name, "measure") {
			continue
		}
		v, ok := r.values["x-peer"]
		switch {
		case t.peer == "" && (peer == "kafka" || peer == "none"): // check each absolute value in one row only
			v = r.values["streambus"]
		case t.peer == peer && ok:
			text = "ratio "
		default:
			continue
		}
		if part(r.name, "better") == "more" {
			return fmt.Sprintf("%s≥ %g", text, t.limit), v >= t.limit
		}
		return fmt.Sprintf("%s≤ %g", text, t.limit), v <= t.limit
	}
	return "", false
}

// kafkaWins reports whether the peer is Kafka and is better.
func kafkaWins(r result) bool {
	ownValue, peerValue := r.values["streambus"], r.values["peer"]
	if x, ok := r.values["x-peer"]; ok {
		ownValue, peerValue = x, 1
	}
	return part(r.name, "peer") == "kafka" && ownValue != peerValue && ownValue > peerValue != (part(r.name, "better") == "more")
}

// sustainedRows returns the sustained-load results in table order.
func sustainedRows(s set) set {
	rows := s.under("Sustained")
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

// sustainedSummary writes the summary lines for the sustained loads.
func (d *doc) sustainedSummary(s set) {
	var missed, lost []string
	checked, compared := 0, 0
	for _, r := range sustainedRows(s) {
		_, load := label(sustainedLoads, r, "load")
		_, what := label(sustainedMeasures, r, "measure")
		if text, met := checkSustained(r); text != "" {
			if checked++; !met {
				if _, peer := label(sustainedPeers, r, "peer"); strings.HasPrefix(text, "ratio") {
					missed = append(missed, fmt.Sprintf("%s | %s: %.3g× %s, target %s", load, what, r.values["x-peer"], peer, text))
				} else {
					missed = append(missed, fmt.Sprintf("%s | %s: %s, target %s", load, what, number(r.values["streambus"]), text))
				}
			}
		}
		if part(r.name, "peer") == "kafka" {
			if compared++; kafkaWins(r) {
				lost = append(lost, load+" | "+what)
			}
		}
	}
	if checked > 0 {
		d.shortfalls(fmt.Sprintf("**Sustained load:** %d of %d targets are met.", checked-len(missed), checked), "load | missed target", missed)
	}
	if compared > 0 {
		d.shortfalls(fmt.Sprintf("**Kafka with default settings**, which does not flush, wins in %d of %d sustained-load metrics.",
			len(lost), compared), "load | Kafka wins in", lost)
	}
}

// unfilledNote names the loads that ran on memory that the host may not have backed.
func (d *doc) unfilledNote(rows set) {
	var all, unfilled []string
	for _, r := range rows {
		if load := "`" + part(r.name, "load") + "`"; !slices.Contains(all, load) {
			if all = append(all, load); r.config["memory-before"] == "" {
				unfilled = append(unfilled, load)
			}
		}
	}
	if len(unfilled) == 0 {
		return
	}
	which := "the loads"
	if len(unfilled) < len(all) {
		which = strings.Join(unfilled, ", ")
	}
	d.line("\nMemory for the page cache was not touched before %s. On a virtual machine that favors StreamBus under bulk load, above all "+
		"in CPU time: Kafka's writes then go to memory that the host must first map.", which)
}

// sustainedRuns says which run each load comes from, and by which method, if there are several runs.
func (d *doc) sustainedRuns(rows set) {
	var runs set
	loads := map[string][]string{}
	for _, r := range rows {
		if loads[r.file] == nil {
			runs = append(runs, r)
		}
		if load := "`" + part(r.name, "load") + "`"; !slices.Contains(loads[r.file], load) {
			loads[r.file] = append(loads[r.file], load)
		}
	}
	if len(runs) < 2 {
		return
	}
	d.line("\nThe results come from several runs:\n\n| loads | commit | size of a bulk load | memory |\n|---|---|---|---|")
	for _, r := range runs {
		d.line("| %s | %s | %s | %s |", strings.Join(loads[r.file], ", "), r.config["commit"], r.config["sustained"],
			cmp.Or(r.config["memory-before"], "not prepared, which slows Kafka's bulk writes"))
	}
}

// sustainedNotes describes the measured loads that differ from a plain bulk load.
func (d *doc) sustainedNotes(rows set) {
	for i, r := range rows {
		load := part(r.name, "load")
		if i > 0 && load == part(rows[i-1].name, "load") {
			continue
		}
		switch load {
		case "stock":
			d.line("\nThe stock load is what Java producers send with their default settings: 64 idempotent producers "+
				"write %s to 200 partitions, in batches of 16 KB, 8 per request.", r.config["sustained"])
		case "steady":
			d.line("\nAt 100 and 200 MB/s, 12 idempotent producers send batches of 16 KB on a fixed schedule, and latency runs " +
				"from the time that a request was due until a consumer has it. There, the raw device writes and flushes the " +
				"same bytes on the same schedule. p99w is the median of the p99s of four-second windows.")
		case "memory":
			d.line("\nResident memory is read at the end of a bulk load and after %s without clients. It excludes the "+
				"page cache.", r.config["idle"])
		case "history-1MB":
			d.line("\nThe loads \"after other loads\" run in changing order on one broker, and each is compared with a new broker.")
		}
	}
}

// sustained writes the table of sustained loads.
func (d *doc) sustained(s set) {
	rows := sustainedRows(s)
	if len(rows) == 0 {
		return
	}
	d.line("")
	d.line("## Sustained load")
	d.line("")
	d.line("`make benchmark-peers`: StreamBus flushes before it acknowledges; Apache Kafka uses its default flush settings and "+
		"acknowledges from the page cache. A bulk load produces %s to 16 partitions over 16 connections with 5 requests in "+
		"flight each. The raw device baseline is 4 MiB `O_DIRECT` writes to new blocks, each followed by `fdatasync`. The bare "+
		"server gets requests of the same size and number, and only computes their CRCs and group-commits them to one file. "+
		"Ratios are computed within each round: the median, with minimum and maximum. **Bold: Kafka wins, or a target is "+
		"missed.** [Benchmarking](../internals/benchmarking.md#sustained-load) describes the loads.", rows[0].config["sustained"])
	d.sustainedNotes(rows)
	if i := slices.IndexFunc(rows, func(r result) bool { return part(r.name, "peer") == "baseline" }); i >= 0 {
		d.line("\nThe baseline is another build of StreamBus: `%s`.", rows[i].config["version-baseline"])
	}
	d.sustainedRuns(rows)
	d.line("")
	d.line("| load | metric | StreamBus | peer | peer result | StreamBus / peer | better is | target |")
	d.line("|---|---|---|---|---|---|---|---|")
	for _, r := range rows {
		_, load := label(sustainedLoads, r, "load")
		_, what := label(sustainedMeasures, r, "measure")
		_, peer := label(sustainedPeers, r, "peer")
		var peerValue, ratio string
		if v, ok := r.values["peer"]; ok {
			peerValue = number(v)
		}
		if x, ok := r.values["x-peer"]; ok {
			ratio = fmt.Sprintf("%.3g (%.3g to %.3g)", x, r.values["x-peer:min"], r.values["x-peer:max"])
		}
		if kafkaWins(r) {
			peer, peerValue = "**"+peer+"**", "**"+peerValue+"**"
		}
		target, met := checkSustained(r)
		if met {
			target += ", met"
		} else if target != "" {
			target = "**" + target + ", missed**"
		}
		d.line("| %s | %s | %s | %s | %s | %s | %s | %s |", load, what, number(r.values["streambus"]), peer, peerValue,
			ratio, part(r.name, "better"), target)
	}
}
