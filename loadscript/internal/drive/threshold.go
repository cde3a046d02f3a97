package drive

import (
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// tracker evaluates one threshold incrementally, in constant memory. It serves windowed thresholds, thresholds outside
// faults, and per-second gauges. Percentiles of a whole stage come from the slots instead, which hold them exactly by
// intended time.
type tracker struct {
	plan    plan.Threshold
	slo     bool // part of find_max_rate's SLO: it can fail a trial but never aborts the run
	w       Window
	planned float64    // records scheduled in w
	whole   *aggregate // nil if the slots provide the value

	current   Window // the current window of a windowed threshold
	open      *aggregate
	sent      int64 // records sent in the current window
	evaluated int   // windows evaluated
	passed    int
	weak      int
	worst     report.Threshold
}

func newTracker(c *Schedule, t plan.Threshold) *tracker {
	w := &tracker{plan: t, w: c.Measured()}
	for i, st := range c.Plan.Stages {
		if t.During != "" && st.Name == t.During {
			w.w = c.Stage(i)
		}
	}
	w.planned = plan.CumulativeRecords(c.Plan.Stages, w.w.To) - plan.CumulativeRecords(c.Plan.Stages, w.w.From)
	if t.Window > 0 {
		w.current = Window{w.w.From, w.w.From + t.Window}
		w.open = w.newAggregate()
	}
	if t.OutsideFaults || t.Abort || !bySlot(t.Metric) {
		w.whole = w.newAggregate()
	}
	return w
}

func (w *tracker) newAggregate() *aggregate {
	stat := w.plan.Stat
	if stat == "" && w.plan.Metric == "consume.lag" {
		stat = "max"
	}
	return newAggregate(w.plan.Metric, stat, w.plan.Topic, w.plan.Group)
}

// bySlot reports whether the slots, which group records by intended time, provide the metric.
func bySlot(metric string) bool {
	switch metric {
	case "errors.rate", "dropped", "late":
		return true
	}
	return isLatency(metric)
}

// observe accumulates a sample.
func (w *tracker) observe(t Sample) {
	excluded := w.plan.OutsideFaults && t.Disturbed
	if w.whole != nil && !excluded {
		w.whole.add(t, w.w)
	}
	if w.open == nil {
		return
	}
	// A sample that spans two windows is divided between them.
	for time.Duration(t.TNs) > w.current.From && w.current.To <= w.w.To {
		if !excluded {
			w.open.add(t, w.current)
			w.sent += t.Handed
		}
		if time.Duration(t.TNs) < w.current.To {
			return
		}
		w.close()
	}
}

// close evaluates the current window and opens the next.
func (w *tracker) close() {
	var out report.Threshold
	switch known := w.open.value(&out); {
	case w.open.empty() && w.sent == 0: // the window was idle, or a fault covered all of it
	case w.open.empty(): // records were sent but none was measured
		w.evaluated++
		out.Value = math.Inf(1)
		w.keepWorst(out)
	case known:
		w.evaluated++
		if compare(out.Value, w.plan.Op, w.plan.Value) {
			w.passed++
		}
		if out.Weak {
			w.weak++
		}
		w.keepWorst(out)
	}
	w.current = Window{w.current.To, w.current.To + w.plan.Window}
	w.open, w.sent = w.newAggregate(), 0
}

// keepWorst remembers the window with the worst value.
func (w *tracker) keepWorst(out report.Threshold) {
	upper := w.plan.Op == "<" || w.plan.Op == "<="
	if w.evaluated == 1 || upper && out.Value > w.worst.Value || !upper && out.Value < w.worst.Value {
		w.worst = out
	}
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
			return fmt.Sprintf("%d windows did not hold, worst %s", lost, w.format(w.worst.Value))
		}
		return ""
	}
	g, limit := w.whole, w.plan.Value
	if g == nil || g.empty() || w.plan.OutsideFaults { // future faults may exclude any sample
		return ""
	}
	upper := w.plan.Op == "<" || w.plan.Op == "<="
	var out report.Threshold
	known := g.value(&out)
	switch {
	case !known:
	case isLatency(w.plan.Metric) && upper:
		if w.plan.Stat == "max" && !compare(out.Value, w.plan.Op, limit) {
			return "already " + w.format(out.Value)
		}
		// A fraction 1-q of all planned records may exceed the limit. Once more have, the rest cannot compensate.
		if q, ok := quantileOf(w.plan.Stat); ok && w.planned > 0 { // an executor may not know the total in advance
			may, n := (1-q)*max(w.planned, float64(g.latencies.Count())), float64(g.latencies.Count())
			if now := 1 - may/n; now > 0 && !compare(float64(g.latencies.Quantile(now)), w.plan.Op, limit) {
				return fmt.Sprintf("more than %s of the %s records have been slower", plan.FormatPercent(1-q), plan.FormatCount(int64(w.planned)))
			}
		}
	case w.plan.Metric == "errors.rate" && upper && w.planned > 0:
		if least := g.sum / max(w.planned, g.sent, 1); !compare(least, w.plan.Op, limit) {
			return fmt.Sprintf("%s errors already", plan.FormatCount(int64(g.sum)))
		}
	case (w.plan.Metric == "dropped" || w.plan.Metric == "late" || g.stat == "max") && upper, g.stat == "min" && !upper && !math.IsInf(g.min, 1):
		if !compare(out.Value, w.plan.Op, limit) {
			return "already " + w.format(out.Value)
		}
	}
	return ""
}

