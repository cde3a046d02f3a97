package compare

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/reportstyle"
	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

var (
	//go:embed assets/compare.html
	pageHTML string
	//go:embed assets/compare.css
	pageCSS string
)

var pageTemplate = template.Must(template.New("compare").Funcs(template.FuncMap{"spans": splitCommands}).Parse(pageHTML))

// span is a part of a sentence. Code marks a command, which the sentence has in backticks.
type span struct {
	Text string
	Code bool
}

func splitCommands(sentence string) (list []span) {
	for i, part := range strings.Split(sentence, "`") {
		list = append(list, span{part, i%2 == 1})
	}
	return list
}

// comparePage is the template's data. html/template escapes the strings; the style is an embedded asset.
type comparePage struct {
	*Comparison
	CSP             string
	Style           template.CSS
	Title           string
	Word, Class     string   // the verdict
	Reasons, Folded []string // for the verdict; the page collapses the second list
	Pairs           []pairView
}

type pairView struct {
	*Pair
	Conclusion string
	Improved   []string
	Scenarios  []scenarioView
}

type scenarioView struct {
	Name      string
	Timelines []curveView
	Rows      []rowView
	Curves    []curveView
}

type rowView struct {
	Metric, Change, Finding, Class string
	Dots                           dotPlot
}

// dotPlot has one row of dots per group on a shared scale. Coordinates are in SVG units, 560 wide.
type dotPlot struct {
	Lines  []dotLine
	Ticks  []tick
	Height float64
	Label  string // for screen readers
}

type dotLine struct {
	Label, Median, Interval string
	Class                   string // "a" or "b"
	Y, MedianX              float64
	Dots                    []point
	Lo, Width               float64 // of the interval; Width 0 = none
}

type point struct{ X, Y float64 }

type tick struct {
	X    float64
	Text string
}

// curveView is a chart of one metric, with the lines of all runs of both sides.
type curveView struct {
	Title, Hint string
	Paths       []curvePath
	XTick       []tick
	YTick       []tick // X is the height here
}

type curvePath struct {
	Class, Data string
}

// scale converts a value to a coordinate.
type scale func(float64) float64

// shownReasons limits the reasons that precede the charts.
const shownReasons = 2

// WritePage writes the comparison as one HTML file without scripts. groups must be those passed to Compare.
func WritePage(w io.Writer, c *Comparison, groups []Group) error {
	style := reportstyle.CSS + pageCSS
	page := comparePage{
		Comparison: c, Style: template.CSS(style), Title: groups[0].Label,
		CSP: fmt.Sprintf("default-src 'none'; style-src %s; base-uri 'none'; form-action 'none'", output.SourceHash(style)),
	}
	code, reasons := Gate(c, groups)
	page.Word, page.Class = pageVerdict(code)
	shown := min(len(reasons), shownReasons)
	page.Reasons, page.Folded = reasons[:shown], reasons[shown:]
	for i := range c.Pairs {
		p := &c.Pairs[i]
		page.Title += " and " + p.B
		v := pairView{Pair: p}
		if n := len(p.regressions()); n > 0 {
			v.Conclusion = fmt.Sprintf("%s (B) is worse than %s (A) in %s.", p.B, p.A, text.Plural(n, "metric"))
		}
		for j := range p.Rows {
			r := &p.Rows[j]
			if n := len(v.Scenarios); n == 0 || v.Scenarios[n-1].Name != r.Scenario {
				a, b := &groups[0], &groups[i+1]
				v.Scenarios = append(v.Scenarios,
					scenarioView{Name: r.Scenario, Timelines: timelines(a, b, r.Scenario), Curves: curves(a, b, r.Scenario)})
			}
			if r.Verdict == stats.Better {
				v.Improved = append(v.Improved, r.Scenario+" "+r.Metric+" "+r.change())
			}
			s := &v.Scenarios[len(v.Scenarios)-1]
			s.Rows = append(s.Rows, rowView{r.Metric, r.change(), r.finding(), classes[r.Verdict], dots(p, r)})
		}
		page.Pairs = append(page.Pairs, v)
	}
	return pageTemplate.Execute(w, page)
}

// pageVerdict returns the word and the CSS class for a result of Gate.
func pageVerdict(code plan.ExitCode) (word, class string) {
	switch code {
	case plan.ExitPass:
		return "NO REGRESSION", "ok"
	case plan.ExitThreshold:
		return "REGRESSION", "bad"
	case plan.ExitInvalid:
		return "INCONCLUSIVE", "warn"
	}
	return "FAIL", "bad"
}

// classes are the CSS classes of the rows.
var classes = map[stats.Verdict]string{stats.Worse: "bad", stats.Undecided: "warn", stats.Better: "ok", stats.Within: "info"}

// Dot plot dimensions.
const (
	dotWidth  = 560.0
	dotMargin = 14.0
	rowHeight = 26.0
)

