package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
)

// headline is a load of bench/peers, with the measures that the comparison with Kafka shows. SIZE in the title stands for the
// size of a bulk load.
type headline struct {
	load, title string
	measures    []labelled
}

var (
	latencyMeasures = []labelled{{"e2e-p50-us", "p50"}, {"e2e-p99-us", "p99"}}
	steadyMeasures  = append(slices.Clone(latencyMeasures), labelled{"delivered-MB_s", "delivered"})
	rateMeasures    = append(slices.Clone(latencyMeasures), labelled{"cores-cores", "CPU"})
	bulkMeasures    = []labelled{{"produce-MB_s", "acknowledged"}, {"synced-MB_s", "on disk"}}
)

var oneReplica = []headline{
	{"rate-1KiB", "10,000 records/s of 1 KiB", rateMeasures},
	{"rate-10KiB", "10,000 records/s of 10 KiB", latencyMeasures},
	{"steady-light", "20 MB/s over 16 partitions", latencyMeasures},
	{"steady", "100 MB/s with rolls and retention", steadyMeasures},
	{"steady-wide", "200 MB/s over 200 partitions", steadyMeasures},
	{"stock", "64 producers with default batches", bulkMeasures},
	{"1MB", "SIZE in 1 MB batches", bulkMeasures},
	{"catch-up", "Catch-up reads from the disk", []labelled{{"consume-MB_s", "throughput"}}},
	{"memory", "After a bulk load", []labelled{{"RSS-loaded-MB", "resident memory"}}},
}

var threeReplicas = []headline{
	{"replicated-rate", "500 records/s of 1 KiB", rateMeasures},
	{"replicated-bulk", "SIZE at full speed", bulkMeasures},
}

// durability is one way to compare StreamBus with Kafka. family and peer select its results.
type durability struct{ title, note, family, peer string }

var durabilities = []durability{
	{"With their defaults", "StreamBus flushes each record before it acknowledges it, and Kafka does not.", "Sustained", "kafka"},
	{"Both flushing", "Kafka has flush.messages=1.", "Sustained", "kafka-flush"},
	{"Neither flushing", "StreamBus acknowledges from the page cache, as Kafka does.", "Unflushed", "kafka"},
}

const (
	kafkaTitle = "How does it compare with Kafka?"
	ratioNote  = "A ratio is the median of the ratios within rounds, so it can differ from the ratio of the two medians."
	kafkaNote  = "Both are warm, and latencies are end-to-end. Figures are medians of interleaved rounds. " + ratioNote +
		" Their range is in parentheses. A side is better only if it won every round by over 1%, and overloaded if it fell 4 s behind."
)

var comparisonHeadings = []string{"", "StreamBus", "Kafka", "StreamBus / Kafka", "Better"}

// rows compares the two brokers under the loads that have results.
func (w durability) rows(s set, loads []headline) (rows []tableRow) {
	for _, h := range loads {
		prefix := h.title + ": "
		for _, m := range h.measures {
			for _, r := range s.under(w.family + "/load=" + h.load + "/measure=" + m.name) {
				if part(r.name, "peer") == w.peer {
					title := strings.Replace(prefix, "SIZE", r.config["sustained"], 1) + m.title
					rows = append(rows, tableRow{r, []string{title, r.format("streambus"), r.format("peer"), ratioCell(r, "x-peer"), winner(r)}})
					prefix = "… "
				}
			}
		}
	}
	return rows
}

// ratioCell formats a ratio with its range. It is empty if a side was overloaded.
func ratioCell(r result, unit string) string {
	x, ok := r.values[unit]
	if !ok || math.IsInf(r.values["peer"]+r.values["streambus"], 1) {
		return ""
	}
	if lo, ranged := r.values[unit+":min"]; ranged {
		return fmt.Sprintf("%s (%s–%s)", humanize.Number(x), humanize.Number(lo), humanize.Number(r.values[unit+":max"]))
	}
	return humanize.Number(x)
}

