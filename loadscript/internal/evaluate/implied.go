package evaluate

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// impliedErrorRate is the highest fraction of a run's records that may be rejected or time out where the script sets no
// limit.
const impliedErrorRate = 0.001

const impliedNoDrops = "dropped <= 0"

// addImplied adds the implied thresholds that failed: few errors, no dropped records, convergence, and some records
// for every consumer. An interrupted run had little time to drain, so only dropped records count against it.
func (ev *Evaluator) addImplied(r *report.Scenario, interrupted bool) {
	t := &r.Totals
	errors := ev.uncovered("errors.rate", t.Failed+t.Unknown, func(c measure.Counts) int64 { return c.Failed + c.Unknown })
	if rate := float64(errors) / float64(max(t.Handed, 1)); !interrupted && rate > impliedErrorRate {
		shown := fmt.Sprintf("%s rejected, %s without a response", humanize.Count(t.Failed), humanize.Count(t.Unknown))
		if errors < t.Failed+t.Unknown {
			shown = humanize.Count(errors) + " errors that no threshold covers"
		} else if t.Warmup.Handed > 0 {
			shown += ", warm-up included"
		}
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: "errors.rate <= " + plan.FormatPercent(impliedErrorRate), Value: rate, Shown: plan.FormatPercent(rate) + ": " + shown,
			Detail: "implied: unacknowledged records fail the run unless the script sets a limit for their topic and stage",
		})
	}
	if dropped := ev.uncovered("dropped", t.Dropped, func(c measure.Counts) int64 { return c.Dropped }); dropped > 0 {
		shown := humanize.Count(dropped)
		if dropped == t.Dropped && t.Warmup.Dropped > 0 {
			shown += ", warm-up included"
		}
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: impliedNoDrops, Value: float64(dropped), Shown: shown,
			Detail: "implied: a record that could not be sent in time fails the run unless the script sets a limit for its topic and stage",
		})
	}
	if !r.Drain.Converged && !interrupted {
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: "converged within " + plan.FormatDuration(ev.plan.Drain), Shown: r.Drain.Detail,
			Detail: "implied: after the last stage every record is acknowledged and consumed",
		})
	}
	r.Thresholds = append(r.Thresholds, ev.impliedContent()...)
	r.Notes = append(r.Notes, ev.outcome.Consumers.clockNotes()...)
	acked := map[string]int64{}
	for _, v := range r.Ledger {
		acked[v.Topic] = v.Acked
	}
	for _, f := range ev.outcome.Consumers {
		if topic := f.Plan.Topic.Name; f.Delivered == 0 && acked[topic] > 0 && !interrupted {
			r.Thresholds = append(r.Thresholds, report.Threshold{
				Expr:   workload.ConsumerName(f.Plan) + " receives records",
				Shown:  fmt.Sprintf("0 of the %s acknowledged in %s", humanize.Count(acked[topic]), topic),
				Detail: "implied: a consumer that receives nothing fails the run",
			})
		}
	}
}

// uncovered returns how many of a run's errors or drops, total in all, fall under none of the script's thresholds on
// the metric.
func (ev *Evaluator) uncovered(metric string, total int64, count func(measure.Counts) int64) int64 {
	own := slices.DeleteFunc(slices.Clone(ev.plan.Thresholds), func(t plan.Threshold) bool { return t.Metric != metric })
	for slot := range ev.metrics.SlotCount() {
		topics := map[string]bool{} // "" stands for all
		for _, t := range own {
			if ev.covers(t, slot) {
				topics[t.Topic] = true
			}
		}
		for topic := range topics {
			if topic == "" || !topics[""] {
				total -= count(ev.metrics.Sum(slot, slot+1, topic))
			}
		}
	}
	var unseen float64
	for _, t := range own {
		w := ev.monitor.tracker(t)
		if w == nil || w.rest == nil || slices.ContainsFunc(own, func(o plan.Threshold) bool { return includes(o, t) && !byTime(o) }) {
			continue
		}
		rest := *w.rest
		if w.within != nil { // add the stage's records that failed or were dropped in a later stage
			lo, hi := ev.slots(t)
			rest.sum += max(float64(count(ev.metrics.Sum(lo, hi, t.Topic)))-w.within.sum, 0)
		}
		var got report.Threshold
		rest.value(&got)
		if !holds(got, t) {
			unseen = max(unseen, rest.sum)
		}
	}
	return total + int64(unseen+0.5)
}

// covers reports whether a threshold on errors or drops replaces the default in a slot. No threshold is evaluated in the
// warm-up, so a threshold on the whole run covers it only if the warm-up also meets the limit, or may be part of a fault.
func (ev *Evaluator) covers(t plan.Threshold, slot int) bool {
	if slot > 0 {
		return t.During == "" || t.During == ev.plan.Stages[slot-1].Name
	}
	v, _ := ev.countStat(t.Metric, t.Topic, 0, 1)
	warmupFault := slices.ContainsFunc(ev.plan.Faults, func(f plan.Fault) bool { return f.At < ev.plan.Warmup })
	return t.During == "" && (compare(v, t.Op, t.Value) || t.OutsideFaults && warmupFault)
}

// includes reports whether the topics and stages of threshold a include those of b.
func includes(a, b plan.Threshold) bool {
	return (a.Topic == "" || a.Topic == b.Topic) && (a.During == "" || a.During == b.During)
}
