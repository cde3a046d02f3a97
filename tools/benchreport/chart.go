package main

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
)

// chartFile is the README's chart, beside benchmarks.md.
const chartFile = "comparison.svg"

// chart is a picture with its caption.
type chart struct {
	Title, Hint string
	SVG         template.HTML // escaped by plot.svg
}

// panel shows StreamBus beside one other side. bench is a path.Match pattern, and ours and theirs are its units.
type panel struct{ title, load, bench, ours, theirs, side string }

// besideKafka returns a panel in which both brokers have their defaults.
func besideKafka(title, load, bench string) panel {
	return panel{title, load, "Sustained/load=" + bench + "/*/peer=kafka", "streambus", "peer", "Kafka"}
}

// panels are the candidates for the three opening charts, by preference. The first three are the README's.
var panels = []panel{
	besideKafka("Throughput", "64 producers, sustained; higher is better", "sustained-stock/measure=sustained-MB_s"),
	besideKafka("p99 latency", "end to end at 100 MB/s; lower is better", "steady/measure=e2e-p99-us"),
	besideKafka("Memory", "resident after a bulk load; lower is better", "memory/measure=RSS-loaded-MB"),
	besideKafka("Burst throughput", "1 MB batches, acknowledged; higher is better", "1MB/measure=burst-MB_s"),
	besideKafka("Median latency", "end to end at 10,000 records/s of 1 KiB; lower is better", "rate-1KiB/measure=e2e-p50-us"),
	{"Flushed writes", "1 KiB records, sustained; higher is better", writes + "record=1KiB/writers=64x5/partitions=64/sustained",
		"MB/s", "bare-partitioned-MB/s", "bare log and files"},
	{"Reads from the disk", "sequential; higher is better", "Storage_Sequential/first/*/*", "MB/s", "bare-MB/s", "bare reads"},
	{"p99 latency", "end to end at 10,000 records/s of 1 KiB; lower is better", "Targets/rate=10000/record=1KiB",
		"p99-us", "sink-p99-us", "bare server, until it acknowledges"},
	{"Write latency", "p50 at half load; lower is better", writes + "*/rate=half", "p50-us", "fdatasync-p50-us", "bare flush"},
}

// leadCharts draws the first three of the candidates that have results.
func leadCharts(s set, candidates []panel) (all []chart) {
	for _, c := range candidates {
		r := s.lastMatch(c.bench, c.theirs)
		if r.name == "" || len(all) == 3 {
			continue
		}
		ours, theirs := "StreamBus", c.side
		if c.side == "Kafka" {
			ours, theirs = "StreamBus, which flushes", "Kafka, which does not"
		}
		p := plot{c.title, r.unitOf(c.ours), []bar{barOf(r, c.ours, ours, "StreamBus"), barOf(r, c.theirs, theirs, c.side)}}
		all = append(all, chart{c.title, c.load, template.HTML(p.svg())})
	}
	return all
}

// readmeChart draws StreamBus beside Kafka, as an image of its own. It returns "" unless every panel has a result.
func readmeChart(s set) string {
	const margin, width, panelHeight = 14, 560, 120 // px
	charts := leadCharts(s, panels[:3])
	if len(charts) < 3 {
		return ""
	}
	var b strings.Builder
	for i, c := range charts {
		top := margin + i*panelHeight
		fmt.Fprintf(&b, `<text x="%d" y="%d" font-size="13"><tspan font-weight="600">%s</tspan> (%s)</text>`, margin, top+12, c.Title, c.Hint)
		fmt.Fprintf(&b, `<svg x="%d" y="%d" width="%d">%s</svg>`, margin, top+20, width-2*margin, c.SVG)
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" color="#16202c">`+
		`<rect width="100%%" height="100%%" rx="6" fill="#fff"/>%s</svg>`+"\n", width, margin+len(charts)*panelHeight, &b)
}

// plotted lists the units that can be the chart of a group without a baseline, by preference.
var plotted = []string{"ns/op", "MB/s", "MiB/s", "e2e-p99-us", "p50-us", "p50-ms", "records/s", "s/start", "unclean-s", "cores"}

// plot draws the group's main figure, beside the baseline's if there is one. A comparison of bench/peers has no bars,
// because its rows differ in their units.
func (g *group) plot() (p plot) {
	baseline := slices.IndexFunc(g.columns, func(c labelled) bool { return c.title == "baseline" })
	main := baseline - 1
	for _, unit := range plotted {
		if main < 0 {
			main = slices.IndexFunc(g.columns, func(c labelled) bool { return c.name == unit })
		}
	}
	if main < 0 {
		return p
	}
	p.title, p.unit = g.columns[main].title, g.columns[main].name
	_, labels := g.labels()
	for i, r := range g.results {
		if _, ok := r.values[p.unit]; !ok {
			continue
		}
		side := "StreamBus"
		if part(r.name, "broker") == "kafka" {
			side = "Kafka"
		}
		p.bars = append(p.bars, barOf(r, p.unit, labels[i], side))
		if baseline > 0 {
			p.bars = append(p.bars, barOf(r, g.columns[baseline].name, "… its baseline", "baseline"))
		}
	}
	return p
}

// latencyCharts draws each load at a fixed rate, with a curve for each side.
func latencyCharts(s set) (all []chart) {
	draw := func(title string, sides []labelled, at func(side, percentile string) float64) {
		if svg := curves(title, sides, at); svg != "" {
			all = append(all, chart{title, "", template.HTML(svg)})
		}
	}
	for _, r := range s {
		if part(r.name, "rate") != "" {
			sides := []labelled{{"", "StreamBus"}, {"sink-", "bare server"}, {"fdatasync-", "bare flush"}}
			draw(describeName(r.name), sides, func(side, p string) float64 { return r.values[side+p+"-us"] })
		}
	}
	for _, load := range peerGroups(sustainedOrder(s.under("Sustained"))) {
		draw(load.title, slices.Concat([]labelled{{"", "StreamBus"}}, peerTitles), func(side, p string) float64 {
			r, _ := s.find("Sustained/load=" + part(load.results[0].name, "load") + "/measure=e2e-" + p + "-us/better=less/peer=" + cmp.Or(side, "kafka"))
			if side == "" {
				return r.values["streambus"]
			}
			return r.values["peer"]
		})
	}
	return all
}
