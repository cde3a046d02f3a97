package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// labelled is a part of a benchmark's name, and how the document shows it.
type labelled struct{ name, title string }

// The loads, measures and peers of BenchmarkSustained, in the order of the table.
var (
	sustainedLoads = []labelled{
		{"1MB", "1 MB batches"}, {"64KB", "64 KB batches"}, {"tail", "1 MB batches, two consumers at the tail"},
		{"mixed", "1 MB batches and a 1 KiB producer"}, {"rate-1KiB", "10,000 records/s of 1 KiB"}, {"rate-10KiB", "10,000 records/s of 10 KiB"},
	}
	sustainedMeasures = []labelled{
		{"produce-MB_s", "throughput, MB/s"}, {"synced-MB_s", "throughput with a final sync, MB/s"},
		{"disk-written-B_B", "disk bytes per byte produced"}, {"CPU-s_GB", "broker CPU, s/GB"}, {"ack-p99-us", "ack p99, µs"},
		{"retained-ratio", "throughput / throughput without consumers"}, {"disk-read-MB", "read from the disk, MB"},
		{"lag-MB", "consumer lag at the last ack, MB"},
		{"small-p50-us", "1 KiB producer's ack p50, µs"}, {"small-p99-us", "1 KiB producer's ack p99, µs"},
		{"cores-cores", "broker CPU, cores"},
		{"e2e-p50-us", "end-to-end p50, µs"}, {"e2e-p95-us", "end-to-end p95, µs"}, {"e2e-p99-us", "end-to-end p99, µs"},
	}
	sustainedPeers = []labelled{{"kafka", "Kafka"}, {"device", "bare device"}, {"baseline", "baseline"}, {"none", ""}}
)

// label finds a part of a result's name in a list. An unknown one comes last, under its own name.
func label(list []labelled, r result, key string) (place int, title string) {
	name := part(r.name, key)
	if i := slices.IndexFunc(list, func(l labelled) bool { return l.name == name }); i >= 0 {
		return i, list[i].title
	}
	return len(list), name
}

// sustainedTarget bounds StreamBus's ratio to a peer or, where peer is empty, its own figure. The result's name says in which direction.
type sustainedTarget struct {
	load, measure, peer string
	limit               float64
}

var sustainedTargets = []sustainedTarget{
	{"1MB", "synced-MB_s", "device", 0.8},
	{"1MB", "synced-MB_s", "kafka", 1},
	{"1MB", "disk-written-B_B", "", 1.1},
	{"1MB", "CPU-s_GB", "kafka", 0.7},
	{"64KB", "produce-MB_s", "kafka", 0.7},
	{"64KB", "ack-p99-us", "kafka", 1},
	{"tail", "retained-ratio", "", 0.9},
	{"tail", "disk-read-MB", "", 1}, // no records; the file system may read some metadata
	{"mixed", "small-p99-us", "baseline", 1},
	{"rate-1KiB", "cores-cores", "kafka", 0.5},
	{"rate-10KiB", "e2e-p95-us", "", 20_000},
	{"rate-10KiB", "e2e-p99-us", "", 50_000},
}

// judgeSustained gives the target of a result in words, and whether it is met. text is empty if the result has no target.
func judgeSustained(r result) (text string, met bool) {
	peer := part(r.name, "peer")
	for _, t := range sustainedTargets {
		if t.load != part(r.name, "load") || t.measure != part(r.name, "measure") {
			continue
		}
		v, ok := r.values["x-peer"]
		switch {
		case t.peer == "" && (peer == "kafka" || peer == "none"): // one row for each figure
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

// kafkaWins says whether Kafka is the peer and has the better figure.
func kafkaWins(r result) bool {
	ours, theirs := r.values["streambus"], r.values["peer"]
	if x, ok := r.values["x-peer"]; ok {
		ours, theirs = x, 1
	}
	return part(r.name, "peer") == "kafka" && ours != theirs && ours > theirs != (part(r.name, "better") == "more")
}

// sustainedRows gives the results of the sustained loads in the order of the table.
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

// sustainedVerdicts is the summary's line about the sustained loads.
func (d *doc) sustainedVerdicts(s set) {
	var missed, lost []string
	judged, compared := 0, 0
	for _, r := range sustainedRows(s) {
		_, load := label(sustainedLoads, r, "load")
		_, what := label(sustainedMeasures, r, "measure")
		if text, met := judgeSustained(r); text != "" {
			if judged++; !met {
				if _, peer := label(sustainedPeers, r, "peer"); strings.HasPrefix(text, "ratio") {
					missed = append(missed, fmt.Sprintf("%s: %s (%.3g times the %s figure, target %s)", load, what, r.values["x-peer"], peer, text))
				} else {
					missed = append(missed, fmt.Sprintf("%s: %s (%s, target %s)", load, what, number(r.values["streambus"]), text))
				}
			}
		}
		if part(r.name, "peer") == "kafka" {
			if compared++; kafkaWins(r) {
				lost = append(lost, load+": "+what)
			}
		}
	}
	if judged > 0 {
		d.line("* **Sustained load:** %d of %d targets are met.%s", judged-len(missed), judged, list(" Missed: ", missed))
	}
	if compared > 0 {
		d.line("* **Kafka with its defaults**, which does not flush, wins in %d of %d measures of sustained load.%s", len(lost), compared, list(" They are: ", lost))
	}
}

// sustained is the table of the sustained loads.
func (d *doc) sustained(s set) {
	rows := sustainedRows(s)
	if len(rows) == 0 {
		return
	}
	d.line("")
	d.line("## Sustained load")
	d.line("")
	d.line("`make benchmark-peers`: StreamBus flushes before it acknowledges; Apache Kafka has its default flush settings and acknowledges from the "+
		"page cache. A bulk load produces %s over 16 connections with 5 requests in flight each, to 16 partitions. The bare device takes 4 MiB "+
		"`O_DIRECT` writes to new blocks, each followed by `fdatasync`. Each ratio is taken within a round: the median, with its extremes. "+
		"**Bold: Kafka wins, or a target is missed.** [Benchmarking](../internals/benchmarking.md#sustained-load) describes the loads.", rows[0].config["sustained"])
	if v := rows[0].config["version-baseline"]; v != "" {
		d.line("")
		d.line("The baseline is another build of StreamBus: `%s`.", v)
	}
	d.line("")
	d.line("| load | measure | StreamBus | peer | the peer's | StreamBus / peer | better is | target |")
	d.line("|---|---|---|---|---|---|---|---|")
	for _, r := range rows {
		_, load := label(sustainedLoads, r, "load")
		_, what := label(sustainedMeasures, r, "measure")
		_, peer := label(sustainedPeers, r, "peer")
		var theirs, ratio string
		if v, ok := r.values["peer"]; ok {
			theirs = number(v)
		}
		if x, ok := r.values["x-peer"]; ok {
			ratio = fmt.Sprintf("%.3g (%.3g to %.3g)", x, r.values["x-peer:min"], r.values["x-peer:max"])
		}
		if kafkaWins(r) {
			peer, theirs = "**"+peer+"**", "**"+theirs+"**"
		}
		target, met := judgeSustained(r)
		if met {
			target += ", met"
		} else if target != "" {
			target = "**" + target + ", missed**"
		}
		d.line("| %s | %s | %s | %s | %s | %s | %s | %s |", load, what, number(r.values["streambus"]), peer, theirs, ratio, part(r.name, "better"), target)
	}
}
