package drive

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Evaluator decides on a scenario, by what was measured and written down.
type Evaluator struct {
	plan       *plan.Scenario
	schedule   *Schedule
	opts       Options
	clocks     *Clocks
	topics     map[string]*topicState
	consumers  consumers
	lagWatcher *lagWatcher
	meter      *meter
	timeline   *Timeline
	brake      *brake
	outcome    *logbook
}

// newJudge is one for a scenario whose clients are open, or that was put together from segments.
func newJudge(s *scenario) *Evaluator {
	return &Evaluator{
		plan: s.plan, schedule: s.schedule, opts: s.opts, clocks: s.clocks, topics: s.topics, consumers: s.consumers, lagWatcher: s.lagWatcher, meter: s.meter,
		timeline: s.timeline, brake: s.brake, outcome: s.outcome,
	}
}

// decide fills in everything that was measured and decides. verifyErr is what kept verification from finishing.
func (j *Evaluator) decide(ctx context.Context, r *report.Scenario, verifyErr error) {
	r.Drain, r.Series = j.outcome.drain, j.meter.series()
	r.Ledger = append(r.Ledger, j.outcome.verdict...)
	r.Notes = append(r.Notes, j.outcome.notes...)
	for _, f := range j.topics {
		for i := range f.stalls {
			f.stalls[i].Close(j.clocks.Load.Now())
		}
	}
	r.Events, r.Silences = j.timeline.Events(), j.stalls()
	r.Heat = j.meter.monitor.heat.Result()
	for _, series := range j.meter.all() {
		series.Fold() // records abandoned when the clients closed came after the last sample
	}
	r.Recoveries = j.meter.monitor.recoveries.results(r.Silences)
	j.Totals(r)
	j.latencies(r)
	r.Parts = j.submetricTotals(r)
	if g := j.opts.Segment; g.Distributed() { // a segment has only part of the data
		r.Ledger = []ledger.Verdict{}
		r.Notes = append(r.Notes, fmt.Sprintf("this is segment %d of %d: `loadscript merge` evaluates thresholds and invariants over all segments", g.Index, g.Of))
	} else {
		j.invariants(r, verifyErr)
		for _, t := range j.meter.monitor.trends {
			r.Trends = append(r.Trends, t.result())
		}
		for _, t := range j.plan.Thresholds {
			r.Thresholds = append(r.Thresholds, j.Threshold(r, t))
		}
		j.addImplied(r, ctx.Err() != nil)
	}
	notes, findings := j.lagWatcher.tell()
	r.Notes, j.outcome.findings = append(r.Notes, notes...), append(j.outcome.findings, findings...)
	r.Validity = j.validity(r, ctx.Err() != nil)
	texts, counts := j.meter.Errors()
	for _, t := range texts {
		r.Notes = append(r.Notes, fmt.Sprintf("%d times: %s", counts[t], t))
	}
	if j.schedule.ConsumeOnly() {
		r.Notes = append(r.Notes, j.consumers.catchUpNotes()...)
	}
	for _, v := range r.Ledger {
		for _, view := range v.Views {
			if view.Redelivered > 0 {
				r.Notes = append(r.Notes, fmt.Sprintf("%s got records of %s again, %s in all, because they were uncommitted at a rebalance; the log holds them once",
					view.Name, v.Topic, plan.FormatCount(view.Redelivered)))
			}
		}
	}
	for _, f := range j.consumers {
		if n := len(f.assignment.rebalances); n > 0 {
			var out report.Threshold
			longest(&out, "max", j.consumers.rebalanceTimes(f.plan.Group, Window{0, j.clocks.Load.Now()}))
			r.Notes = append(r.Notes, fmt.Sprintf("%s was rebalanced %s during the run; the longest rebalance took %s", f.name(), times(n), report.FormatLatency(int64(out.Value))))
		}
		if f.limiter != nil {
			r.Notes = append(r.Notes, fmt.Sprintf("%s reads at most %s: the run does not wait for it to catch up, and it does not count in e2e.latency", f.name(), plan.FormatRate(f.plan.Rate)))
		}
	}
	code, reasons := plan.ExitPass, []string(nil)
	for _, f := range failures(r, ctx.Err() != nil) {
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
	for _, v := range r.Invariants {
		if v.Judged && !v.Pass && v.Count > 0 {
			list = append(list, failure{plan.ExitInvariant, fmt.Sprintf("invariant violated: %s: %s", v.Name, v.Detail)})
		}
	}
	var unverified []string
	why := ""
	for _, v := range r.Invariants {
		if v.Judged && !v.Pass && v.Count == 0 { // all share one reason
			unverified, why = append(unverified, v.Name), v.Detail
		}
	}
	if len(unverified) > 0 {
		list = append(list, failure{plan.ExitUnreachable, fmt.Sprintf("not verified: %s: %s", strings.Join(unverified, ", "), why)})
	}
	for _, f := range r.Validity.Findings {
		if !f.Pass {
			list = append(list, failure{plan.ExitInvalid, fmt.Sprintf("measurement invalid: %s: required %s, measured %s", f.Name, f.Required, f.Measured)})
		}
	}
	for _, t := range r.Thresholds {
		if !t.Pass {
			list = append(list, failure{plan.ExitThreshold, fmt.Sprintf("threshold failed: %s: %s", label(t), t.Shown)})
		}
	}
	for _, t := range r.Trends {
		if !t.Pass && !t.Weak { // a weak trend is reported but proves nothing
			list = append(list, failure{plan.ExitThreshold, fmt.Sprintf("trend failed: %s: %s", t.Expr, t.Shown)})
		}
	}
	if interrupted {
		list = append(list, failure{plan.ExitSignal, "stopped by a signal before the end of the plan"})
	}
	return list
}

func label(t report.Threshold) string {
	if t.During != "" {
		return t.Expr + " during " + t.During
	}
	return t.Expr
}

// meanRate returns the mean of count per second over the window. A row that crosses an edge is weighted by its overlap.
func meanRate(rows []report.Second, w Window, count func(report.Second) float64) float64 {
	sum, width := 0.0, 0.0
	for _, row := range rows {
		lo, hi := time.Duration(row.TNs-row.WidthNs), time.Duration(row.TNs)
		inside := min(hi, w.To) - max(lo, w.From)
		if inside <= 0 || row.WidthNs <= 0 {
			continue
		}
		sum += count(row) * float64(inside) / float64(row.WidthNs)
		width += inside.Seconds()
	}
	if width == 0 {
		return 0
	}
	return sum / width
}

func acked(r report.Second) float64     { return float64(r.Acked) }
func sent(r report.Second) float64      { return float64(r.Handed) }
func delivered(r report.Second) float64 { return float64(r.Delivered) }

// Totals fills in the counts and rates. r.Series must be set.
func (j *Evaluator) Totals(r *report.Scenario) {
	t := &r.Totals
	t.Offered, t.Handed, t.Dropped, t.Pressed = j.outcome.counts.Offered, j.outcome.counts.Handed, j.outcome.counts.Dropped, j.outcome.counts.Pressed
	all := j.meter.Sum(0, j.meter.SlotCount(), "")
	t.Acked, t.Failed, t.Unknown, t.Late, t.Aborted = all.Acked, all.Failed, all.Unknown, all.Late, all.Aborted
	t.Bytes, t.Unconfirmed = all.Bytes, all.Unconfirmed
	for i := range r.Stages {
		c := j.meter.Sum(i+1, i+2, "")
		r.Stages[i].Records, r.Stages[i].Errors = c.Acked, c.Failed+c.Unknown
	}
	for _, f := range j.consumers {
		if j.schedule.ConsumeOnly() { // the ledger does not count records from other producers
			t.Delivered += f.delivered.Load()
			continue
		}
		t.Delivered += f.reader.Count()
		t.Processed += f.process.total()
	}
	if t.Handed > 0 {
		t.ErrorsRate = float64(t.Failed+t.Unknown) / float64(t.Handed)
	}
	w := j.schedule.Clip(j.schedule.Measured())
	t.OfferedRate, t.HandedRate = j.schedule.OfferedRate(r, w), meanRate(r.Series, w, sent)
	t.AckedRate, t.ConsumeRate = meanRate(r.Series, w, acked), meanRate(r.Series, w, delivered)
	if j.meter.Process != nil {
		t.ProcessRate = meanRate(r.Series, w, func(row report.Second) float64 { return float64(row.Processed) })
	}
	for i := range r.Stages {
		w, st := j.schedule.Clip(j.schedule.Stage(i)), &r.Stages[i]
		whole := j.schedule.Clip(Window{time.Duration(st.StartNs), time.Duration(st.EndNs)})
		st.StartNs, st.EndNs = int64(whole.From), int64(whole.To)
		st.OfferedRate, st.AckedRate = j.schedule.OfferedRate(r, w), meanRate(r.Series, w, acked)
		st.ConsumeRate = meanRate(r.Series, w, delivered)
	}
	r.Peaks = map[string]float64{}
	for _, row := range r.Series {
		r.Peaks["in_flight"] = max(r.Peaks["in_flight"], float64(row.InFlight))
		r.Peaks["lag"] = max(r.Peaks["lag"], float64(row.Lag))
	}
	for _, f := range j.topics {
		for i := range f.stalls {
			r.Peaks["unavailable_ns"] = max(r.Peaks["unavailable_ns"], float64(f.stalls[i].Longest()))
		}
	}
}

// latencies fills in the latency metrics and their percentile curves.
func (j *Evaluator) latencies(r *report.Scenario) {
	for _, m := range []struct {
		name   string
		series *hist.Series
		have   bool
	}{
		{"produce.latency", j.meter.Latency, len(j.plan.Produce) > 0},
		{"produce.service_time", j.meter.Service, len(j.plan.Produce) > 0},
		{"produce.delay", j.meter.Delay, len(j.plan.Produce) > 0 && !j.schedule.Closed()}, // a closed model has no intended times
		{"process.latency", j.meter.Process, j.meter.Process != nil},
		{"e2e.latency", j.meter.E2E, len(j.plan.Consume) > 0 && !j.schedule.ConsumeOnly()},
	} {
		if !m.have {
			continue
		}
		n := len(j.plan.Stages)
		metric := report.Metric{Name: m.name, Whole: report.NewLatency(m.series.Merged(1, n+1))}
		for i := range n {
			metric.Stages = append(metric.Stages, report.NewLatency(m.series.Slot(i+1)))
			if m.name == "produce.latency" || m.name == "e2e.latency" {
				r.Curves = append(r.Curves, curve(m.name, j.plan.Stages[i].Name, m.series.Slot(i+1)))
			}
		}
		r.Metrics = append(r.Metrics, metric)
	}
}

func curve(metric, stage string, h *hist.Histogram) report.Curve {
	c := report.Curve{Metric: metric, Stage: stage}
	for _, p := range h.Curve(4) {
		if p.Quantile >= 1 {
			c.Points = append(c.Points, report.CurvePoint{Inverse: float64(h.Count()) * 2, ValueNs: int64(p.Value)})
			break
		}
		c.Points = append(c.Points, report.CurvePoint{Inverse: 1 / (1 - p.Quantile), ValueNs: int64(p.Value)})
	}
	return c
}

// sumVerdicts adds up the verdicts of several topics and groups their examples by kind.
func sumVerdicts(verdicts []ledger.Verdict) (sum ledger.Verdict, examples map[ledger.Kind][]string) {
	examples = map[ledger.Kind][]string{}
	for _, v := range verdicts {
		sum.Acked += v.Acked
		sum.Lost += v.Lost
		sum.Duplicates += v.Duplicates
		sum.Reordered += v.Reordered
		sum.Corrupt += v.Corrupt
		sum.Phantom += v.Phantom
		sum.Inconsistent += v.Inconsistent
		sum.Aborted += v.Aborted
		sum.AbortedRead += v.AbortedRead
		sum.Torn += v.Torn
		sum.Offsets += v.Offsets
		sum.Expired += v.Expired
		sum.Compacted += v.Compacted
		sum.Gone += v.Gone
		sum.Undelivered += v.Undelivered
		sum.Unseen += v.Unseen
		sum.Unknown += v.Unknown
		sum.UnknownSeen += v.UnknownSeen
		for _, e := range v.Examples {
			examples[e.Kind] = append(examples[e.Kind], e.String())
		}
	}
	return sum, examples
}

// invariants evaluates the invariants from the ledger's verdicts.
func (j *Evaluator) invariants(r *report.Scenario, verifyErr error) {
	want := map[plan.Invariant]bool{}
	for _, v := range j.plan.Verify {
		want[v] = true
	}
	any := len(j.plan.Verify) > 0 && len(j.plan.Produce) > 0
	sum, examples, once := j.verdictTotals(r.Ledger)
	lost := fmt.Sprintf("%s acknowledged, %d lost", plan.FormatCount(sum.Acked), sum.Lost)
	if sum.Lost > 0 && sum.Gone > 0 {
		lost += fmt.Sprintf(" (%d no longer in the log, %d never delivered)", sum.Gone, sum.Undelivered)
	}
	if sum.Compacted > 0 {
		lost += fmt.Sprintf(", %s removed by compaction", plan.FormatCount(sum.Compacted))
	}
	if sum.Expired > 0 {
		lost += fmt.Sprintf(", %d removed by retention", sum.Expired)
	}
	if sum.Aborted > 0 {
		lost += fmt.Sprintf(", %s aborted", plan.FormatCount(sum.Aborted))
	}
	if sum.Unknown > 0 {
		lost += fmt.Sprintf(", %d with an unknown outcome (%d of them are in the log)", sum.Unknown, sum.UnknownSeen)
	}
	unverified := ""
	switch {
	case verifyErr != nil:
		unverified = verifyErr.Error()
	case sum.Unseen > 0:
		unverified = fmt.Sprintf("no consumer could confirm whether %d acknowledged records are in the log", sum.Unseen)
	}
	add := func(name string, judged bool, count int64, detail string, kinds ...ledger.Kind) {
		v := report.Invariant{Name: name, Judged: judged, Pass: count == 0, Count: count, Detail: detail}
		for _, k := range kinds {
			v.Examples = append(v.Examples, examples[k]...)
		}
		if count == 0 && unverified != "" {
			v.Pass, v.Detail = false, unverified
		}
		r.Invariants = append(r.Invariants, v)
	}
	add("no_loss", want[plan.NoLoss], sum.Lost, lost, ledger.Lost)
	add("no_duplicates", want[plan.NoDuplicates], sum.Duplicates, fmt.Sprintf("%d duplicates", sum.Duplicates), ledger.Duplicate)
	add("in_order", want[plan.InOrder], sum.Reordered, fmt.Sprintf("%d out of order", sum.Reordered), ledger.Reordered)
	add("no_corruption", want[plan.NoCorruption], sum.Corrupt, fmt.Sprintf("%d corrupt", sum.Corrupt), ledger.Corrupt)
	add("no_phantoms", any, sum.Phantom, fmt.Sprintf("%d in the log although never sent or rejected", sum.Phantom), ledger.Phantom)
	add("consistent_offsets", any && want[plan.NoLoss], sum.Inconsistent, fmt.Sprintf("%d offsets with two records", sum.Inconsistent), ledger.Inconsistent)
	if once != nil {
		once.Judged = want[plan.ExactlyOnce]
		if once.Count == 0 && unverified != "" {
			once.Pass, once.Detail = false, unverified
		}
		r.Invariants = append(r.Invariants, *once)
	}
	if want[plan.ReadCommitted] || sum.AbortedRead+sum.Torn > 0 {
		add("read_committed", want[plan.ReadCommitted], sum.AbortedRead+sum.Torn,
			fmt.Sprintf("%d records of aborted transactions delivered, %d partial transactions", sum.AbortedRead, sum.Torn), ledger.AbortedRead, ledger.Torn)
	}
	if want[plan.CommittedOffsets] || sum.Offsets > 0 {
		add("committed_offsets", want[plan.CommittedOffsets], sum.Offsets,
			fmt.Sprintf("%d commits beyond the delivered offset, or rolled back", sum.Offsets), ledger.Offsets)
	}
}

// Finish sets the verdict of the whole run from its scenarios and from code, the exit code of any error outside them.
func Finish(res *report.Results, code plan.ExitCode) {
	for _, s := range res.Scenarios {
		code = plan.Worse(code, plan.ExitCode(s.ExitCode))
		for _, reason := range s.Reasons {
			if len(res.Scenarios) > 1 {
				reason = s.Name + ": " + reason
			}
			res.Verdict.Reasons = append(res.Verdict.Reasons, reason)
		}
	}
	if res.Interrupted {
		code = plan.Worse(code, plan.ExitSignal)
		if len(res.Verdict.Reasons) == 0 {
			res.Verdict.Reasons = []string{"stopped by a signal before the end of the plan"}
		}
	}
	res.Verdict.Pass = code == plan.ExitPass
	res.Verdict.ExitCode, res.Verdict.Meaning = int(code), code.String()
}
