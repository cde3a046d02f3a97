package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
)

// headline is a load of bench/peers, with the measures that the comparison with Kafka shows.
type headline struct {
	load, title string
	measures    []labelled
}

var (
	latencyMeasures = []labelled{{"e2e-p50-us", "p50"}, {"e2e-p99-us", "p99"}}
	steadyMeasures  = append(slices.Clone(latencyMeasures), labelled{"delivered-MB_s", "delivered"})
	rateMeasures    = append(slices.Clone(latencyMeasures), labelled{"cores-cores", "CPU"})
	bulkMeasures    = []labelled{{"burst-MB_s", "acknowledged"}, {"synced-MB_s", "on disk"}}
	longMeasures    = []labelled{{"sustained-MB_s", "acknowledged"}}
)

var oneReplica = []headline{
	{"rate-1KiB", "10,000 records/s of 1 KiB", rateMeasures},
	{"rate-10KiB", "10,000 records/s of 10 KiB", latencyMeasures},
	{"steady-light", "20 MB/s over 16 partitions", latencyMeasures},
	{"steady", "100 MB/s with rolls and retention", steadyMeasures},
	{"steady-wide", "200 MB/s over 200 partitions", steadyMeasures},
	{"sustained-stock", "64 producers with default batches", longMeasures},
	{"sustained-1MB", "1 MB batches", longMeasures},
	{"stock", "64 producers with default batches", bulkMeasures},
	{"1MB", "1 MB batches", bulkMeasures},
	{"catch-up", "Catch-up reads from the disk", []labelled{{"consume-MB_s", "throughput"}}},
	{"memory", "After a bulk load", []labelled{{"RSS-loaded-MB", "resident memory"}}},
}

var threeReplicas = []headline{
	{"replicated-rate", "500 records/s of 1 KiB", rateMeasures},
	{"replicated-sustained", "Full speed", longMeasures},
	{"replicated-bulk", "Full speed", bulkMeasures},
}

// deployments are the configurations in which the brokers are compared.
var deployments = []struct {
	title, method string
	loads         []headline
}{
	{"One replica", "sustained-load", oneReplica}, {"One replica with TLS", "sustained-load", withTLS(oneReplica)},
	{"Three replicas", "three-replicas", threeReplicas}, {"Three replicas with TLS", "three-replicas", withTLS(threeReplicas)},
}

func withTLS(loads []headline) (all []headline) {
	for _, h := range loads {
		all = append(all, headline{h.load + "-tls", h.title, h.measures})
	}
	return all
}

// durability is one way to compare StreamBus with Kafka. family and peer select its results.
type durability struct{ title, note, family, peer string }

var durabilities = []durability{
	{"with their defaults", "StreamBus flushes before it acknowledges, and Kafka does not", "Sustained", "kafka"},
	{"both flushing", "Kafka has flush.messages=1", "Sustained", "kafka-flush"},
	{"neither flushing", "Both acknowledge from the page cache", "Unflushed", "kafka"},
}

const (
	kafkaTitle = "How does it compare with Kafka?"
	kafkaNote  = "Both are warm, and latencies are end-to-end. Figures are medians of interleaved rounds, and ratios are taken " +
		"within a round, with their range. A side is better only if it won every round by over 1%, and overloaded if it fell 4 s behind. " +
		"A burst goes to an idle broker, which can absorb it faster than it sustains."
)

var comparisonHeadings = []string{"", "StreamBus", "Kafka", "StreamBus / Kafka", "Better"}

// rows compares the two brokers under the loads that have results.
func (w durability) rows(s set, loads []headline) (rows []tableRow) {
	for _, h := range loads {
		prefix := h.title + ": "
		for _, m := range h.measures {
			for _, r := range s.under(w.family + "/load=" + h.load + "/measure=" + m.name) {
				if part(r.name, "peer") == w.peer {
					title := prefix + m.title + r.extent() + r.setupNote()
					rows = append(rows, tableRow{from: r, cells: []string{title, sideCell(r, "streambus") + latencyMiss(s, r), sideCell(r, "peer"),
						ratioCell(r, "x-peer"), winner(r)}})
					prefix = "… "
				}
			}
		}
	}
	return rows
}

// sideCell formats one side's median, and notes an overloaded round that the median would hide.
func sideCell(r result, unit string) string {
	if _, hi := r.span(unit); math.IsInf(hi, 1) && !math.IsInf(r.values[unit], 1) {
		return r.format(unit) + " (at worst overloaded)"
	}
	return r.format(unit)
}

// latencyMiss notes if StreamBus misses a latency target at a fixed rate of records, beside the bare server's figure.
func latencyMiss(s set, r result) string {
	for i, p := range percentiles {
		if part(r.name, "measure") != "e2e-"+p+"-us" || !strings.Contains(part(r.name, "load"), "rate") {
			continue
		}
		t := required("", "", p+"-us", below, latencyLimits[i])
		if c, _ := t.judge(targetCheck{}, s, r, "streambus"); c.Verdict != targetMet {
			return " (" + strings.TrimSuffix(c.Verdict+"; bare server "+c.Bare, "; bare server ") + ")"
		}
	}
	return ""
}

// ratioCell formats a ratio with its range. It is empty if a side was overloaded.
func ratioCell(r result, unit string) string {
	x, ok := r.values[unit]
	if !ok || math.IsInf(r.values["peer"]+r.values["streambus"], 1) {
		return ""
	}
	if lo, hi := r.span(unit); lo != hi {
		return fmt.Sprintf("%s (%s–%s)", humanize.Number(x), humanize.Number(lo), humanize.Number(hi))
	}
	return humanize.Number(x)
}

// winner names the side that won every round, if any. A difference below 1% is a tie, as between two sides that both
// deliver the offered rate.
func winner(r result) string {
	lo, hi := r.span("x-peer")
	_, ranged := r.values["x-peer:min"]
	switch {
	case (!ranged && len(r.lines) == 1) || (lo <= 1.01 && hi >= 0.99):
		return ""
	case peerWins(r):
		return "Kafka"
	}
	return "StreamBus"
}

// runFacts are the facts of a run that say how to repeat it.
var runFacts = []labelled{
	{"settings-streambus-fsync", "StreamBus"}, {"settings-kafka", "Kafka"}, {"version-kafka", "Version"},
	{"tls", "TLS"}, {"volume", "Volume"}, {"command", "Command"},
}

// caveats writes what a reader needs to weigh and to repeat the comparisons.
func (d *doc) caveats(a answer) {
	var sources set
	for _, p := range a.Parts {
		for _, w := range p.rows {
			if part(w.from.name, "load") != "" {
				sources = append(sources, w.from)
			}
		}
	}
	if len(sources) == 0 {
		return
	}
	d.paragraph("### Other metrics and settings")
	d.otherMetrics()
	d.shrunkenISRs(slices.Concat(d.results, d.volume))
	var items []string
	for _, r := range sources.runs() {
		items = append(items, fmt.Sprintf("* [%s](../../bench/results/%[1]s)", r.file))
		if r.config["memory-before"] == "" {
			items = append(items, "  * The run did not touch the memory for the page cache first, which slows Kafka.")
		}
		for _, fact := range runFacts {
			item := fmt.Sprintf("  * **%s:** `%s`", fact.title, r.config[fact.name])
			if r.config[fact.name] != "" && !slices.Contains(items, item) {
				items = append(items, item)
			}
		}
	}
	d.collapsed("Settings and commands", func() { d.paragraph("Each setting is listed for its first run.\n\n%s", strings.Join(items, "\n")) })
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
