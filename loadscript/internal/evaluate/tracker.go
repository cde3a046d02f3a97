package evaluate

import (
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// tracker evaluates one threshold incrementally, in constant memory. It serves windowed thresholds, thresholds outside
// faults, and per-second gauges. Percentiles of a whole stage come from the slots instead, which hold them exactly by
// intended time.
//
// A sample holds the latencies of the records that completed in it, so a stall at the end of the period shows only in
// later samples. The tracker therefore also takes from those the records that were due in the period.
type tracker struct {
	plan    plan.Threshold
	slo     bool // part of find_max_rate's SLO: it can fail a trial but never aborts the run
	watched bool // it follows a watched group's commits instead of the samples
	w       workload.Window
	final   bool       // no stage follows w
	planned float64    // records scheduled in w
	whole   *aggregate // nil if the slots provide the value

	current   workload.Window // the current window of a windowed threshold
	open      *aggregate
	busy      bool // in the current window, records were sent, dropped or kept waiting
	evaluated int  // windows evaluated
	passed    int
	weak      int
	silent    int               // windows with load, but without a measurement
	worst     *report.Threshold // of the windows with a measurement; nil before the first
	missed    workload.Window   // from the start of the first window that failed to the end of the last

	// tail is the last whole window together with the rest of the period, which is too short to be evaluated alone.
	// That window passes only if it also holds with the tail. It is nil before then, and for counters and rates.
	tail                    *aggregate
	lastCounted, lastPassed bool // the last whole window is among the evaluated, and the passed

	// rest counts the errors or drops that a threshold evaluated by time does not see, because they follow its last whole
	// window or occur in the drain. It is nil for other thresholds.
	rest       *aggregate
	restWindow workload.Window
	// within counts all errors or drops that occurred in w. It is set with rest if another stage follows, unless a fault may
	// exempt what occurs in that stage.
	within *aggregate
}

// period returns the window that a threshold covers.
func period(c *workload.Schedule, t plan.Threshold) workload.Window {
	w := c.Measured()
	for i, st := range c.Plan.Stages {
		if t.During != "" && st.Name == t.During {
			w = c.Stage(i)
		}
	}
	return w
}

func newTracker(c *workload.Schedule, t plan.Threshold) *tracker {
	w := &tracker{plan: t, w: period(c, t)}
	w.final = w.w.To == c.Plan.Duration()
	w.setEnd(c, w.w.To)
	if t.Window > 0 {
		w.current = workload.Window{From: w.w.From, To: w.w.From + t.Window}
		w.open = w.newAggregate()
	}
	if t.OutsideFaults || t.Abort || !bySlot(t.Metric) {
		w.whole = w.newAggregate()
	}
	if byTime(t) && (t.Metric == "errors.rate" || t.Metric == "dropped") {
		w.rest = w.newAggregate()
		if !w.final && (!t.OutsideFaults || len(c.Plan.Faults) == 0) {
			w.within = w.newAggregate()
		}
	}
	return w
}

// setEnd sets the end of the tracker's period, and what depends on it.
func (w *tracker) setEnd(c *workload.Schedule, end time.Duration) {
	w.w.To = end
	w.planned = c.Plan.Due(end) - c.Plan.Due(w.w.From)
	w.restWindow = workload.Window{From: end, To: end}
	if w.plan.Window > 0 && end > w.w.From {
		w.restWindow.From -= (end - w.w.From) % w.plan.Window
	}
	if w.final {
		w.restWindow.To = math.MaxInt64
	}
}

func (w *tracker) newAggregate() *aggregate {
	stat := w.plan.Stat
	if stat == "" && w.plan.Metric == "consume.lag" {
		stat = "max"
	}
	return newAggregate(w.plan.Metric, stat, w.plan.Topic, w.plan.Group)
}

// byTime reports whether a threshold selects its samples by the time at which they were taken.
func byTime(t plan.Threshold) bool { return t.Window > 0 || t.OutsideFaults }

// bySlot reports whether the slots, which group records by intended time, provide the metric.
func bySlot(metric string) bool {
	switch metric {
	case "errors.rate", "dropped", "late", "reply.missing", "reply.missing_rate", "reply.repeated", "reply.wrong", "reply.wrong_rate", "reply.diverted_rate":
		return true
	}
	return isLatency(metric)
}

// observe accumulates a sample.
func (w *tracker) observe(t measure.Sample) {
	excluded := w.plan.OutsideFaults && t.Disturbed
	if w.whole != nil && !excluded {
		w.whole.add(t, w.w)
		w.whole.addOverdue(t, w.w.To, w.final)
	}
	if w.rest != nil && !excluded {
		w.rest.add(t, w.restWindow)
	}
	if w.within != nil {
		w.within.add(t, w.w)
	}
	if w.open == nil {
		return
	}
	// A sample that spans two windows is divided between them.
	for time.Duration(t.TNs) > w.current.From && w.current.To <= w.w.To {
		if !excluded {
			w.open.add(t, w.current)
			// Samples end a little late, and a fault may exclude all of the window but that overlap.
			if 2*overlap(t, w.current) >= min(time.Duration(t.WidthNs), w.plan.Window) {
				w.busy = w.busy || t.Handed+t.Dropped > 0 || t.InFlight > 0 && t.Offered > 0
			}
		}
		if time.Duration(t.TNs) < w.current.To {
			return
		}
		w.close()
	}
	if w.tail != nil && !excluded {
		w.tail.add(t, workload.Window{From: w.current.From, To: w.w.To})
		w.tail.addOverdue(t, w.w.To, w.final)
	}
}

// close evaluates the current window and opens the next.
func (w *tracker) close() {
	var out report.Threshold
	evaluated, passed := w.evaluated, w.passed
	switch known := w.open.value(&out); {
	case w.open.empty() && !w.busy: // the window was idle, or a fault covered all of it
	case w.open.empty(): // there was load, but nothing was measured
		w.evaluated++
		w.silent++
		w.miss(w.current)
	case known:
		w.evaluated++
		if holds(out, w.plan) {
			w.passed++
		} else {
			w.miss(w.current)
		}
		if out.Weak {
			w.weak++
		}
		w.keepWorst(out)
	}
	w.current = workload.Window{From: w.current.To, To: w.current.To + w.plan.Window}
	if m := w.plan.Metric; w.current.To > w.w.To && (isLatency(m) || !bySlot(m) && !isThroughput(m)) {
		w.tail, w.lastCounted, w.lastPassed = w.open, w.evaluated > evaluated, w.passed > passed
	}
	w.open, w.busy = w.newAggregate(), false
}

// keepWorst remembers the window with the worst value.
func (w *tracker) keepWorst(out report.Threshold) {
	upper := isUpper(w.plan.Op)
	if w.worst == nil || (upper && out.Value > w.worst.Value) || (!upper && out.Value < w.worst.Value) {
		w.worst = &out
	}
}

// miss notes that a window failed.
func (w *tracker) miss(window workload.Window) {
	if w.missed.To == 0 {
		w.missed.From = window.From
	}
	w.missed.To = window.To
}

// worstValue returns the worst window's value and its text. That is a window without a measurement only if all others held.
func (w *tracker) worstValue() (value float64, shown string) {
	if w.silent > 0 && (w.worst == nil || holds(*w.worst, w.plan)) {
		return -1, "not measured"
	}
	return w.worst.Value, w.format(w.worst.Value)
}

// required returns the fraction of the windows that must pass.
func (w *tracker) required() float64 {
	if w.plan.OfWindows <= 0 {
		return 1
	}
	return w.plan.OfWindows
}

// abortReason explains why the threshold can no longer pass. It returns "" while it still can.
func (w *tracker) abortReason() string {
	if w.plan.Window > 0 {
		all := float64((w.w.To - w.w.From) / w.plan.Window)
		if lost := w.evaluated - w.passed; float64(lost) > (1-w.required())*all+1e-9 {
			_, worst := w.worstValue()
			return fmt.Sprintf("%d windows did not hold, worst %s", lost, worst)
		}
		return ""
	}
	g, limit := w.whole, w.plan.Value
	if g == nil || g.empty() || w.plan.OutsideFaults { // future faults may exclude any sample
		return ""
	}
	upper := isUpper(w.plan.Op)
	var out report.Threshold
	known := g.value(&out)
	switch {
	case !known:
	case isLatency(w.plan.Metric) && upper:
		if w.plan.Stat == "max" && !compare(out.Value, w.plan.Op, limit) {
			return "already " + w.format(out.Value)
		}
		// A fraction 1-q of all planned records may exceed the limit. Once more have, the rest cannot compensate.
		if q, ok := plan.Quantile(w.plan.Stat); ok && w.planned > 0 { // an executor may not know the total in advance
			may, n := (1-q)*max(w.planned, float64(g.latencies.Count())), float64(g.latencies.Count())
			if now := 1 - may/n; now > 0 && !compare(float64(g.latencies.Quantile(now)), w.plan.Op, limit) {
				return fmt.Sprintf("more than %s of the %s records have been slower", plan.FormatPercent(1-q),
					humanize.Count(int64(w.planned)))
			}
		}
	case w.plan.Metric == "errors.rate" && upper && w.planned > 0:
		if least := g.sum / max(w.planned, g.sent, 1); !compare(least, w.plan.Op, limit) {
			return fmt.Sprintf("%s errors already", humanize.Count(int64(g.sum)))
		}
	case (w.plan.Metric == "dropped" || w.plan.Metric == "late" || g.stat == "max") && upper,
		g.stat == "min" && !upper && !math.IsInf(g.min, 1):
		if !compare(out.Value, w.plan.Op, limit) {
			return "already " + w.format(out.Value)
		}
	}
	return ""
}

func (w *tracker) format(v float64) string { return formatValue(unitOf(w.plan.Metric), v) }

// withTail returns a copy of the tracker in which the last whole window fails if it does not hold with its tail.
func (w *tracker) withTail() *tracker {
	var out report.Threshold
	if w.tail == nil || w.tail.empty() || !w.tail.value(&out) || holds(out, w.plan) {
		return w
	}
	c := *w
	if !c.lastCounted {
		c.evaluated++
	}
	if c.lastPassed {
		c.passed--
	}
	c.keepWorst(out)
	c.miss(workload.Window{From: w.current.From - w.plan.Window, To: w.w.To})
	return &c
}

// windowResult writes the result of a windowed threshold to out.
func (w *tracker) windowResult(out *report.Threshold) {
	w = w.withTail()
	if w.evaluated == 0 {
		out.Shown, out.Detail = noSamples, fmt.Sprintf("no whole window of %s was measured", plan.FormatDuration(w.plan.Window))
		return
	}
	fraction := float64(w.passed) / float64(w.evaluated)
	value, worst := w.worstValue()
	out.Value, out.Pass = value, fraction >= w.required()-1e-9
	if value >= 0 {
		out.Samples = w.worst.Samples
	}
	out.Shown = fmt.Sprintf("%s of %s windows held, worst %s", humanize.Count(int64(w.passed)), humanize.Count(int64(w.evaluated)), worst)
	if w.missed.To > 0 {
		out.MissedFromNs, out.MissedToNs = int64(w.missed.From), int64(w.missed.To)
		out.Shown += fmt.Sprintf(", missed between %s and %s", plan.FormatDuration(w.missed.From), plan.FormatDuration(w.missed.To))
	}

	if out.Weak = w.weak > 0; out.Weak {
		out.Detail = fmt.Sprintf("too few samples in %s: %s means little there", text.Plural(w.weak, "window"), w.plan.Stat)
	}
	if w.silent > 0 {
		out.Detail = text.Plural(w.silent, "window") + " had load, but no measurement"
	}
}
