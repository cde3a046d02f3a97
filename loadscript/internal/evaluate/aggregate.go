package evaluate

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// aggregate accumulates one statistic of one metric over samples.
type aggregate struct {
	metric, stat, topic, group string

	latencies  *hist.Histogram // latency metrics only
	sum, width float64         // value × seconds, and seconds; counters use sum only
	min, max   float64
	n          int     // samples that had a value
	sent       float64 // records sent, for errors.rate
	missing    float64 // seconds outside faults in which a gauge had no value
}

func newAggregate(metric, stat, topic, group string) *aggregate {
	return &aggregate{metric: metric, stat: stat, topic: topic, group: group, min: math.Inf(1), max: math.Inf(-1)}
}

// isLatency reports whether a metric is a latency distribution.
func isLatency(metric string) bool {
	switch metric {
	case "produce.latency", "produce.service_time", "produce.delay", "e2e.latency", "generator.lag", "process.latency", "reply.latency":
		return true
	}
	return false
}

// overlap returns how much of a sample lies in a window.
func overlap(t measure.Sample, w workload.Window) time.Duration {
	return max(min(time.Duration(t.TNs), w.To)-max(time.Duration(t.TNs-t.WidthNs), w.From), 0)
}

// add accumulates the part of the sample that lies in the window.
func (g *aggregate) add(t measure.Sample, w workload.Window) {
	inside := overlap(t, w)
	if inside == 0 {
		return
	}
	part := float64(inside) / float64(t.WidthNs)
	within := func(count func(measure.Traffic) int64) float64 { return t.Within(w, g.topic, g.group, count) }
	switch {
	case isLatency(g.metric):
		// a histogram goes to the window that covers most of it
		if h := t.Latency(g.metric, g.topic, g.group); h != nil && h.Count() > 0 && part >= 0.5 {
			if g.latencies == nil {
				g.latencies = hist.New()
			}
			g.latencies.Merge(h)
		}
	case g.metric == "errors.rate":
		g.sum += within(func(c measure.Traffic) int64 { return c.Errors })
		g.sent += within(sent)
		g.n++
	case g.metric == "dropped":
		g.sum += within(func(c measure.Traffic) int64 { return c.Dropped })
		g.n++
	case g.metric == "late":
		g.sum += float64(t.Late) * part
		g.n++
	case g.metric == "consume.lag" && g.n > 0 && mostlyNextStage(&t, w):
		// The sampler reads the lag at the end of the second, when it is mostly that of the next stage's records.
	default:
		v, ok := t.Gauge(g.metric, g.topic, g.group)
		if isThroughput(g.metric) {
			v = within(func(c measure.Traffic) int64 {
				n, _ := c.Count(g.metric)
				return n
			}) / inside.Seconds()
		}
		if !ok {
			if !t.Disturbed {
				g.missing += inside.Seconds()
			}
			return
		}
		g.n++
		g.sum, g.width = g.sum+v*inside.Seconds(), g.width+inside.Seconds()
		g.max = max(g.max, v)
		// Only a full second can be a rate's minimum, because window edges split samples.
		if part > 0.95 && t.WidthNs >= int64(time.Second)/2 || !isThroughput(g.metric) {
			g.min = min(g.min, v)
		}
	}
}

// mostlyNextStage reports whether a stage ends with the window, and most of the sample's records were sent after that.
func mostlyNextStage(t *measure.Sample, w workload.Window) bool {
	return slices.ContainsFunc(t.Boundaries, func(b measure.Boundary) bool { return b.At == w.To && 2*b.Traffic[0].Sent < t.Handed })
}

// addOverdue accumulates the latencies or the lag time in a sample that follows a period, of the records due before the
// period's end. Those are the ones that waited longer than the time since then, or all if no later record was due.
func (g *aggregate) addOverdue(t measure.Sample, end time.Duration, all bool) {
	since := time.Duration(t.TNs) - end
	if age, ok := t.Watched[g.group]; ok && g.metric == "consume.lag_time" && since > 0 && (all || time.Duration(age.LagNs) > since) {
		g.n, g.max = g.n+1, max(g.max, float64(age.LagNs))
	}
	if !isLatency(g.metric) || 2*since <= time.Duration(t.WidthNs) { // otherwise add has counted the sample
		return
	}
	if all {
		since = 0
	}
	if h := t.Latency(g.metric, g.topic, g.group); h != nil && (h.Max() > since || h.Clamped() > 0) {
		if g.latencies == nil {
			g.latencies = hist.New()
		}
		g.latencies.MergeAbove(h, since)
	}
}

// isThroughput reports whether a metric counts records or bytes per second.
func isThroughput(metric string) bool {
	return metric != "errors.rate" && strings.HasSuffix(metric, ".rate") || strings.HasSuffix(metric, ".bytes")
}

// A gauge may lack values for the longer of these, as while a watched group makes its first commit. Beyond that, the
// values that it has do not describe the run.
const (
	maxMissing         = 10 * time.Second
	maxMissingFraction = 0.1
)

// tooSparse reports whether a gauge that lacked values for missing of all seconds cannot be evaluated.
func tooSparse(missing, all float64) bool {
	return missing > max(maxMissing.Seconds(), maxMissingFraction*all)
}

// empty reports whether no sample had a value.
func (g *aggregate) empty() bool {
	if isLatency(g.metric) {
		return g.latencies == nil
	}
	return g.n == 0
}

// value writes the statistic to out. It returns false if the statistic is unknown or was not measured.
func (g *aggregate) value(out *report.Threshold) bool {
	switch {
	case isLatency(g.metric):
		h := g.latencies
		if h == nil {
			h = hist.New()
		}
		return latencyStat(out, h, g.stat)
	case g.metric == "errors.rate":
		if g.sum > 0 { // a record may fail in a later window than it was sent in
			out.Value = g.sum / max(g.sent, g.sum)
		}
		return true
	case g.metric == "dropped", g.metric == "late":
		out.Value = math.Round(g.sum)
		return true
	case g.n == 0:
		return false
	}
	switch g.stat {
	case "max":
		out.Value = g.max
	case "min":
		out.Value = g.min
		if math.IsInf(g.min, 1) { // a short stage has no full second
			out.Value = g.sum / g.width
		}
	case "mean", "":
		out.Value = g.sum / g.width
	default:
		return false
	}
	return true
}

// latencyStat writes a statistic of the histogram to out. It returns false for an unknown statistic.
func latencyStat(out *report.Threshold, h *hist.Histogram, stat string) bool {
	out.Samples = h.Count()
	highest := 1.0 // the highest quantile that the statistic depends on
	switch stat {
	case "min":
		out.Value, highest = float64(h.Min()), 0
	case "mean":
		out.Value = float64(h.Mean())
	case "max":
		out.Value = float64(h.Max())
	default:
		q, ok := plan.Quantile(stat)
		if !ok {
			return false
		}
		out.Value, out.Weak, highest = float64(h.Quantile(q)), !h.Enough(q), q
	}
	out.AtLeast = hist.ClampedAt(h.Count(), h.Clamped(), highest)
	return true
}
