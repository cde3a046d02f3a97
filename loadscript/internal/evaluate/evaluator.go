package evaluate

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Evaluator computes a scenario's results and verdict.
type Evaluator struct {
	plan     *plan.Scenario
	schedule *workload.Schedule
	monitor  *Monitor
	metrics  *measure.Metrics
	outcome  *Outcome
	running  bool // it evaluates a checkpoint
}

// New returns an evaluator of the samples that monitor has observed. Sampling must have stopped.
func New(monitor *Monitor, metrics *measure.Metrics, outcome *Outcome) *Evaluator {
	return &Evaluator{plan: monitor.schedule.Plan, schedule: monitor.schedule, monitor: monitor, metrics: metrics, outcome: outcome}
}

// Flush accounts for what happened after the last sample: it ends the open stalls, and adds the latencies of the records
// that were abandoned when the clients closed. It is idempotent.
func (ev *Evaluator) Flush() {
	for _, f := range ev.outcome.Topics {
		for i := range f.Stalls {
			f.Stalls[i].Close(ev.outcome.End)
		}
	}
	ev.metrics.Fold()
}

// Evaluate fills in the measurements, the checks and the exit code of r, which comes from Describe. Call it once.
func (ev *Evaluator) Evaluate(r *report.Scenario) {
	r.Drain, r.Series = ev.outcome.Drain, ev.monitor.Series()
	r.Ledger = append(r.Ledger, ev.outcome.Verdicts...)
	r.Notes = append(r.Notes, ev.outcome.Notes...)
	ev.Flush()
	ev.measurements(r)
	if g := ev.schedule.Segment; g.Distributed() { // a segment has only part of the data
		r.Ledger = []ledger.Verdict{}
		r.Notes = append(r.Notes, fmt.Sprintf("this is segment %d of %d: `loadscript merge` evaluates thresholds and invariants over all segments", g.Index, g.Of))
	} else {
		ev.invariants(r, ev.outcome.VerifyErr)
		ev.shareInvariants(r)
		for i := range r.Invariants {
			r.Invariants[i].Unchecked = r.Unchecked(&r.Invariants[i])
		}
		for _, t := range ev.monitor.trends {
			out := t.result()
			if ev.outcome.Interrupted && out.Shown == notMeasured {
				out.Weak, out.Detail = true, stoppedEarly
			}
			r.Trends = append(r.Trends, out)
		}
		for _, t := range ev.plan.Thresholds {
			r.Thresholds = append(r.Thresholds, ev.skipVacuous(t, ev.Threshold(r, t)))
		}
		r.Targets = ev.targets(r)
		ev.addImplied(r, ev.outcome.Interrupted)
		ev.impliedDrain(r)
		ev.replies(r)
		ev.verifyHook(r)
		findings, warnings := ev.unsentFlows()
		ev.outcome.Findings, ev.outcome.Warnings = append(ev.outcome.Findings, findings...), append(ev.outcome.Warnings, warnings...)
	}
	notes, findings := ev.watchedGroups(r)
	r.Notes, ev.outcome.Findings = append(r.Notes, notes...), append(ev.outcome.Findings, findings...)
	r.Validity = ev.validity(r, ev.outcome.Interrupted)
	r.Notes = append(r.Notes, ev.encodingNotes(r.Validity)...)
	r.Notes = append(r.Notes, ev.lingerNotes(r)...)
	r.Notes = append(r.Notes, throttleNotes(r.Series)...)
	r.Notes = append(r.Notes, ev.errorNotes()...)
	r.Notes = append(r.Notes, ev.withBacklog().catchUpNotes()...)
	for _, f := range ev.withBacklog() {
		r.CatchUps = append(r.CatchUps, report.CatchUp{Consumer: workload.ConsumerName(f.Plan), Backlog: f.Backlog,
			Left: f.BacklogLeft, TookNs: int64(f.CatchUp)})
	}
	for _, v := range r.Ledger {
		for _, view := range v.Views {
			if view.Redelivered > 0 {
				r.Notes = append(r.Notes,
					fmt.Sprintf("%s got records of %s again, %s in all, because they were uncommitted at a rebalance; the log holds them once",
						view.Name, v.Topic, humanize.Count(view.Redelivered)))
			}
		}
	}
	for _, f := range ev.outcome.Consumers {
		if n := len(f.Rebalances); n > 0 {
			var out report.Threshold
			longest(&out, "max", ev.outcome.Consumers.rebalanceTimes(f.Plan.Group, workload.Window{From: 0, To: ev.outcome.End}))
			r.Notes = append(r.Notes,
				fmt.Sprintf("%s was rebalanced %s during the run; the longest rebalance took %s",
					workload.ConsumerName(f.Plan), times(n), humanize.Latency(int64(out.Value))))
		}
		if f.Plan.Rate > 0 {
			r.Notes = append(r.Notes,
				fmt.Sprintf("%s reads at most %s: the run does not wait for it to catch up, and it does not count in e2e.latency",
					workload.ConsumerName(f.Plan), plan.FormatRate(f.Plan.Rate)))
		}
	}
	if !ev.schedule.Segment.Distributed() {
		r.Warnings = ev.warnings(r)
		r.Bottleneck = ev.bottleneck(r)
	}
	if ev.plan.CorrectnessOnly {
		ev.judgeCorrectnessOnly(r)
	}
	ev.requireEvidence(r)
	r.Warnings = append(r.Warnings, inconclusiveChecks(r)...)
	setExitCode(r, failures(r, ev.outcome.Interrupted && ev.outcome.DiskFull == ""))
}

