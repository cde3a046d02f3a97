package evaluate

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Violations returns the requested invariants that the verdicts of a running scenario already violate.
func Violations(sc *plan.Scenario, topics []ledger.Verdict, groups []ledger.ShareVerdict) []report.Invariant {
	ev := &Evaluator{plan: sc, outcome: &Outcome{ShareGroups: groups}}
	r := report.Scenario{Ledger: topics, Invariants: []report.Invariant{}}
	ev.invariants(&r, nil)
	ev.shareInvariants(&r)
	return slices.DeleteFunc(r.Invariants, func(v report.Invariant) bool { return !v.Judged || v.Count == 0 })
}

// checkpointRows limits the series of a checkpoint, so that its cost does not grow with the run.
const checkpointRows = 600

// Checkpoint returns the results of a running scenario as of its last sample. They never pass: they list the given
// violations, and the thresholds' values so far. Checkpoint changes nothing, and its result shares no mutable state
// with the run. Only the goroutine that feeds the monitor may call it.
func Checkpoint(monitor *Monitor, metrics *measure.Metrics, outcome *Outcome, violations []report.Invariant) report.Scenario {
	now := max(time.Duration(monitor.Last().TNs).Round(time.Millisecond), time.Millisecond)
	ev := New(monitor, metrics, outcome)
	ev.schedule, ev.running = ev.schedule.Until(now), true
	all := metrics.Sum(0, metrics.SlotCount(), "")
	outcome.Counts.Offered, outcome.Counts.Sent, outcome.Counts.Dropped = all.Sent+all.Dropped, all.Sent, all.Dropped
	outcome.Interrupted = true

	r := Describe(ev.schedule, outcome.Topics)
	r.Ran, r.Partial, r.Validity.Valid, r.WarmupNs = true, true, true, min(r.WarmupNs, int64(now))
	if length := ev.plan.Duration(); length < workload.OpenEnded {
		r.LoadLength = length
	}
	r.Series = monitor.Series()
	ev.measurements(&r)
	r.Invariants = append(r.Invariants, violations...)
	for _, t := range ev.plan.Thresholds {
		out := ev.Threshold(&r, t)
		if !out.Skipped {
			out.Pass, out.Skipped, out.Detail = false, true, "so far; not evaluated"
		} else if out.Detail == stoppedEarly {
			out.Detail = "not measured yet"
		}
		r.Thresholds = append(r.Thresholds, out)
	}
	for _, t := range monitor.trends {
		out := t.result()
		out.Pass, out.Weak, out.Detail = false, true, "so far; not evaluated"
		r.Trends = append(r.Trends, out)
	}
	r.Series = append([]report.Second{}, measure.Downsample(r.Series, checkpointRows)...)
	r.Notes = ev.errorNotes()
	setExitCode(&r, append(failures(&r, false), failure{plan.ExitKilled, fmt.Sprintf(report.PartialReason+"%s of load",
		plan.FormatDuration(now.Round(time.Second)))}))
	return r
}

// FinishPartial marks the results as a checkpoint, and sets their verdict.
func FinishPartial(res *report.Results) {
	Finish(res, plan.ExitKilled)
	res.Partial = true
	if res.Verdict.ExitCode == int(plan.ExitKilled) {
		res.Verdict.Meaning = "the run was killed, or is still running"
	}
}