func dots(p *Pair, r *Row) dotPlot {
	all := slices.Concat(r.A.Values, r.B.Values) // a row has at least one value
	lo, hi := slices.Min(all), slices.Max(all)
	same := hi == lo
	if same {
		lo, hi = lo-1, hi+1
	}
	x := func(v float64) float64 {
		return math.Round(10*(dotMargin+(v-lo)/(hi-lo)*(dotWidth-2*dotMargin))) / 10
	}
	plot := dotPlot{Height: 2*rowHeight + 22, Label: fmt.Sprintf("%s: %s, then %s", r.Metric, r.median(&r.A), r.median(&r.B))}
	for i, s := range []*Summary{&r.A, &r.B} {
		if s.N == 0 {
			continue
		}
		l := dotLine{Label: p.A, Class: "a", Y: rowHeight*float64(i) + rowHeight/2, MedianX: x(s.Median),
			Median: r.median(s), Interval: r.interval(s)}
		if i == 1 {
			l.Label, l.Class = p.B, "b"
		}
		for j, v := range s.Values {
			l.Dots = append(l.Dots, point{x(v), l.Y + float64(j%3-1)*4}) // three rows, so that equal values do not overlap
		}
		if s.Lo != nil {
			l.Lo, l.Width = x(*s.Lo), max(x(*s.Hi)-x(*s.Lo), 1)
		}
		plot.Lines = append(plot.Lines, l)
	}
	if same {
		plot.Ticks = []tick{{x((lo + hi) / 2), r.show((lo + hi) / 2)}}
		return plot
	}
	for _, f := range []float64{0, .5, 1} {
		v := lo + (hi-lo)*f
		plot.Ticks = append(plot.Ticks, tick{x(v), r.show(v)})
	}
	return plot
}

// Line chart dimensions.
const (
	curveWidth, curveHeight = 520.0, 280.0
	curveLeft, curveBottom  = 64.0, 26.0
	curveSpan               = curveWidth - curveLeft - 26
)

// curveY returns the coordinate at a fraction of the vertical axis.
func curveY(fraction float64) float64 { return (curveHeight - curveBottom) * (1 - fraction*.96) }

// curves draws the percentile curves of the busiest stage, a line per run.
func curves(a, b *Group, scenario string) (list []curveView) {
	s := find(a.Runs[0], scenario) // only the scenarios of this run have rows
	stage, most := "", int64(-1)
	for i := range s.Stages {
		if s.Stages[i].Records > most {
			stage, most = s.Stages[i].Name, s.Stages[i].Records
		}
	}
	for _, metric := range []string{"produce.latency", "e2e.latency"} {
		v := curveView{Title: metric + ", stage " + stage,
			Hint: "One line per run, up to the last percentile with ten samples beyond it; every step to the right is ten times rarer."}
		var traces []trace
		eachRun(a, b, scenario, func(class string, s *report.Scenario) {
			for _, c := range s.Curves {
				if c.Metric == metric && c.Stage == stage && len(c.Points) > 1 {
					traces = append(traces, trace{class, reliable(c.Points)})
				}
			}
		})
		if end, low, high := extent(traces); high > 0 {
			v.drawTraces(traces, v.percentileAxis(end), v.latencyAxis(low, high))
			list = append(list, v)
		}
	}
	return list
}

// reliable drops the points with fewer than ten samples beyond them. The last point is at twice the sample count.
func reliable(curve []report.CurvePoint) (points []point) {
	enough := curve[len(curve)-1].Inverse / 20
	for i, p := range curve {
		if p.ValueNs > 0 && (p.Inverse <= enough || i < 2) {
			points = append(points, point{p.Inverse, float64(p.ValueNs)})
		}
	}
	return points
}

// percentileAxis adds the ticks of a logarithmic horizontal axis of 1/(1-quantile), up to at least end.
func (v *curveView) percentileAxis(end float64) scale {
	right := max(1, math.Ceil(math.Log10(end)))
	x := func(inverse float64) float64 { return curveLeft + math.Log10(inverse)/right*curveSpan }
	for n := 0.0; n <= right; n++ {
		label := "0"
		if n > 0 {
			label = fmt.Sprintf("%.*f%%", max(0, int(n)-2), 100-math.Pow(10, 2-n))
		}
		v.XTick = append(v.XTick, tick{x(math.Pow(10, n)), label})
	}
	return x
}

// latencyAxis adds the ticks of a logarithmic vertical axis that holds low and high, in nanoseconds.
func (v *curveView) latencyAxis(low, high float64) scale {
	low, high = math.Floor(math.Log10(low)), math.Ceil(math.Log10(high*1.001))
	y := func(ns float64) float64 { return curveY(max(math.Log10(ns)-low, 0) / (high - low)) }
	for n := low; n <= high; n++ {
		v.YTick = append(v.YTick, tick{y(math.Pow(10, n)), shortLatency(math.Pow(10, n))})
	}
	return y
}

// shortLatency formats a latency without trailing zeros: "10 ms".
func shortLatency(ns float64) string {
	number, unit, _ := strings.Cut(humanize.Latency(int64(ns)), " ")
	if strings.Contains(number, ".") {
		number = strings.TrimRight(strings.TrimRight(number, "0"), ".")
	}
	return number + " " + unit
}
