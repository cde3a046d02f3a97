package evaluate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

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
		return humanize.Latency(int64(v))
	case unit == plan.UnitRate:
		return report.FormatRate(v)
	}
	return plan.FormatValue(unit, v)
}

// Threshold evaluates one threshold. One that the monitor did not track is evaluated from r.Series.
func (ev *Evaluator) Threshold(r *report.Scenario, t plan.Threshold) report.Threshold {
	w := ev.monitor.tracker(t)
	if t.Metric == "consume.rate" && ev.plan.Watches(t.Group) {
		w = ev.watchedRate(t)
	} else if w == nil {
		w = newTracker(ev.schedule, t)
		for _, row := range r.Series {
			w.observe(measure.Sample{Second: row})
		}
	}
	out := ev.result(r, w)
	if out.Pass && ev.schedule.ConsumeOnly() && aboutProducers(t.Metric) {
		return report.Threshold{Expr: t.Expr, During: t.During, Skipped: true, Shown: "not evaluated", Detail: "the scenario has no producer"}
	}
	// An interrupted run cannot pass. What it had no time to measure neither passes nor fails.
	stoppedAt := ev.schedule.StoppedAt
	unfinished := out.Shown == noSamples || out.Shown == notMeasured || t.Metric == "recovery.time" && out.Value < 0
	if ev.outcome.Interrupted && (stoppedAt > 0 && stoppedAt <= w.w.From || unfinished) {
		return report.Threshold{Expr: t.Expr, During: t.During, Skipped: true, Shown: "not evaluated", Detail: stoppedEarly}
	}
	return out
}

// aboutProducers reports whether a metric describes the scenario's producers.
func aboutProducers(metric string) bool {
	return strings.HasPrefix(metric, "produce.") || metric == "errors.rate" || metric == "dropped" || metric == "late"
}

// The values shown for a threshold without evidence.
const (
	noSamples   = "no samples"
	notMeasured = "not measured"
)

// result computes the value of a tracked threshold and compares it with the limit.
func (ev *Evaluator) result(r *report.Scenario, w *tracker) report.Threshold {
	t := w.plan
	out := report.Threshold{Expr: t.Expr, During: t.During}
	if t.Window > 0 {
		w.windowResult(&out)
		return out
	}
	known, why, examples := true, "", ev.replyExamples(t.Metric)
	lo, hi := ev.slots(t)
	switch {
	case t.Metric == "produce.unavailable":
		longest(&out, t.Stat, ev.unavailable(w.w))
	case t.Metric == "recovery.time":
		why = recoveryTimes(r, &out, t)
		known = why == ""
	case ev.plan.Watches(t.Group) && (t.Metric == "consume.catch_up" || t.Metric == "consume.drain_time"):
		why = ev.watchedTime(&out, t)
	case t.Metric == "consume.catch_up":
		var times []time.Duration
		if times, known = ev.withBacklog().catchUpTimes(t.Group); known {
			longest(&out, t.Stat, times)
		} else {
			why = "the backlog was not fully read when the run ended"
		}
	case plan.CountsDeliveries(t.Metric):
		out.Value, examples = ev.outcome.Consumers.deliveryCount(t)
	case strings.HasPrefix(t.Metric, "share."):
		out.Value = ev.shareStat(t)
	case t.Metric == "rebalance.duration":
		longest(&out, t.Stat, ev.outcome.Consumers.rebalanceTimes(t.Group, w.w))
	case t.OutsideFaults || !bySlot(t.Metric):
		g := w.whole
		if known = g.value(&out); known && tooSparse(g.missing, g.missing+g.width) {
			why = fmt.Sprintf("it had no value for %.0f of %.0f s", g.missing, g.missing+g.width)
		}
		if rate, ok := ev.meanThroughput(r, t); ok && !w.watched {
			out.Value, known = rate, true
		}
		if t.Metric == "consume.lag" && w.final && !t.OutsideFaults { // A burst can end between two polls of a watched group.
			out.Value = max(out.Value, float64(ev.outcome.Watched[t.Group].LoadEndLag))
		}
	case t.Metric == "errors.rate" && ev.allDropped(t.Topic, lo, hi):
		why = "every record was dropped"
	case isLatency(t.Metric):
		known = latencyStat(&out, ev.distribution(t, lo, hi), t.Stat)
	default:
		out.Value, known = ev.countStat(t.Metric, t.Topic, lo, hi)
	}
	unit := unitOf(t.Metric)
	out.Shown = formatValue(unit, out.Value)
	if out.AtLeast {
		out.Shown = "at least " + out.Shown
	}
	switch {
	case why != "":
		out.Detail, out.Shown = why, notMeasured
	case !known:
		out.Detail, out.Shown = unmeasured(t.Metric), notMeasured
	case isLatency(t.Metric) && out.Samples == 0:
		out.Detail, out.Shown = noSamples, noSamples
	default:
		out.Pass = holds(out, t)
	}
	if out.Weak {
		out.Detail = fmt.Sprintf("only %d samples: %s means little", out.Samples, t.Stat)
	}
	if !out.Pass {
		out.Examples = examples
	}
	if math.IsInf(out.Value, 0) {
		out.Value = -1 // JSON has no infinity
	}
	if !out.Pass && t.Abort && ev.monitor.IsAborted() {
		out.Detail = "the run was aborted early, as the script asks (abort = True)"
	}
	return out
}

// slots returns the slots [lo, hi) of a threshold's period.
func (ev *Evaluator) slots(t plan.Threshold) (lo, hi int) {
	lo, hi = 1, len(ev.plan.Stages)+1
	for i, st := range ev.plan.Stages {
		if t.During != "" && st.Name == t.During {
			lo, hi = i+1, i+2
		}
	}
	return lo, hi
}

