package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
)

// bar is one row of a plot.
type bar struct {
	label        string
	value        float64
	lo, hi       float64 // minimum and maximum, drawn as a whisker if both are positive and finite
	text, colour string  // replace the value, and the default variable of the style sheet
}

// plot is a horizontal bar chart. Its axis is linear from 0, or logarithmic if the values span more than two orders of
// magnitude. Its x coordinates are percentages, so it fits any width without scaling its text.
type plot struct {
	title, unit string
	bars        []bar
	line        float64 // a reference mark, such as the ratio 1; 0 for none
	reach       float64 // if set, the axis is logarithmic from 1/reach to reach, so that plots can be compared
}

const (
	barWidth     = 80 // percent; the rest is for the value
	lineHeight   = 15 // px
	labelColumns = 48 // fits a phone
)

// svg renders the plot in the colours of the page. It returns "" if there are no bars.
func (p *plot) svg() string {
	if len(p.bars) == 0 {
		return ""
	}
	var b strings.Builder
	x, logarithmic := p.axis()
	y := 0
	for _, one := range p.bars {
		for line := range strings.Lines(columns.Wrap("", one.label, labelColumns)) {
			y += lineHeight
			fmt.Fprintf(&b, `<text y="%d">%s</text>`, y-3, html.EscapeString(strings.TrimSpace(line)))
		}
		from, end := 0.0, x(one.value)
		if p.line > 0 && logarithmic { // the axis has no 0, so bars start at the reference mark
			from = x(p.line)
		}
		fmt.Fprintf(&b, `<rect style="fill:var(--%s,#2a78d6)" x="%.1f%%" y="%d" width="%.1f%%" height="10" rx="2"/>`,
			cmp.Or(one.colour, "a"), min(from, end), y+2, max(0.2, math.Abs(end-from)))
		const stroke = `<line stroke="currentColor" x1="%.1f%%" x2="%.1f%%" y1="%d" y2="%d"/>`
		if plottable(one.lo) && plottable(one.hi) {
			fmt.Fprintf(&b, stroke, x(one.lo), x(one.hi), y+7, y+7)
		}
		if p.line > 0 {
			fmt.Fprintf(&b, stroke, x(p.line), x(p.line), y, y+14)
		}
		fmt.Fprintf(&b, `<text x="100%%" y="%d" text-anchor="end" font-weight="600" style="fill:var(--%s,currentColor)">%s</text>`,
			y+11, cmp.Or(one.colour, "ink"), cmp.Or(one.text, cell(one.value, p.unit)))
		y += lineHeight + 3
	}
	return picture(p.title, y, b.String())
}

// hint explains the plot's axis.
func (p *plot) hint() string {
	var parts []string
	if p.line > 0 {
		parts = append(parts, "the mark is at "+humanize.Number(p.line))
	}
	if _, logarithmic := p.axis(); logarithmic {
		parts = append(parts, "logarithmic scale")
	}
	return strings.Join(parts, "; ")
}

func plottable(v float64) bool { return v > 0 && !math.IsInf(v, 1) }

// axis returns the mapping from value to x coordinate.
func (p *plot) axis() (place func(float64) float64, logarithmic bool) {
	if p.reach > 0 {
		return func(v float64) float64 { return barWidth / 2 * min(2, max(0, 1+math.Log(v)/math.Log(p.reach))) }, true
	}
	lo, hi := math.Inf(1), p.line
	for _, b := range p.bars {
		for _, v := range []float64{b.value, b.lo, b.hi, p.line} {
			if plottable(v) {
				lo, hi = min(lo, v), max(hi, v)
			}
		}
	}
	if hi <= 100*lo {
		return func(v float64) float64 { return barWidth * min(1, v/max(hi, 1e-300)) }, false
	}
	from := math.Log10(lo) - 0.5 // keeps the smallest bar visible
	return func(v float64) float64 {
		return barWidth * min(1, max(0, (math.Log10(max(v, 1e-300))-from)/(math.Log10(hi)-from)))
	}, true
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
	for n, side := range slices.DeleteFunc(sides, func(l labelled) bool { return !plottable(at(l.name, "p50")) }) {
		colour := fmt.Sprintf("var(--k%d,currentColor)", n+1)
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
