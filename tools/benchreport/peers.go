package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// headline is a row of the comparison with Kafka. It names a load and a measure of BenchmarkSustained. SIZE in the title
// stands for the size of a bulk load.
type headline struct{ title, load, measure string }

var oneReplica = []headline{
	{"20 MB/s over 16 partitions: p50", "steady-light", "e2e-p50-us"},
	{"… p99", "steady-light", "e2e-p99-us"},
	{"100 MB/s with rolls and retention: p50", "steady", "e2e-p50-us"},
	{"… p99", "steady", "e2e-p99-us"},
	{"… delivered", "steady", "delivered-MB_s"},
	{"200 MB/s over 200 partitions: p50", "steady-wide", "e2e-p50-us"},
	{"… p99", "steady-wide", "e2e-p99-us"},
	{"… delivered", "steady-wide", "delivered-MB_s"},
	{"10,000 records/s of 1 KiB: p50", "rate-1KiB", "e2e-p50-us"},
	{"… p99", "rate-1KiB", "e2e-p99-us"},
	{"… broker CPU", "rate-1KiB", "cores-cores"},
	{"10,000 records/s of 10 KiB: p50", "rate-10KiB", "e2e-p50-us"},
	{"… p99", "rate-10KiB", "e2e-p99-us"},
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
	one, three := headlines(d.results, oneReplica), headlines(d.results, threeReplicas)
	remote, remoteThree := headlines(d.volume, oneReplica), headlines(d.volume, threeReplicas)
	all := slices.Concat(one, remote, three, remoteThree)
	if len(all) == 0 {
		return
	}
	_, version, _ := strings.Cut(all[0].from.config["version-kafka"], "-")
	d.section("Comparison with Kafka", "StreamBus flushes each record before it acknowledges it. Apache Kafka "+version+
		" does not as it ships, and does with `flush.messages=1`. All sides are warm, and latencies are end-to-end. Figures are "+
		"medians of interleaved rounds. Bold marks StreamBus if it beat both other sides in every round, and a Kafka side if it "+
		"beat StreamBus in every round. The parentheses hold the range of StreamBus / that side over the rounds. "+
		"An overloaded side fell seconds behind the offered rate "+method("sustained-load")+".")
	cluster := "Three brokers share the cores and the disk, with `acks=all` " + method("three-replicas") + "."
	if len(one) > 0 {
		d.comparison("One replica", "The brokers use the machine's own disk.", one)
		d.otherMetrics()
	}
	if len(remote) > 0 {
		d.comparison("One replica on a network volume", volumeNote(remote), remote)
	}
	if len(three) > 0 {
		d.comparison("Three replicas", cluster, three)
		d.shrunkenISRs(d.results)
	}
	if len(remoteThree) > 0 {
		d.comparison("Three replicas on a network volume", cluster+" "+volumeNote(remoteThree), remoteThree)
		d.shrunkenISRs(d.volume)
	}
}

func volumeNote(rows []tableRow) string {
	return fmt.Sprintf("The brokers use a simulated cloud volume, a %s %s. Kafka as it ships can exceed those limits for as long as "+
		"the page cache absorbs the load.", rows[0].from.config["volume"], method("measure-on-a-network-volume"))
}

// sideSettings are the facts of a run that hold each side's settings, in the order of the columns.
var sideSettings = []labelled{
	{"settings-streambus-fsync", "StreamBus"}, {"settings-kafka", "Kafka as it ships"}, {"settings-sustained-kafka-flush", "Kafka, flushing"},
}

// comparison writes a table of the three sides, and the settings of its runs.
func (d *doc) comparison(title, introduction string, rows []tableRow) {
	d.paragraph("### %s\n\n%s", title, introduction)
	headings := []string{""}
	for _, side := range sideSettings {
		headings = append(headings, side.title)
	}
	d.table(headings, rows)
	var items []string
	for _, fact := range slices.Concat(sideSettings, []labelled{{"command", "Command"}}) {
		for _, w := range rows {
			value := w.from.config[fact.name]
			if item := fmt.Sprintf("* **%s:** `%s`", fact.title, value); value != "" && !slices.Contains(items, item) {
				items = append(items, item)
			}
		}
	}
	if len(items) > 0 {
		d.paragraph("%s", strings.Join(items, "\n"))
	}
	d.unfilledNote(rows)
}

func headlines(s set, list []headline) (rows []tableRow) {
	for _, h := range list {
		for _, r := range s.under("Sustained/load=" + h.load + "/measure=" + h.measure) {
			if part(r.name, "peer") != "kafka" {
				continue
			}
			kafka, won := peerCell(r)
			flushing, wonToo := "not measured", true
			if f, ok := s.find(r.name + "-flush"); ok && f.file == r.file {
				flushing, wonToo = peerCell(f)
			}
			own := r.format("streambus")
			if won && wonToo {
				own = "**" + own + "**"
			}
			title := strings.Replace(h.title, "SIZE", r.config["sustained"], 1)
			rows = append(rows, tableRow{r, []string{title, own, kafka, flushing}})
		}
	}
	return rows
}

// peerCell formats the peer's figure with the range of the ratio, and reports whether StreamBus won every round. A
// difference below 1% is a tie, as between two sides that both deliver the offered rate.
func peerCell(r result) (text string, won bool) {
	lo, ranged := r.values["x-peer:min"]
	hi := r.values["x-peer:max"]
	unanimous := ranged && (lo > 1.01 || hi < 0.99)
	text = r.format("peer")
	if unanimous && peerWins(r) {
		text = "**" + text + "**"
	}
	if ranged && !math.IsInf(r.values["peer"]+r.values["streambus"], 1) {
		text += " (" + number(lo) + "–" + number(hi) + ")"
	}
	return text, unanimous && !peerWins(r)
}

// unfilledNote names a run on memory that the host may not have backed.
func (d *doc) unfilledNote(rows []tableRow) {
	if i := slices.IndexFunc(rows, func(w tableRow) bool { return w.from.config["memory-before"] == "" }); i >= 0 {
		d.paragraph("Run %s did not touch the memory for the page cache first, which slows Kafka.", source(rows[i].from))
	}
}

// shrunkenISRs warns if a cluster dropped a follower under a replicated load.
func (d *doc) shrunkenISRs(s set) {
	for _, r := range s.under("Sustained") {
		if own, kafka := r.values["streambus"], r.values["peer"]; part(r.name, "measure") == "ISR-replicas" &&
			strings.HasPrefix(part(r.name, "peer"), "kafka") && own != kafka {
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
	var sides []string
	for _, peer := range []labelled{{"kafka", "Kafka as it ships"}, {"kafka-flush", "flushing Kafka"}} {
		if lost, _ := count("Sustained", func(r result) bool {
			return part(r.name, "peer") == peer.name && !strings.HasPrefix(part(r.name, "load"), "replicated")
		}); lost != "" {
			sides = append(sides, fmt.Sprintf("%s is better in %s metrics", peer.title, lost))
		}
	}
	text := "Over all sustained loads, " + strings.Join(sides, ", and ") + "."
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
