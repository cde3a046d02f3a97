package evaluate

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// skipVacuous withdraws the pass of a threshold that held only because it had nothing to judge. It does not fail, because the
// absence of a rebalance or of a backlog is no defect: see requireEvidence.
func (ev *Evaluator) skipVacuous(t plan.Threshold, got report.Threshold) report.Threshold {
	if why := ev.nothingToJudge(t, got.Value); why != "" && got.Pass {
		return report.Threshold{Expr: t.Expr, During: t.During, Skipped: true, Shown: "not evaluated", Detail: why}
	}
	return got
}

// requireEvidence invalidates a scenario that would pass although one of its checks saw nothing. A scenario that fails keeps
// its verdict, because the failure is the likely cause.
func (ev *Evaluator) requireEvidence(r *report.Scenario) {
	if ev.schedule.Segment.Distributed() || ev.outcome.Interrupted {
		return
	}
	if len(failures(r, false)) > 0 {
		if !r.Validity.Valid { // a misspelled path may be the reason
			r.Validity.Findings = append(r.Validity.Findings, ev.outcome.UnmatchedPaths...)
		}
		return
	}

	for i, t := range ev.plan.Thresholds {
		if got := &r.Thresholds[i]; got.Skipped && ev.plan.Enforces(t.Metric) {
			got.Invalid, got.Detail = true, got.Detail+"; change the load, or remove the threshold"
		}
	}
	for i, t := range ev.plan.Trends {
		if got := &r.Trends[i]; got.Short && ev.plan.Requires(t) {
			got.Invalid, got.Detail = true, got.Detail+"; "+plan.TrendAdvice
		}
	}
	r.Validity.Findings = append(r.Validity.Findings, ev.outcome.UnmatchedPaths...)
	if ev.plan.ForbidsAllReplies() && !ev.applicationWorked() {
		r.Validity.Findings = append(r.Validity.Findings,
			report.Finding{Name: "signs that the application was working", Required: "> 0", Measured: "0, and " + plan.AddEvidence})
	}
	r.Validity.Valid = r.Validity.Valid && len(failures(r, false)) == 0
}

// applicationWorked reports whether the run has evidence that the application under test processed records.
func (ev *Evaluator) applicationWorked() bool {
	o := ev.outcome
	for _, g := range o.Watched {
		if g.Consumed > 0 {
			return true
		}
	}
	return o.Hook != nil || ev.plan.CheckedLater || reply.Sum(o.Replies.Slots).Received > 0
}

// nothingToJudge says what a threshold's period lacked, if its metric has a value without that. Other metrics have no value
// without samples, and so fail.
func (ev *Evaluator) nothingToJudge(t plan.Threshold, value float64) string {
	lo, hi := ev.slots(t)
	load := ev.metrics.Sum(lo, hi, t.Topic)
	idle := load.Sent+load.Dropped == 0

	var lacks bool
	var why string
	switch m := t.Metric; {
	case m == "errors.rate", m == "dropped", m == "late":
		lacks, why = idle && value == 0, "no record was due"
	case m == "produce.unavailable": // a stall that began earlier can reach into the period
		lacks, why = idle && value <= float64(measure.MinStall), "no record was due"
	case m == "consume.catch_up" && !ev.plan.Watches(t.Group):
		lacks, why = !slices.ContainsFunc(ev.withBacklog(), func(f Consumer) bool {
			return selects(t, f.Plan) && f.Backlog > 0
		}), "there was no backlog"
	case strings.HasPrefix(m, "reply.missing"):
		c := reply.Sum(ev.outcome.Replies.Slots[lo:hi])
		lacks, why = c.Answered+c.Missing == 0, "no request expected a reply"
	case m == "reply.repeated", m == "reply.diverted_rate", strings.HasPrefix(m, "reply.wrong"):
		// Where requests must get no reply, the absence of replies is what reply.wrong checks.
		forbids := strings.HasPrefix(m, "reply.wrong") && ev.outcome.Replies.Filtered > 0
		lacks, why = reply.Sum(ev.outcome.Replies.Slots[lo:hi]).Received == 0 && !forbids, "no reply came"
	case m == "consume.wrong":
		lacks, why = !slices.ContainsFunc(ev.outcome.Consumers, func(f Consumer) bool {
			return selects(t, f.Plan) && f.Plan.ChecksContent() && f.Delivered > 0
		}), "no record was delivered"
	case strings.HasPrefix(m, "share."):
		lacks, why = ev.sumShareGroups(t.Group).Deliveries == 0, "no record was delivered"
	case m == "rebalance.duration":
		lacks, why = len(ev.outcome.Consumers.rebalanceTimes(t.Group, period(ev.schedule, t))) == 0, "there was no rebalance"
	}
	if !lacks {
		return ""
	}
	return why
}
