package runner

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// search is the find_max_rate executor.
type search struct {
	*scenario
	executor   *executor
	drain      *drainer
	firstEvent int // index of the current trial's first event
}

// newSearch requires that the scenario's clients are open.
func newSearch(s *scenario) *search {
	return &search{scenario: s, executor: newExecutor(s), drain: newDrainer(s)}
}

// run tries one rate after another and drains after each. The scenario keeps the measurement of the highest passing
// rate, or of the last trial if none passed. changes counts the beginnings and ends of incidents.
func (x *search) run(ctx context.Context, result *report.Scenario, changes *atomic.Int64) {
	e := x.Plan.Executor
	if x.Plan.Warmup > 0 {
		x.warmUp(ctx)
	}
	collectRunning[flow.Observer](x.flows, x.Outcome) // An interrupt may come before the first trial.
	b := maxrate.Search{Start: e.StartRate, Tolerance: e.Tolerance, LaterSteps: x.Schedule.Script.RecordRate(1) - 1}
	var kept measurement
	passed := map[float64]measurement{} // by rate; further trials can lower the result
	var cooldown time.Duration
	for ctx.Err() == nil {
		rate, ok := b.Next()
		if !ok || pace.Sleep(ctx, cooldown) != nil {
			break
		}
		if limit := x.Plan.Trial(rate).EntityLimit(); limit != "" {
			b.Record(report.Probe{Rate: rate, Detail: "not tried: " + limit, GeneratorLimit: limit}, maxrate.Throttle{}, false)
			continue
		}
		before := changes.Load()
		probe, throttle, defective := x.try(ctx, rate)
		m := x.save()
		if ctx.Err() != nil || flow.Died(x.Opts.Dead) {
			if len(b.Trials) == 0 {
				kept = m // keep the partial measurement
			}
			break
		}
		b.Record(probe, throttle, changes.Load() != before)
		kept, cooldown = m, throttle.Cooldown()
		if probe.Pass {
			passed[rate] = m
		}
		if x.meter.monitor.IsAborted() {
			break
		}
		if x.InFlight.Records.Load() > 0 {
			x.Outcome.Notes = append(x.Outcome.Notes, fmt.Sprintf("the search ended at %s: the cluster did not recover from it within %s",
				x.label(rate), plan.FormatDuration(x.Plan.Drain)))
			break
		}
		if (defective || !x.awaitIdle(ctx)) && ctx.Err() == nil {
			// A lower rate would only hide the defect, so the run fails with this trial's results.
			x.Outcome.Notes = append(x.Outcome.Notes,
				fmt.Sprintf("the search ended at %s without a result: the application failed for another reason than its speed", x.label(rate)))
			result.Probes = b.Trials
			x.restore(m)
			return
		}
	}
	result.Probes = b.Trials
	result.MaxRate, result.MaxRateCaveat = b.Result()
	if result.MaxRate > 0 {
		kept, result.MaxRateUndiverted = passed[result.MaxRate], b.Undiverted()
		if x.Plan.HasLifecycle() {
			result.MaxEntityRate, result.MaxRecordRate = x.Plan.SteadyRates(result.MaxRate)
		}
		x.Outcome.Notes = append(x.Outcome.Notes,
			fmt.Sprintf("highest passing rate: %s, after %d trials; latencies, counts and the series are from its last passing trial, "+
				"and the ledger covers all trials", x.label(result.MaxRate), len(b.Trials)))
	}
	if note := b.Throttle.Note("hold"); b.Throttle.Brief() {
		x.Outcome.Findings = append(x.Outcome.Findings, report.Finding{Name: "quota", Required: "measured after its burst", Measured: note})
	} else if note != "" {
		x.Outcome.Notes = append(x.Outcome.Notes, note)
	}
	x.restore(kept)
	if len(b.Trials) > 0 {
		for _, o := range flow.InRole[flow.Observer](x.flows) {
			o.Finish(ctx, time.Now())
		}
	}
}

func (x *search) label(rate float64) string { return x.Plan.LabelRate(rate, plan.FormatRate) }

// warmUp runs the warm-up before the first trial.
func (x *search) warmUp(ctx context.Context) {
	length := x.Plan.Warmup
	stages := []plan.Stage{{Kind: "hold", Name: "warm-up", Duration: length, From: x.Plan.Executor.StartRate,
		To: x.Plan.Executor.StartRate}}
	x.Schedule.SetStages(stages, workload.EndlessWarmup)
	stop := x.meter.start(context.WithoutCancel(ctx))
	x.executor.runOpen(ctx, stages, 0)
	x.awaitDrain(ctx)
	stop()
	x.awaitIdle(ctx)
}

// awaitDrain waits for the responses, the consumers and the application.
func (x *search) awaitDrain(ctx context.Context) {
	x.drain.settle(ctx)
	wait := x.awaitApplication(ctx)
	x.drain.converge(ctx)
	wait()
}