// winner names the side that won every round, if any. A difference below 1% is a tie, as between two sides that both
// deliver the offered rate.
func winner(r result) string {
	lo, ranged := r.values["x-peer:min"]
	switch {
	case !ranged || lo <= 1.01 && r.values["x-peer:max"] >= 0.99:
		return ""
	case peerWins(r):
		return "Kafka"
	}
	return "StreamBus"
}

// kafka writes the main comparisons with Kafka, whichever side wins them.
func (d *doc) kafka() {
	rowsOf := func(s set, loads []headline) (all []tableRow) {
		for _, w := range durabilities {
			all = append(all, w.rows(s, loads)...)
		}
		return all
	}
	all := rowsOf(slices.Concat(d.results, d.volume), slices.Concat(oneReplica, threeReplicas))
	if len(all) == 0 {
		return
	}
	_, version, _ := strings.Cut(all[0].from.config["version-kafka"], "-")
	d.section(kafkaTitle, "StreamBus runs beside Apache Kafka "+version+" "+method("sustained-load")+". "+kafkaNote)
	if rows := rowsOf(d.results, oneReplica); len(rows) > 0 {
		d.comparison("###", d.results, oneReplica)
		d.otherMetrics()
		d.collapsed("Settings and commands", func() { d.settings(rows) })
	}
	cluster := "Three brokers share the cores and the disk, with `acks=all` " + method("three-replicas") + "."
	for _, c := range []struct {
		title, note string
		results     set
		loads       []headline
	}{
		{"One replica on a network volume", "", d.volume, oneReplica},
		{"Three replicas", cluster, d.results, threeReplicas},
		{"Three replicas on a network volume", cluster, d.volume, threeReplicas},
	} {
		rows := rowsOf(c.results, c.loads)
		if len(rows) == 0 {
			continue
		}
		if rows[0].from.config["volume"] != "" {
			c.note = strings.TrimSpace(c.note + " " + volumeNote(rows))
		}
		d.paragraph("### %s\n\n%s", c.title, c.note)
		d.collapsed("Results and settings", func() {
			d.comparison("####", c.results, c.loads)
			d.settings(rows)
		})
	}
	d.shrunkenISRs(slices.Concat(d.results, d.volume))
}

func volumeNote(rows []tableRow) string {
	return fmt.Sprintf("The brokers use a simulated cloud volume, a %s %s. Without flushing, Kafka can exceed those limits for as long as "+
		"the page cache absorbs the load.", rows[0].from.config["volume"], method("network-volumes"))
}

// comparison writes a table for each durability that has results, below a heading of that level.
func (d *doc) comparison(level string, s set, loads []headline) {
	for _, w := range durabilities {
		if rows := w.rows(s, loads); len(rows) > 0 {
			d.paragraph("%s %s\n\n%s", level, w.title, w.note)
			d.table(comparisonHeadings, rows)
		}
	}
}

// runFacts are the facts of a run that say how to repeat it.
var runFacts = []labelled{
	{"settings-streambus-fsync", "StreamBus"}, {"settings-sustained-streambus-page-cache", "StreamBus, not flushing"},
	{"settings-kafka", "Kafka"}, {"settings-sustained-kafka-flush", "Kafka, flushing"}, {"command", "Command"},
}

// settings lists the settings and commands of the runs that the rows come from.
func (d *doc) settings(rows []tableRow) {
	var items []string
	for _, fact := range runFacts {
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
				part(r.name, "load"), humanize.Number(own), humanize.Number(kafka))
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
	for _, peer := range []labelled{{"kafka", "Kafka with its defaults"}, {"kafka-flush", "flushing Kafka"}} {
		if lost, _ := count("Sustained", func(r result) bool {
			return part(r.name, "peer") == peer.name && !strings.HasPrefix(part(r.name, "load"), "replicated")
		}); lost != "" {
			sides = append(sides, fmt.Sprintf("%s is better in %s metrics", peer.title, lost))
		}
	}
	text := "In the full tables, which have more loads and metrics, " + strings.Join(sides, ", and ") + "."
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