func (w *tracker) format(v float64) string { return formatValue(unitOf(w.plan.Metric), v) }

func unitOf(metric string) plan.Unit {
	if m, ok := plan.LookupMetric(metric); ok {
		return m.Unit
	}
	return plan.UnitCount
}

// formatValue formats a measured value for display.
func formatValue(unit plan.Unit, v float64) string {
	switch {
	case math.IsInf(v, 0):
		return "none"
	case unit == plan.UnitDuration:
		return report.FormatLatency(int64(v))
	}
	return plan.FormatValue(unit, v)
}

// Threshold evaluates one threshold. One that the monitor did not track is evaluated from r.Series.
func (j *Evaluator) Threshold(r *report.Scenario, t plan.Threshold) report.Threshold {
	out := report.Threshold{Expr: t.Expr, During: t.During}
	var w *tracker
	for _, have := range j.meter.monitor.trackers {
		if have.plan == t {
			w = have
		}
	}
	if w == nil {
		w = newTracker(j.schedule, t)
		for _, row := range r.Series {
			w.observe(Sample{Second: row})
		}
	}
	if t.Window > 0 {
		w.windowResult(&out)
		return out
	}
	known, why := true, ""
	lo, hi := 1, len(j.plan.Stages)+1
	for i, st := range j.plan.Stages {
		if t.During != "" && st.Name == t.During {
			lo, hi = i+1, i+2
		}
	}
	switch {
	case t.Metric == "produce.unavailable":
		longest(&out, t.Stat, j.unavailable(w.w))
	case t.Metric == "recovery.time":
		why = recoveryTimes(r, &out, t)
		known = why == ""
	case t.Metric == "consume.catch_up":
		var times []time.Duration
		if times, known = j.consumers.catchUpTimes(); known {
			longest(&out, t.Stat, times)
		} else {
			why = "the backlog was not fully read when the run ended"
		}
	case t.Metric == "rebalance.duration":
		longest(&out, t.Stat, j.consumers.rebalanceTimes(t.Group, w.w))
	case t.OutsideFaults || !bySlot(t.Metric):
		known = w.whole.value(&out)
	case isLatency(t.Metric):
		known = latencyStat(&out, j.distribution(t, lo, hi), t.Stat)
	default:
		out.Value, known = j.countStat(t.Metric, t.Topic, lo, hi)
	}
	unit := unitOf(t.Metric)
	out.Shown = formatValue(unit, out.Value)
	switch {
	case why != "":
		out.Detail, out.Shown = why, "not measured"
	case !known:
		out.Detail, out.Shown = unmeasured(t.Metric), "not measured"
	case isLatency(t.Metric) && out.Samples == 0:
		out.Detail, out.Shown = "no samples", "no samples"
	default:
		out.Pass = compare(out.Value, t.Op, t.Value)
	}
	if out.Weak {
		out.Detail = fmt.Sprintf("only %d samples: %s means little", out.Samples, t.Stat)
	}
	if math.IsInf(out.Value, 0) {
		out.Value = -1 // JSON has no infinity
	}
	if !out.Pass && t.Abort {
		select {
		case <-j.brake.pulled:
			out.Detail = "the run was aborted early, as the script asks (abort = True)"
		default:
		}
	}
	return out
}

// unmeasured explains why a metric has no value.
func unmeasured(metric string) string {
	if len(metric) > 7 && metric[:7] == "broker." {
		return "no local broker process or /metrics endpoint reports it: start the cluster with the run, or name a broker's process"
	}
	return "this engine does not measure it"
}

// windowResult writes the result of a windowed threshold to out.
func (w *tracker) windowResult(out *report.Threshold) {
	if w.evaluated == 0 {
		out.Shown, out.Detail = "no samples", fmt.Sprintf("no whole window of %s was measured", plan.FormatDuration(w.plan.Window))
		return
	}
	share := float64(w.passed) / float64(w.evaluated)
	out.Value, out.Samples = w.worst.Value, w.worst.Samples
	out.Pass = share >= w.required()-1e-9
	out.Shown = fmt.Sprintf("%s of %s windows held, worst %s", plan.FormatCount(int64(w.passed)), plan.FormatCount(int64(w.evaluated)), w.format(w.worst.Value))
	if out.Weak = w.weak > 0; out.Weak {
		out.Detail = fmt.Sprintf("%d windows have too few samples: %s means little in them", w.weak, w.plan.Stat)
	}
	if math.IsInf(out.Value, 0) {
		out.Value = -1
	}
}