// stoppedEarly explains why an interrupted run has no value for a threshold or trend.
const stoppedEarly = "the run stopped before it was measured"

// unmeasured explains why a metric has no value.
func unmeasured(metric string) string {
	if len(metric) > 7 && metric[:7] == "broker." {
		return "no local broker process or /metrics endpoint reports it: let loadscript start the cluster, without --brokers"
	}
	if m, _ := plan.LookupMetric(metric); m.Watched {
		return "the group has no committed offsets to measure it from"
	}
	return "this engine does not measure it"
}

// holds reports whether a measured value meets a threshold's limit.
func holds(got report.Threshold, t plan.Threshold) bool {
	return compare(got.Value, t.Op, t.Value) && !(got.AtLeast && isUpper(t.Op))
}

// isUpper reports whether an operator makes its value an upper limit.
func isUpper(op string) bool { return op == "<" || op == "<=" }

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
func (ev *Evaluator) unavailable(w workload.Window) (list []time.Duration) {
	for _, q := range ev.stalls() {
		if time.Duration(q.EndNs) > w.From && time.Duration(q.BeginNs) < w.To {
			list = append(list, time.Duration(q.EndNs-q.BeginNs))
		}
	}
	if len(list) == 0 { // none was long enough to be listed: use the longest short one
		for _, f := range ev.outcome.Topics {
			for i := range f.Stalls {
				list = append(list, f.Stalls[i].Longest())
			}
		}
		var out report.Threshold
		longest(&out, "max", list)
		list = []time.Duration{min(time.Duration(out.Value), measure.MinStall)}
	}
	return list
}

// recoveryTimes writes a statistic of r's recovery times to out, or returns why there is none.
func recoveryTimes(r *report.Scenario, out *report.Threshold, t plan.Threshold) (why string) {
	var list, bounds []time.Duration
	never, bound := "", 0
	for i := range r.Recoveries {
		rec := &r.Recoveries[i]
		took, known := rec.Took()
		if rec.Unknown != "" {
			continue
		}
		if took < 0 {
			never = rec.Fault
			continue
		}
		if !known {
			bound++
		}
		list, bounds = append(list, time.Duration(took)), append(bounds, recoveredWithin(r.Recoveries, i))
	}
	if len(r.Recoveries) == 0 {
		return "no fault was applied, and no incident was observed"
	}
	if why := unknownRecovery(r); why != "" && never == "" {
		return why
	}
	longest(out, t.Stat, list)
	if n := len(r.Recoveries) - len(list); n > 0 {
		out.Detail = fmt.Sprintf("without %d of %d that lasted until the load ended", n, len(r.Recoveries))
	}
	if bound > 0 {
		var most report.Threshold
		longest(&most, t.Stat, bounds)
		out.AtLeast = !compare(most.Value, t.Op, t.Value) // otherwise the limit holds wherever the true value lies
		out.Detail = fmt.Sprintf("%d of %d not recovered before the next fault, so it may be up to %s", bound,
			len(r.Recoveries), humanize.Latency(int64(most.Value)))
	}
	if never != "" {
		out.Value, out.Detail = math.Inf(1), "never after "+never
	}
	return ""
}

// unknownRecovery returns why recovery.time has no value although there were faults or incidents, or "". A fault that
// lasted until the load ended is left out if another was measured, because a recurring fault often does.
func unknownRecovery(r *report.Scenario) string {
	measured := slices.ContainsFunc(r.Recoveries, func(rec report.Recovery) bool { return rec.Unknown == "" })
	for _, rec := range r.Recoveries {
		if rec.Unknown != "" && (rec.Unknown != endedWithLoad || !measured) {
			return fmt.Sprintf("unknown after %s: %s", rec.Fault, rec.Unknown)
		}
	}
	return ""
}

// recoveredWithin returns an upper bound on the recovery time of fault i: the time from its end to the first confirmed
// recovery, from this fault or a later one. Without one, the bound is the time to the last fault's end.
func recoveredWithin(list []report.Recovery, i int) time.Duration {
	last := list[i]
	for _, last = range list[i:] {
		if last.Next == "" {
			break
		}
	}
	return time.Duration(max(last.EndNs+max(last.RecoveryNs, 0), list[i].NextNs) - list[i].EndNs)
}

// allDropped reports whether the slots [lo, hi) had records, and none of them was sent.
func (ev *Evaluator) allDropped(topic string, lo, hi int) bool {
	c := ev.metrics.Sum(lo, hi, topic)
	return c.Sent == 0 && c.Dropped > 0
}

// countStat returns a counter metric over the slots [lo, hi).
func (ev *Evaluator) countStat(metric, topic string, lo, hi int) (v float64, known bool) {
	c := ev.metrics.Sum(lo, hi, topic)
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
	case "reply.missing", "reply.missing_rate", "reply.repeated", "reply.wrong", "reply.wrong_rate", "reply.diverted_rate":
		return ev.replyStat(metric, lo, hi), true
	}
	return 0, false
}

// distribution returns the histogram of a threshold's metric over the slots [lo, hi), which are either one stage or all
// stages.
func (ev *Evaluator) distribution(t plan.Threshold, lo, hi int) *hist.Histogram {
	if t.Topic == "" && t.Group == "" {
		return ev.metrics.Latencies()[t.Metric].Merged(lo, hi)
	}
	h := ev.metrics.Submetric(t.Topic, t.Group).Histograms(t.Metric)
	switch {
	case h == nil:
		return hist.New()
	case t.During == "":
		return h.Whole()
	}
	return cmp.Or(h.Slot(lo), hist.New())
}
