package main

import (
	"fmt"
	"html"
	"math"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
)

// bar is one row of a plot.
type bar struct {
	label  string
	value  float64
	lo, hi float64 // minimum and maximum, drawn as a whisker if both are positive and finite
}

// plot is a horizontal bar chart. Its axis is linear from 0, or logarithmic if the values span more than two orders of
// magnitude. Its x coordinates are percentages, so it fits any width without scaling its text.
type plot struct {
	title, unit string
	bars        []bar
	line        float64 // a reference mark, such as the ratio 1; 0 for none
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
		fmt.Fprintf(&b, `<rect style="fill:var(--a,#2a78d6)" x="%.1f%%" y="%d" width="%.1f%%" height="10" rx="2"/>`,
			min(from, end), y+2, max(0.2, math.Abs(end-from)))
		const stroke = `<line stroke="currentColor" x1="%.1f%%" x2="%.1f%%" y1="%d" y2="%d"/>`
		if plottable(one.lo) && plottable(one.hi) {
			fmt.Fprintf(&b, stroke, x(one.lo), x(one.hi), y+7, y+7)
		}
		if p.line > 0 {
			fmt.Fprintf(&b, stroke, x(p.line), x(p.line), y, y+14)
		}
		fmt.Fprintf(&b, `<text x="100%%" y="%d" text-anchor="end" font-weight="600">%s</text>`, y+11, cell(one.value, p.unit))
		y += lineHeight + 3
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="100%%" height="%d" font-size="12" fill="currentColor" `+
		`role="img" aria-label="%s">%s</svg>`+"\n", y, html.EscapeString(p.title), b.String())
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
