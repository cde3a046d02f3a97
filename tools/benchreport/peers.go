package main

import (
	"fmt"
	"slices"
	"strings"
)

// headline is a row of the comparison with Kafka. It names a load and a measure of BenchmarkSustained. SIZE in the title
// stands for the size of a bulk load.
type headline struct{ title, load, measure string }

var oneReplica = []headline{
	{"100 MB/s with rolls and retention: p50", "steady", "e2e-p50-us"},
	{"… p99", "steady", "e2e-p99-us"},
	{"10,000 records/s of 1 KiB: p50", "rate-1KiB", "e2e-p50-us"},
	{"… p99", "rate-1KiB", "e2e-p99-us"},
	{"… broker CPU", "rate-1KiB", "cores-cores"},
	{"10,000 records/s of 10 KiB: p99", "rate-10KiB", "e2e-p99-us"},
	{"SIZE in 1 MB batches: acknowledged", "1MB", "produce-MB_s"},
	{"… on disk", "1MB", "synced-MB_s"},
	{"64 producers with default batches: acknowledged", "stock", "produce-MB_s"},
	{"… on disk", "stock", "synced-MB_s"},
	{"Resident memory after a bulk load", "memory", "RSS-loaded-MB"},
}

var threeReplicas = []headline{
	{"500 records/s of 1 KiB: p50", "replicated-rate", "e2e-p50-us"},
	{"… p99", "replicated-rate", "e2e-p99-us"},
	{"… CPU of all brokers", "replicated-rate", "cores-cores"},
	{"SIZE at full speed: acknowledged", "replicated-bulk", "produce-MB_s"},
	{"… on disk", "replicated-bulk", "synced-MB_s"},
}

// kafka writes the main comparisons with Kafka, whichever side wins them.
func (d *doc) kafka() {
	one, three := d.headlines(oneReplica), d.headlines(threeReplicas)
	if len(one)+len(three) == 0 {
		return
	}
	first := slices.Concat(one, three)[0].from
	_, version, _ := strings.Cut(first.config["version-kafka"], "-")
	d.section("Comparison with Kafka", "StreamBus flushes each record before it acknowledges it. Apache Kafka "+version+
		" is warm, has its default settings, and does not flush. Latencies are end-to-end. Figures are medians of "+
		"interleaved rounds, and bold marks a side that won every round. The range is that of StreamBus / Kafka over the rounds.")
	headings := []string{"", "StreamBus", "Kafka", "Range"}
	if len(one) > 0 {
		d.paragraph("### One replica")
		d.table(headings, one)
		d.unfilledNote(one)
		d.otherMetrics()
	}
	if len(three) > 0 {
		d.paragraph("### Three replicas")
		d.paragraph("Three brokers share the cores and the disk, with `min.insync.replicas=2` and `acks=all` %s.", method("three-replicas"))
		d.table(headings, three)
		d.unfilledNote(three)
		d.shrunkenISRs()
	}
}

func (d *doc) headlines(list []headline) (rows []tableRow) {
	for _, h := range list {
		for _, r := range d.results.under("Sustained/load=" + h.load + "/measure=" + h.measure) {
			if part(r.name, "peer") != "kafka" {
				continue
			}
			d.shown[r.name] = true
			own, kafka, lo, hi := r.format("streambus"), r.format("peer"), r.values["x-peer:min"], r.values["x-peer:max"]
			switch unanimous := lo > 1 || hi < 1; {
			case unanimous && peerWins(r):
				kafka = "**" + kafka + "**"
			case unanimous:
				own = "**" + own + "**"
			}
			title := strings.Replace(h.title, "SIZE", r.config["sustained"], 1)
			rows = append(rows, tableRow{r, []string{title, own, kafka, number(lo) + "–" + number(hi)}})
		}
	}
	return rows
}

// unfilledNote names a run on memory that the host may not have backed.
func (d *doc) unfilledNote(rows []tableRow) {
	if i := slices.IndexFunc(rows, func(w tableRow) bool { return w.from.config["memory-before"] == "" }); i >= 0 {
		d.paragraph("Run %s did not touch the memory for the page cache first, which slows Kafka.", source(rows[i].from))
	}
}

// shrunkenISRs warns if a cluster dropped a follower under a replicated load.
func (d *doc) shrunkenISRs() {
	for _, r := range d.results.under("Sustained") {
		if own, kafka := r.values["streambus"], r.values["peer"]; part(r.name, "measure") == "ISR-replicas" &&
			part(r.name, "peer") == "kafka" && own != kafka {
			d.paragraph("The load `%s` is not comparable: its smallest ISR had %s replicas in StreamBus and %s in Kafka.",
				part(r.name, "load"), number(own), number(kafka))
		}
	}
}

// otherMetrics counts the comparisons of single brokers that a peer wins, including those that the page does not show.
func (d *doc) otherMetrics() {
	count := func(family string, match func(result) bool) (text string, from result) {
		all := slices.DeleteFunc(d.results.under(family), func(r result) bool { return !match(r) })
		if len(all) == 0 {
			return "", result{}
		}
		from, n := all[0], len(all)
		return fmt.Sprintf("%d of %d", len(slices.DeleteFunc(all, func(r result) bool { return !peerWins(r) })), n), from
	}
	sustained, _ := count("Sustained", func(r result) bool {
		return part(r.name, "peer") == "kafka" && !strings.HasPrefix(part(r.name, "load"), "replicated")
	})
	text := fmt.Sprintf("Over all sustained loads, Kafka is better in %s metrics %s.", sustained, method("sustained-load"))
	lead := "In short loads at equal durability,"
	for _, peer := range []labelled{{"kafka", "Kafka"}, {"nats", "NATS JetStream"}} {
		if lost, from := count("Peer", func(r result) bool {
			return strings.HasPrefix(part(r.name, "peer"), peer.name) && sameDurability(r)
		}); lost != "" {
			text += fmt.Sprintf(" %s %s is better in %s (%s).", lead, peer.title, lost, source(from))
			lead = "In the same loads,"
		}
	}
	d.paragraph("%s", text)
}

// peerWins reports whether the peer is better.
func peerWins(r result) bool {
	own, peer := r.values["streambus"], r.values["peer"]
	if x, ok := r.values["x-peer"]; ok {
		own, peer = x, 1
	}
	return own != peer && own > peer != (part(r.name, "better") == "more")
}

// sameDurability reports whether both brokers of a short load flush before they acknowledge, or neither does.
func sameDurability(r result) bool {
	peer := part(r.name, "peer")
	flushes := strings.HasSuffix(peer, "-flush") || strings.HasSuffix(peer, "-sync")
	return flushes == (part(r.name, "streambus") == "fsync")
}
