package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
)

// bar is one row of a plot.
type bar struct {
	label, side string
	value       float64
	lo, hi      float64 // minimum and maximum, drawn as a whisker if both are positive and finite
}

// barOf returns the bar for one of a result's values.
func barOf(r result, key, label, side string) bar {
	lo, hi := r.span(key)
	return bar{label, side, r.values[key], lo, hi}
}

// colour returns the colour that a side has in every chart. All bare programs and baselines are grey. The fallback is
// for Markdown, which has no style sheet.
func colour(side string) string {
	return cmp.Or(map[string]string{"StreamBus": "var(--k1,#0072b2)", "Kafka": "var(--k2,#d55e00)",
		"flushing Kafka": "var(--k4,#b0568f)"}[side], "var(--k8,#6b7785)")
}

// plot is a horizontal bar chart. Its axis is linear from 0, or logarithmic if the values span more than two orders of
// magnitude. Its x coordinates are percentages, so it fits any width without scaling its text.
type plot struct {
	title, unit string
	bars        []bar
}

const (
	barWidth     = 70 // percent; the rest is for the value
	lineHeight   = 15 // px
	labelColumns = 42 // fits a phone
)

// svg renders the plot in the colours of the page. It returns "" if there are no bars.
func (p *plot) svg() string {
	if len(p.bars) == 0 {
		return ""
	}
	const stroke = `<line stroke="currentColor" x1="%.1f%%" x2="%.1f%%" y1="%d" y2="%d"/>`
	var b strings.Builder
	x, ticks := p.axis()
	y := 0
	for _, one := range p.bars {
		for line := range strings.Lines(columns.Wrap("", one.label, labelColumns)) {
			y += lineHeight
			fmt.Fprintf(&b, `<text y="%d">%s</text>`, y-3, html.EscapeString(strings.TrimSpace(line)))
		}
		fmt.Fprintf(&b, `<rect style="fill:%s" y="%d" width="%.1f%%" height="12" rx="2"/>`, colour(one.side), y+1, max(0.2, x(one.value)))
		if plottable(one.lo) && plottable(one.hi) {
			fmt.Fprintf(&b, stroke, x(one.lo), x(one.hi), y+7, y+7)
		}
		fmt.Fprintf(&b, `<text x="100%%" y="%d" text-anchor="end" font-weight="600">%s</text>`, y+11, cell(one.value, p.unit))
		y += lineHeight + 3
	}

	// A duration has its unit at each tick, and any other figure at the end of the axis.
	fmt.Fprintf(&b, `<g opacity=".65" font-size="11">`+stroke, 0.0, x(ticks[len(ticks)-1]), y+2, y+2)
	anchor := "start"
	for _, tick := range ticks {
		text := cell(tick, p.unit)
		if tick == 0 {
			text = "0"
		}
		fmt.Fprintf(&b, stroke, x(tick), x(tick), y+2, y+6)
		fmt.Fprintf(&b, `<text x="%.1f%%" y="%d" text-anchor="%s">%s</text>`, x(tick), y+18, anchor, text)
		anchor = "middle"
	}
	if !timeUnit.MatchString(p.unit) {
		fmt.Fprintf(&b, `<text x="100%%" y="%d" text-anchor="end">%s</text>`, y+18, html.EscapeString(p.unit))
	}
	return picture(p.title, y+22, b.String()+"</g>")
}

func plottable(v float64) bool { return v > 0 && !math.IsInf(v, 1) }

// axis returns the mapping from value to x coordinate, and at most four ticks, the last of which ends the axis.
func (p *plot) axis() (place func(float64) float64, ticks []float64) {
	var lo, hi float64
	for _, b := range p.bars {
		if plottable(b.value) {
			lo, hi = min(cmp.Or(lo, b.value), b.value), max(hi, b.value)
		}
	}
	logarithmic := hi > 100*lo
	for _, b := range p.bars {
		if plottable(b.hi) {
			hi = max(hi, b.hi)
		}
	}
	hi = cmp.Or(hi, 1)

	scale := func(v float64) float64 { return v }
	if logarithmic {
		scale = math.Log10
		from := math.Floor(math.Log10(lo) - 0.2) // keeps the smallest bar visible
		step := math.Ceil((math.Log10(hi) - from) / 3)
		for decade := from; decade-step < math.Log10(hi); decade += step {
			ticks = append(ticks, math.Pow(10, decade))
		}
	} else {
		decade, steps := math.Pow(10, math.Floor(math.Log10(hi/3))), []float64{1, 2, 3, 4, 5, 10, 20}
		step := decade * steps[slices.IndexFunc(steps, func(s float64) bool { return 3*s*decade >= hi })]
		for i := 0.0; (i-1)*step < hi; i++ {
			ticks = append(ticks, i*step)
		}
	}
	first, last := scale(ticks[0]), scale(ticks[len(ticks)-1])
	return func(v float64) float64 { return barWidth * min(1, max(0, (scale(max(v, 0))-first)/(last-first))) }, ticks
}

// percentiles are those that have targets.
var percentiles = []string{"p50", "p95", "p99", "p99.9"}

// curves draws latency in µs by percentile, from 100 µs to 10 s. It returns "" unless the first side has all percentiles.
func curves(title string, sides []labelled, at func(side, percentile string) float64) string {
	var b strings.Builder
	x := func(i int) int { return 18 + 25*i }
	y := func(us float64) float64 { return 110 - 20*(min(max(math.Log10(us), 1.8), 7.2)-2) }
	for us := 100.0; us <= 1e7; us *= 10 {
		fmt.Fprintf(&b, `<text y="%.0f" dy="4" opacity=".6">%s</text><line x1="14%%" x2="97%%" y1="%.0[1]f" y2="%.0[1]f" `+
			`stroke="currentColor" opacity=".12"/>`, y(us), duration(us*1e3))
	}
	for i, p := range percentiles {
		if at(sides[0].name, p) == 0 {
			return ""
		}
		fmt.Fprintf(&b, `<text x="%d%%" y="130" text-anchor="middle">%s</text>`, x(i), p)
	}
	var legend string
	for _, side := range slices.DeleteFunc(sides, func(l labelled) bool { return !plottable(at(l.name, "p50")) }) {
		colour := colour(side.title)
		legend += fmt.Sprintf(`<tspan style="fill:%s">● %s </tspan>`, colour, side.title)
		for i, p := range percentiles {
			if from, to := at(side.name, percentiles[max(i-1, 0)]), at(side.name, p); from > 0 && to > 0 {
				fmt.Fprintf(&b, `<g style="color:%s" stroke-width="2"><line x1="%d%%" y1="%.0f" x2="%d%%" y2="%.0f" stroke="currentColor"/>`+
					`<circle cx="%[4]d%%" cy="%.0[5]f" r="4"><title>%s</title></circle></g>`, colour, x(max(i-1, 0)), y(from), x(i), y(to), duration(to*1e3))
			}
		}
	}
	return picture(title, 152, b.String()+`<text y="148">`+legend+"</text>")
}

// picture returns an SVG image that is as wide as its place on the page.
func picture(title string, height int, shapes string) string {
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="100%%" height="%d" font-size="12" fill="currentColor" `+
		`role="img" aria-label="%s">%s</svg>`+"\n", height, html.EscapeString(title), shapes)
}