func compare(v float64, op string, limit float64) bool {
	switch op {
	case "<":
		return v < limit
	case "<=":
		return v <= limit
	case ">":
		return v > limit
	case ">=":
		return v >= limit
	}
	return false
}

// series is the measurement of a latency.
func (j *Evaluator) series(metric string) *hist.Series {
	switch metric {
	case "produce.latency":
		return j.meter.Latency
	case "produce.service_time":
		return j.meter.Service
	case "produce.delay":
		return j.meter.Delay
	case "generator.lag":
		return j.meter.Lag
	case "process.latency":
		return j.meter.Process
	default:
		return j.meter.E2E
	}
}

// longest writes the maximum of the durations to out, or their mean if stat is "mean". It writes 0 for an empty list.
func longest(out *report.Threshold, stat string, list []time.Duration) {
	var sum, most time.Duration
	for _, d := range list {
		sum, most = sum+d, max(most, d)
	}
	out.Value = float64(most)
	if stat == "mean" && len(list) > 0 {
		out.Value = float64(sum) / float64(len(list))
	}
}

// unavailable returns the durations of the stalls that overlap the window.
func (j *Evaluator) unavailable(w Window) (list []time.Duration) {
	for _, q := range j.stalls() {
		if time.Duration(q.EndNs) > w.From && time.Duration(q.BeginNs) < w.To {
			list = append(list, time.Duration(q.EndNs-q.BeginNs))
		}
	}
	if len(list) == 0 { // none was long enough to be listed: use the longest short one
		for _, f := range j.topics {
			for i := range f.stalls {
				list = append(list, f.stalls[i].Longest())
			}
		}
		var out report.Threshold
		longest(&out, "max", list)
		list = []time.Duration{min(time.Duration(out.Value), MinStall)}
	}
	return list
}

// recoveryTimes writes a statistic of r's recovery times to out, or returns why there is none.
func recoveryTimes(r *report.Scenario, out *report.Threshold, t plan.Threshold) (why string) {
	var list []time.Duration
	never, bound := "", 0
	for i := range r.Recoveries {
		rec := &r.Recoveries[i]
		took, known := rec.Took()
		if took < 0 {
			never = rec.Fault
			continue
		}
		if !known {
			bound++
		}
		list = append(list, time.Duration(took))
	}
	if len(r.Recoveries) == 0 {
		return "no fault was applied"
	}
	longest(out, t.Stat, list)
	if bound > 0 {
		out.Detail = fmt.Sprintf("at least: %d of %d not recovered before the next fault", bound, len(r.Recoveries))
	}
	if never != "" {
		out.Value, out.Detail = math.Inf(1), "never after "+never
	}
	return ""
}

// countStat returns a counter metric over the slots [lo, hi).
func (j *Evaluator) countStat(metric, topic string, lo, hi int) (v float64, known bool) {
	c := j.meter.Sum(lo, hi, topic)
	switch metric {
	case "errors.rate":
		if c.Sent == 0 {
			return 0, true
		}
		return float64(c.Failed+c.Unknown) / float64(c.Sent), true
	case "dropped":
		return float64(c.Dropped), true
	case "late":
		return float64(c.Late), true
	}
	return 0, false
}

// impliedErrorRate is the highest rate of rejected and timed-out records if the script sets no limit.
const impliedErrorRate = 0.001

// addImplied adds the implied thresholds that failed: few errors, no dropped records, and convergence. An interrupted
// run had little time to drain, so it is exempt from the first and the last.
func (j *Evaluator) addImplied(r *report.Scenario, interrupted bool) {
	own := map[string]bool{}
	for _, t := range j.plan.Thresholds {
		own[t.Metric] = true
	}
	if t := &r.Totals; !own["errors.rate"] && !interrupted && t.ErrorsRate > impliedErrorRate {
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: "errors.rate <= " + plan.FormatPercent(impliedErrorRate), Value: t.ErrorsRate,
			Shown:  fmt.Sprintf("%s: %s rejected, %s without a response", plan.FormatPercent(t.ErrorsRate), plan.FormatCount(t.Failed), plan.FormatCount(t.Unknown)),
			Detail: "implied: unacknowledged records fail the run unless the script sets a limit",
		})
	}
	if !own["dropped"] && r.Totals.Dropped > 0 {
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: "dropped <= 0", Value: float64(r.Totals.Dropped), Shown: plan.FormatCount(r.Totals.Dropped),
			Detail: "implied: a record that could not be sent in time fails the run unless the script sets a limit",
		})
	}
	if !r.Drain.Converged && !interrupted {
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: "converged within " + plan.FormatDuration(j.plan.Drain), Shown: r.Drain.Detail,
			Detail: "implied: after the last stage every record is acknowledged and consumed",
		})
	}
}
