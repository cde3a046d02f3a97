package compare

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// timelinePoints limits the points per run, and so the size of the page.
const timelinePoints = 200

// trace is one metric of one run. A negative Y is unknown.
type trace struct {
	class  string // "a" or "b"
	points []point
}

// eachRun visits a scenario in the runs that have it, with their side: "a" or "b".
func eachRun(a, b *Group, scenario string, visit func(side string, s *report.Scenario)) {
	for i, g := range []*Group{a, b} {
		for _, r := range g.Runs {
			if s := find(r, scenario); s != nil {
				visit([]string{"a", "b"}[i], s)
			}
		}
	}
}

// timelines draws a scenario's rate and p99 latency over time, a line per run. It omits a chart without data.
func timelines(a, b *Group, scenario string) (list []curveView) {
	var rates, latencies []trace
	eachRun(a, b, scenario, func(class string, s *report.Scenario) {
		rate, latency := trace{class: class}, trace{class: class}
		for _, p := range output.Timeline(s, timelinePoints) {
			rate.points = append(rate.points, point{p.Seconds, p.Rate})
			latency.points = append(latency.points, point{p.Seconds, p.P99Ms * 1e6})
		}
		rates, latencies = append(rates, rate), append(latencies, latency)
	})
	if end, _, high := extent(rates); high > 0 {
		v := curveView{Title: "Rate over time", Hint: "Records per second, one line per run."}
		v.drawTraces(rates, v.timeAxis(end), v.rateAxis(high))
		list = append(list, v)
	}
	if end, low, high := extent(latencies); high > 0 {
		v := curveView{Title: "Produce p99 over time", Hint: "One line per run, on a logarithmic axis."}
		v.drawTraces(latencies, v.timeAxis(end), v.latencyAxis(low, high))
		list = append(list, v)
	}
	return list
}

// extent returns the largest X, and the range of the positive values. high is 0 if there are none.
func extent(traces []trace) (end, low, high float64) {
	end, low = 1, math.Inf(1)
	for _, t := range traces {
		for _, p := range t.points {
			end = max(end, p.X)
			if p.Y > 0 {
				low, high = min(low, p.Y), max(high, p.Y)
			}
		}
	}
	return end, low, high
}

// drawTraces adds the lines, with a gap wherever a value is unknown.
func (v *curveView) drawTraces(traces []trace, x, y scale) {
	for _, t := range traces {
		var b strings.Builder
		for i, p := range t.points {
			switch {
			case p.Y < 0:
			case i == 0 || t.points[i-1].Y < 0:
				fmt.Fprintf(&b, "M%.1f,%.1fh0", x(p.X), y(p.Y)) // h0 makes an isolated point visible
			default:
				fmt.Fprintf(&b, "L%.1f,%.1f", x(p.X), y(p.Y))
			}
		}
		v.Paths = append(v.Paths, curvePath{t.class, b.String()})
	}
}

// timeAxis adds the ticks of a horizontal axis from 0 to end seconds.
func (v *curveView) timeAxis(end float64) scale {
	x := func(seconds float64) float64 { return curveLeft + seconds/end*curveSpan }
	unit := 1.0 // a second, a minute or an hour
	for unit < 3600 && end > 120*unit {
		unit *= 60
	}
	step := unit * output.RoundUp(max(end/unit/6, 1))
	for t := 0.0; t <= end; t += step {
		v.XTick = append(v.XTick, tick{x(t), plan.FormatDuration(time.Duration(t) * time.Second)})
	}
	return x
}

// rateAxis adds the ticks of a vertical axis from 0 to at least high records per second.
func (v *curveView) rateAxis(high float64) scale {
	step := output.RoundUp(max(high/5, 1))
	top := math.Ceil(high/step) * step
	y := func(rate float64) float64 { return curveY(rate / top) }
	for rate := 0.0; rate <= top; rate += step {
		v.YTick = append(v.YTick, tick{y(rate), strings.TrimSuffix(plan.FormatRate(rate), "/s")})
	}
	return y
}
