package main

import "fmt"

// headlines are the rows of the page's first table. Each names a load and a measure of BenchmarkSustained.
var headlines = []struct {
	title, load, measure string
	scale                float64 // converts the result's unit to the title's
}{
	{"Steady 100 MB/s with rolls and retention: end-to-end p50, ms", "steady", "e2e-p50-us", 1e-3},
	{"… end-to-end p99, ms", "steady", "e2e-p99-us", 1e-3},
	{"… end-to-end p99.9, ms", "steady", "e2e-p99.9-us", 1e-3},
	{"… broker CPU, cores", "steady", "cores-cores", 1},
	{"Steady 200 MB/s over 200 partitions: end-to-end p99, ms", "steady-wide", "e2e-p99-us", 1e-3},
	{"Bulk load, 1 MB batches: MB/s acknowledged", "1MB", "produce-MB_s", 1},
	{"… MB/s until the data is on disk", "1MB", "synced-MB_s", 1},
	{"… broker CPU, s/GB", "1MB", "CPU-s_GB", 1},
	{"64 producers with default batches, 200 partitions: MB/s acknowledged", "stock", "produce-MB_s", 1},
	{"… MB/s until the data is on disk", "stock", "synced-MB_s", 1},
	{"… ack p99, ms", "stock", "ack-p99-us", 1e-3},
	{"10,000 records/s of 1 KiB: end-to-end p50, ms", "rate-1KiB", "e2e-p50-us", 1e-3},
	{"… end-to-end p99, ms", "rate-1KiB", "e2e-p99-us", 1e-3},
	{"… broker CPU, cores", "rate-1KiB", "cores-cores", 1},
	{"Resident memory after a bulk load, MB", "memory", "RSS-loaded-MB", 1},
}

// overview writes the first table: the main comparisons with Kafka, whichever side wins them.
func (d *doc) overview(s set) {
	var rows []string
	var shown set
	add := func(title string, own, kafka, ratio float64, lost bool) {
		ownCell, kafkaCell := "**"+number(own)+"**", number(kafka)
		if lost {
			ownCell, kafkaCell = number(own), "**"+number(kafka)+"**"
		}
		rows = append(rows, fmt.Sprintf("| %s | %s | %s | %s |", title, ownCell, kafkaCell, number(ratio)))
	}
	for _, h := range headlines {
		for _, r := range s.under("Sustained") {
			if part(r.name, "load") == h.load && part(r.name, "measure") == h.measure && part(r.name, "peer") == "kafka" {
				add(h.title, r.values["streambus"]*h.scale, r.values["peer"]*h.scale, r.values["x-peer"], kafkaWins(r))
				shown = append(shown, r)
			}
		}
	}
	if r, ok := s.find("Failover/event=leader"); ok && r.values["kafka-p50-ms"] > 0 {
		own, kafka := r.values["p50-ms"], r.values["kafka-p50-ms"]
		add("Failover after `kill -9` of a leader, three replicas, ms", own, kafka, own/kafka, own > kafka)
	}
	if len(rows) == 0 {
		return
	}
	d.line("\nStreamBus flushes every record before it acknowledges it. Apache Kafka has its default settings, and does not. " +
		"Figures are medians, and the better one is bold. Ratios are computed within each round, so they can differ from " +
		"the quotient of the two columns.")
	d.line("\n| | StreamBus | Kafka | StreamBus / Kafka |\n|---|---|---|---|")
	for _, row := range rows {
		d.line("%s", row)
	}
	d.unfilledNote(shown)
}
