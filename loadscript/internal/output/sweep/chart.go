package sweep

import (
	"bytes"
	_ "embed"
	"encoding/xml"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/compare"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// The chart has its own background, so it stays legible on a page whose theme differs from the browser's.
//
//go:embed assets/chart.css
var chartCSS string

// MaxVariants is how many lines the chart can tell apart: each of its colors with each dash pattern.
const MaxVariants = colors * len(dashes)

const colors = 8

var dashes = [...]string{"none", "7 4", "2 4"}

// The layout, in SVG units: two panels side by side, the key to the markers, and a row per variant.
const (
	chartWidth  = 900
	panelWidth  = 360
	panelTop    = 44
	panelBottom = 324
	keyY        = 392
	legendY     = 446
	rowHeight   = 22
)

var panelLeft = [2]float64{66, 516}

var panelStats = [2]string{"p50", "p99"}

// markerKey explains one shape of marker.
type markerKey struct {
	status Status
	text   string
	offset float64 // from the left edge of the first panel
}

var markerKeys = []markerKey{
	{Passed, "within the SLO", 0},
	{Missed, "missed the SLO", 140},
	{Generator, "loadscript was the limit", 285},
	{Failed, "failed or lost records", 485},
}

// canvas builds an SVG document.
type canvas struct {
	bytes.Buffer
	maxRate, rateStep float64
	minNs, maxNs      float64 // of the logarithmic latency axis
}

func (s *Sweep) writeChart(w io.Writer) error {
	_, err := io.WriteString(w, s.chart())
	return err
}

// chart draws p50 and p99 against the achieved rate.
func (s *Sweep) chart() string {
	c, height := s.newCanvas(), legendY+rowHeight*len(s.lines)
	for _, l := range s.lines {
		if l.caveat(&s.opts) != "" {
			height += rowHeight
		}
	}
	fmt.Fprintf(c, `<svg xmlns="http://www.w3.org/2000/svg" class="sweep" role="img" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">`, chartWidth, height)
	fmt.Fprintf(c, "\n<title>%s against throughput</title>\n<style>%s</style>\n", s.metric, chartCSS)
	fmt.Fprintf(c, `<rect class="paper" width="%d" height="%d" rx="8"/>`+"\n", chartWidth, height)
	for i, stat := range panelStats {
		s.drawPanel(c, panelLeft[i], stat)
	}
	for _, key := range markerKeys {
		x := panelLeft[0] + key.offset
		c.keyMarker(x+5, keyY-4, key)
		c.text("start", x+16, keyY, key.text)
	}
	heading := clip("Highest rate within the SLO: "+s.slo(), 100)
	if word, _ := s.verdict(); word != "PASS" {
		c.text("end bad", panelLeft[1]+panelWidth, keyY, word)
	}
	c.text("start", panelLeft[0], legendY-rowHeight, heading)
	y := float64(legendY)
	for n, l := range s.lines {
		f, class := l.finding(&s.opts), "end strong"
		if f.code != plan.ExitPass {
			class = "end bad"
		}
		c.swatch(panelLeft[0], y-4, n)
		// The other units of a lifecycle's rate do not fit into the first column.
		highest, _, _ := strings.Cut(f.String(), " (")
		c.text(class, panelLeft[0]+205, y, highest)
		c.text("start name", panelLeft[0]+221, y, clip(l.Name+strings.TrimPrefix(f.String(), highest), 75))
		y += rowHeight
		if caveat := l.caveat(&s.opts); caveat != "" {
			c.text("start warn", panelLeft[0]+221, y-4, clip(caveat, 80))
			y += rowHeight
		}
	}
	c.WriteString("</svg>\n")
	return c.String()
}

// caveat names the rates below the variant's highest at which the cluster missed the SLO, or returns "". Without it,
// a legend would suggest that every lower rate passed.
func (l *line) caveat(o *Options) string {
	highest := l.finding(o).highest
	var rates []string
	for _, p := range l.points {
		if highest != nil && p.rate < highest.rate && p.status() >= Missed {
			rates = append(rates, l.label(p.rate))
		}
	}
	if len(rates) == 0 {
		return ""
	}
	return "but missed the SLO at " + strings.Join(rates, ", ")
}

// drawPanel draws one statistic of all variants, with its axes and its limit.
func (s *Sweep) drawPanel(c *canvas, left float64, stat string) {
	c.axes(left, s.metric+" "+stat)
	if ns := s.limit(stat); ns > 0 {
		fmt.Fprintf(c, `<path class="limit" d="M%.1f %.1fh%d"/>`+"\n", left, c.y(ns), panelWidth)
		c.text("start", left+4, c.y(ns)-5, "SLO")
	}
	for n, l := range s.lines {
		s.drawLine(c, left, n, l, stat)
	}
}

// swatch draws a sample of the line of variant n.
func (c *canvas) swatch(x, y float64, n int) {
	fmt.Fprintf(c, `<g class="k%d"><path class="line" stroke-dasharray="%s" d="M%.1f %.1fh28"/></g>`,
		n%colors, dashes[n/colors], x, y)
}

// keyMarker draws a marker in a neutral color.
func (c *canvas) keyMarker(x, y float64, key markerKey) {
	c.WriteString(`<g class="key">`)
	c.marker(x, y, key.status, key.text)
	c.WriteString("</g>\n")
}

// limit returns the upper limit that all variants have on a statistic of the drawn latency, or 0.
func (s *Sweep) limit(stat string) (ns float64) {
	for _, l := range s.lines {
		i := slices.IndexFunc(l.thresholds(), func(t plan.Threshold) bool {
			return t.Metric == s.metric && t.Stat == stat && strings.HasPrefix(t.Op, "<") && t.Topic+t.Group+t.During == ""
		})
		if i < 0 || ns != 0 && ns != l.thresholds()[i].Value {
			return 0
		}
		ns = l.thresholds()[i].Value
	}
	return ns
}

// newCanvas chooses axes that hold all points and limits.
func (s *Sweep) newCanvas() *canvas {
	rate, latencies := 1.0, []float64{s.limit("p50"), s.limit("p99")}
	for _, l := range s.lines {
		for _, p := range l.points {
			f := p.figures(s.metric)
			rate = max(rate, f.achieved.Median)
			if f.achieved.N == 0 {
				rate = max(rate, l.scenario().RecordRate(p.rate))
			}
			latencies = slices.Concat(latencies, f.p50.Values, f.p99.Values)
		}
	}
	if latencies = slices.DeleteFunc(latencies, func(ns float64) bool { return ns <= 0 }); len(latencies) == 0 {
		latencies = []float64{float64(time.Millisecond)}
	}
	// Neighboring round numbers differ by a factor of at most 2.5, so minNs is below all latencies.
	c := &canvas{minNs: output.RoundUp(slices.Min(latencies) / 2.6), maxNs: output.RoundUp(slices.Max(latencies) * 1.1),
		rateStep: output.RoundUp(rate / 6)}
	c.maxRate = math.Ceil(rate/c.rateStep-0.05) * c.rateStep
	return c
}

func (c *canvas) x(left, rate float64) float64 { return left + panelWidth*rate/c.maxRate }

func (c *canvas) y(ns float64) float64 {
	return panelBottom - (panelBottom-panelTop)*math.Log(max(ns, c.minNs)/c.minNs)/math.Log(c.maxNs/c.minNs)
}

func (c *canvas) axes(left float64, title string) {
	c.text("start strong", left, panelTop-16, title)
	c.text("middle", left+panelWidth/2, panelBottom+38, "achieved throughput (records/s)")
	for i := 0.0; i*c.rateStep <= c.maxRate; i++ {
		x := c.x(left, i*c.rateStep)
		fmt.Fprintf(c, `<path class="grid" d="M%.1f %dV%d"/>`, x, panelTop, panelBottom)
		c.text("middle", x, panelBottom+18, strings.TrimSuffix(plan.FormatRate(i*c.rateStep), "/s"))
	}
	for ns := c.minNs; ns <= c.maxNs; ns = output.RoundUp(ns * 1.5) {
		if decade := math.Log10(ns); c.maxNs/c.minNs <= 1000 || math.Abs(decade-math.Round(decade)) < 0.01 {
			fmt.Fprintf(c, `<path class="grid" d="M%.1f %.1fh%d"/>`, left, c.y(ns), panelWidth)
			c.text("end", left-8, c.y(ns)+4, time.Duration(ns).String())
		}
	}
}

// drawLine draws variant n in one panel. The line joins only the points that measured the cluster.
func (s *Sweep) drawLine(c *canvas, left float64, n int, l *line, stat string) {
	var path []string
	var markers canvas
	for _, p := range l.points {
		f := p.figures(s.metric)
		latency := map[string]compare.Summary{"p50": f.p50, "p99": f.p99}[stat]
		x, y := c.x(left, f.achieved.Median), c.y(latency.Median)
		if latency.N == 0 { // at the top, by its offered rate
			x, y = c.x(left, l.scenario().RecordRate(p.rate)), panelTop
		} else if p.status() == Passed || p.status() == Missed {
			path = append(path, fmt.Sprintf("%.1f,%.1f", x, y))
		}
		if latency.Lo != nil {
			fmt.Fprintf(&markers, `<path class="interval" d="M%.1f %.1fV%.1f"/>`, x, c.y(*latency.Lo), c.y(*latency.Hi))
		}
		r := s.row(l, p)
		markers.marker(x, y, p.status(), fmt.Sprintf("%s at %s, %s", l.Name, r.Offered, r.summary()))
	}
	fmt.Fprintf(c, `<g class="k%d"><polyline class="line" stroke-dasharray="%s" points="%s"/>`+"\n%s</g>\n",
		n%colors, dashes[n/colors], strings.Join(path, " "), markers.String())
}

// marker draws a point. Its shape gives the status, so that the color is free for the variant.
func (c *canvas) marker(x, y float64, status Status, tooltip string) {
	const circle = "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0z"
	class, shape := "failed", "m-5-5l10 10m0-10l-10 10"
	switch status {
	case Passed:
		class, shape = "passed", circle
	case Generator:
		class, shape = "hollow", circle
	case Missed:
		class, shape = "missed", "m0-6l5.5 10h-11z"
	}
	fmt.Fprintf(c, `<path class="%s" d="M%.1f %.1f%s"><title>%s</title></path>`+"\n", class, x, y, shape, escape(tooltip))
}

func (c *canvas) text(class string, x, y float64, text string) {
	fmt.Fprintf(c, `<text class="%s" x="%.1f" y="%.1f">%s</text>`+"\n", class, x, y, escape(text))
}

// escape also replaces the characters that XML does not allow.
func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // to memory
	return b.String()
}

func clip(text string, most int) string {
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most-1]) + "…"
	}
	return text
}