// withBacklog returns the consume flows that began with a backlog.
func (ev *Evaluator) withBacklog() Consumers {
	return slices.DeleteFunc(slices.Clone(ev.outcome.Consumers), func(f Consumer) bool { return !ev.plan.CatchesUp(f.Plan) })
}

// measurements fills in what was measured, without any verdict. r.Series must be set.
func (ev *Evaluator) measurements(r *report.Scenario) {
	r.Events, r.Silences = ev.monitor.timeline.Events(), ev.stalls()
	r.Heat, r.Breakdown, r.Wire = ev.monitor.heat.Result(), ev.metrics.Breakdown.Result(), ev.metrics.Wire.Totals()
	r.Recoveries = ev.monitor.recoveries.results(r.Silences)
	for i := range r.Recoveries {
		if took, _ := r.Recoveries[i].Took(); took < 0 && ev.outcome.Interrupted && !ev.running {
			r.Recoveries[i].Unknown = stoppedBeforeRecovery
		}
	}
	ev.Totals(r)
	ev.latencies(r)
	r.Parts = ev.submetricTotals(r)
}

// Batches with fewer records than this, and below half of the Java client's batch.size, are what a linger would fill.
const fewRecordsPerBatch = 3

// lingerNotes says so if the default linger gave the cluster more batches than Kafka's producer may have sent.
func (ev *Evaluator) lingerNotes(r *report.Scenario) []string {
	unset := slices.ContainsFunc(ev.plan.Produce, func(f plan.Produce) bool { return f.Linger == 0 && !f.NoLinger })
	w, records := &r.Wire, r.Totals.Handed
	if !unset || records >= fewRecordsPerBatch*w.Batches || w.UncompressedBytes >= plan.JavaBatchSize/2*w.Batches {
		return nil
	}
	return []string{fmt.Sprintf(`%.1f records per batch, because linger is not set; Kafka 4's producer has linger = "5ms"`,
		float64(records)/float64(w.Batches))}
}

// errorNotes lists the clients' errors, the most frequent first.
func (ev *Evaluator) errorNotes() (notes []string) {
	texts, counts := ev.metrics.Errors()
	for _, t := range texts {
		notes = append(notes, fmt.Sprintf("%d times: %s", counts[t], t))
	}
	return notes
}

// setExitCode sets the scenario's exit code and reasons from its failures.
func setExitCode(r *report.Scenario, list []failure) {
	code, reasons := plan.ExitPass, []string(nil)
	for _, f := range list {
		code = plan.Worse(code, f.code)
		reasons = append(reasons, f.text)
	}
	r.ExitCode, r.Reasons = int(code), reasons
}

func times(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

type failure struct {
	code plan.ExitCode
	text string
}

// failures lists the reasons why the scenario fails, the most severe first.
func failures(r *report.Scenario, interrupted bool) (list []failure) {
	checks := r.Checks()
	for _, code := range []plan.ExitCode{plan.ExitInvariant, plan.ExitUnreachable, plan.ExitInvalid, plan.ExitThreshold} {
		for _, c := range checks {
			if f := (failure{code, c.Message}); c.ExitCode == code && !slices.Contains(list, f) {
				list = append(list, f)
			}
		}
	}
	if interrupted {
		list = append(list, failure{plan.ExitSignal, "stopped by a signal before the end of the plan"})
	}
	return list
}

// Finish sets the verdict of the whole run from its scenarios and from code, the exit code of any error outside them.
func Finish(res *report.Results, code plan.ExitCode) {
	for _, s := range res.Scenarios {
		code = plan.Worse(code, plan.ExitCode(s.ExitCode))
		prefix := ""
		if len(res.Scenarios) > 1 {
			prefix = s.Name + ": "
		}
		for _, reason := range s.Reasons {
			res.Verdict.Reasons = append(res.Verdict.Reasons, prefix+reason)
		}
		for _, w := range s.Warnings {
			res.Verdict.Warnings = append(res.Verdict.Warnings, prefix+w.Text)
		}
	}
	res.Verdict.Reasons = append(res.Verdict.Reasons, retentionAdvice(res)...)
	if res.Interrupted {
		code = plan.Worse(code, plan.ExitSignal)
		if len(res.Verdict.Reasons) == 0 {
			res.Verdict.Reasons = []string{"stopped by a signal before the end of the plan"}
		}
	}
	res.Verdict.Pass = code == plan.ExitPass
	res.Verdict.ExitCode, res.Verdict.Meaning = int(code), code.String()
	if res.Verdict.Pass && len(res.Verdict.Warnings) > 0 {
		res.Verdict.Meaning = "passed with warnings"
	}
}
