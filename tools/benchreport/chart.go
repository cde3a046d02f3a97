package main

import (
	"fmt"
	"strings"
)

// chartFile is the README's chart, beside benchmarks.md.
const chartFile = "comparison.svg"

// chartPanels are the comparisons in that chart. bench selects a result in which both brokers have their defaults.
var chartPanels = []struct{ title, load, bench string }{
	{"Throughput", "64 producers, sustained; higher is better", "sustained-stock/measure=sustained-MB_s/better=more"},
	{"p99 latency", "end to end at 100 MB/s; lower is better", "steady/measure=e2e-p99-us/better=less"},
	{"Memory", "resident after a bulk load; lower is better", "memory/measure=RSS-loaded-MB/better=less"},
}

// readmeChart draws StreamBus beside Kafka, as an image of its own. Whiskers span the rounds. It returns "" unless every
// panel has a result.
func readmeChart(s set) string {
	const margin, width, panelHeight = 14, 560, 104 // px
	var panels strings.Builder
	for i, panel := range chartPanels {
		r, ok := s.find("Sustained/load=" + panel.bench + "/peer=kafka")
		if !ok {
			return ""
		}
		side := func(label, unit, colour string) bar {
			lo, hi := r.span(unit)
			return bar{label: label, value: r.values[unit], lo: lo, hi: hi, text: r.format(unit), colour: colour}
		}
		p := plot{title: panel.title, bars: []bar{
			side("StreamBus, which flushes", "streambus", ""), side("Kafka, which does not", "peer", "soft"),
		}}

		top := margin + i*panelHeight
		fmt.Fprintf(&panels, `<text x="%d" y="%d" font-size="13"><tspan font-weight="600">%s</tspan> (%s)</text>`,
			margin, top+12, panel.title, panel.load)
		fmt.Fprintf(&panels, `<svg style="--soft:#7d8895" x="%d" y="%d" width="%d">%s</svg>`, margin, top+20, width-2*margin, p.svg())
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" color="#16202c">`+
		`<rect width="100%%" height="100%%" rx="6" fill="#fff"/>%s</svg>`+"\n", width, margin+len(chartPanels)*panelHeight, &panels)
}
