package main

import (
	"cmp"
	"html/template"
	"slices"
	"strings"
)

// gallery is the pictures that answer one question, at the top of the report.
type gallery struct {
	Title, Hint string
	Charts      []chart
}

func (g *gallery) add(p plot) {
	if len(p.bars) > 0 {
		g.Charts = append(g.Charts, chart{p.title, "", template.HTML(p.svg())})
	}
}

// colours are those of a bar, by its verdict or by the better side.
var colours = map[string]string{targetMet: "ok", sometimesMissed: "warn", targetMissed: "bad", "StreamBus": "ok", "Kafka": "bad"}

// galleries returns the pictures for which there are results.
func galleries(s set, required []targetCheck) []gallery {
	const axis = " The scale is logarithmic, and whiskers span the rounds."
	goals := gallery{Title: "Are the targets met?", Hint: "The mark is the target, and right of it is better. " +
		"Green is met in every round, amber is missed in some, and red is missed by the median." + axis}
	for _, load := range byLoad(slices.DeleteFunc(slices.Clone(required), func(c targetCheck) bool { return c.Verdict == notMeasured })) {
		p := plot{title: load[0].Load, line: 1, reach: 100}
		for _, c := range load {
			p.bars = append(p.bars, c.bar)
		}
		goals.add(p)
	}

	kafka := gallery{Title: "StreamBus / Kafka", Hint: "Right of the mark, StreamBus is better. A coloured side won every round." + axis}
	bare := gallery{Title: "StreamBus / a bare program", Hint: "The mark is a program that does only the I/O, and left of it is slower." + axis}
	var compared answer
	compared.compare(s, "")
	for _, p := range compared.Parts {
		kafka.add(ratioPlot(p.Table.Title, p.rows, 30))
	}
	bare.add(ratioPlot("", hardwareRows(s), 8))
	latency := gallery{"Latency percentiles", "Each point is the median of the rounds. The scale is logarithmic.", latencyCharts(s)}
	return slices.DeleteFunc([]gallery{goals, kafka, bare, latency}, func(g gallery) bool { return len(g.Charts) == 0 })
}

// ratioPlot draws the ratios of a comparison so that better is on the right.
func ratioPlot(title string, rows []tableRow, reach float64) plot {
	p := plot{title: title, line: 1, reach: reach}
	for _, w := range rows {
		unit := cmp.Or(w.ratio, "x-peer")
		lo, hi := w.from.span(unit)
		one := bar{label: w.cells[0], value: w.from.values[unit], lo: lo, hi: hi, colour: cmp.Or(colours[w.cells[len(w.cells)-1]], "soft")}
		one.text, _, _ = strings.Cut(w.cells[3], " ")
		if one.text == "" { // a side was overloaded
			one.label, one.text = one.label+": "+w.cells[1]+" / "+w.cells[2], "-"
		}
		if part(w.from.name, "better") == "less" || strings.HasSuffix(unit, "-p50") {
			one.value, one.lo, one.hi = 1/one.value, 1/hi, 1/lo
		}
		p.bars = append(p.bars, one)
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