// awaitIdle lets the application finish what the drain has left. It returns false if the application stalls.
func (x *search) awaitIdle(ctx context.Context) bool {
	// An application commits after it has written its output, so the last kind comes first.
	for _, o := range slices.Backward(flow.InRole[flow.Observer](x.flows)) {
		if !o.AwaitIdle(ctx) {
			return false
		}
	}
	return true
}

// try offers one rate for its trial, drains, and evaluates the SLO. defective is set if replies failed for another
// reason than overload.
func (x *search) try(ctx context.Context, rate float64) (_ report.Probe, _ maxrate.Throttle, defective bool) {
	e, trial := x.Plan.Executor, x.Plan.Trial(rate)
	x.Schedule.SetStages(trial.Stages, trial.Warmup)
	x.resetObservers(ctx)
	x.Clocks.Start(x.Plan.Start)
	x.reset()
	x.Timeline.Begin(fmt.Sprintf("%s at %s", x.Plan.Name, x.label(rate)), time.Now())
	stop := x.meter.start(context.WithoutCancel(ctx))
	x.executor.runOpen(ctx, trial.Stages, 0)
	x.awaitDrain(ctx)
	stop()

	evaluator := x.collect(ctx, flow.TrialEnded)
	r := evaluate.Describe(x.Schedule, x.Outcome.Topics)
	r.Drain, r.Series = x.Outcome.Drain, x.meter.monitor.Series()
	evaluator.Totals(&r)
	probe := report.Probe{Rate: rate, Pass: true}
	var details []string
	fail := func(text string) {
		probe.Pass = false
		details = append(details, text)
	}
	for _, t := range e.SLO {
		got := evaluator.Threshold(&r, t)
		r.Thresholds = append(r.Thresholds, got)
		if got.Pass {
			details = append(details, fmt.Sprintf("%s: %s", t.Expr, got.Shown))
		} else {
			fail(fmt.Sprintf("%s does not hold: %s", t.Expr, got.Shown))
		}
	}
	for _, text := range maxrate.Overload(&r, trial.Duration()) {
		fail(text)
	}
	failures, defective := evaluator.ReplyFailures(&r)
	for _, text := range failures {
		fail(text)
	}
	probe.Diverted = reply.Sum(x.Outcome.Replies.Slots).Diverted
	if probe.Diverted > 0 {
		details = append(details, humanize.Count(probe.Diverted)+" diverted")
	}
	if limit := evaluator.GeneratorLimit(&r); limit != "" && !probe.Pass {
		probe.GeneratorLimit, details = limit, append(details, "loadscript was at its own limit: "+limit)
	}
	probe.Detail = strings.Join(details, "; ")
	return probe, maxrate.ThrottleOf(&r), defective
}

// measurement holds everything measured in one trial.
type measurement struct {
	stages       []plan.Stage
	metrics      measure.SavedMetrics
	observations evaluate.Observations
	stalls       map[*flow.Topic][]measure.StallTracker
	counts       pace.Counts
	drain        report.Drain
	watched      map[string]groupwatch.Result
	replies      reply.Totals
	entities     report.Entities
	first, end   int // range of its events in the timeline
}

// save moves the current trial's measurement out. No record may be in flight.
func (x *search) save() measurement {
	out := measurement{
		stages: x.Plan.Stages, metrics: x.Metrics.Save(), observations: x.meter.monitor.Observations,
		stalls: map[*flow.Topic][]measure.StallTracker{}, counts: x.Outcome.Counts, drain: x.Outcome.Drain,
		first: x.firstEvent, end: x.Timeline.Len(), watched: x.Outcome.Watched, replies: x.Outcome.Replies,
		entities: x.Outcome.Entities,
	}
	for _, f := range x.Topics {
		out.stalls[f] = f.Stalls
	}
	return out
}

// reset clears all measurements for the next trial.
func (x *search) reset() {
	x.Metrics.Reset()
	for _, f := range x.Topics {
		f.Stalls = make([]measure.StallTracker, f.Partitions)
	}
	x.Outcome.Counts, x.Outcome.Drain, x.firstEvent = pace.Counts{}, report.Drain{}, x.Timeline.Len()
	x.meter.phase.Store("running")
	x.meter.sampler.Rebase()
	x.meter.monitor.Reset()
}

// restore makes a saved trial the scenario's measurement.
func (x *search) restore(from measurement) {
	if from.stages == nil {
		return // no trial ran
	}
	x.Metrics.Restore(from.metrics)
	x.meter.monitor.Restore(from.observations)
	for f, stalls := range from.stalls {
		f.Stalls = stalls
	}
	x.Outcome.Counts, x.Outcome.Drain = from.counts, from.drain
	x.Outcome.Watched, x.Outcome.Replies, x.Outcome.Entities = from.watched, from.replies, from.entities
	x.Schedule.SetStages(from.stages, x.Plan.RampUp())
	x.Timeline.Keep(from.first, from.end)
}
