package drive

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// bisection searches for the highest passing rate. It doubles the rate until one fails (or halves it until one passes),
// then bisects until the bounds are within the tolerance.
type bisection struct {
	low, high float64 // the highest passing and the lowest failing rate; 0 if none yet
	start     float64
	tolerance float64 // fraction of high
	trials    int
}

const (
	// maxTrials ends a search with contradictory results. Doubling from 1/s to plan.MaxRate takes 30 trials, and 30
	// more find any bound to one part in a billion.
	maxTrials = 64
	// minRate is the rate, in records per second, below which halving stops.
	minRate = 1
)

// next returns the rate to try; ok is false when the search is over.
func (b *bisection) next() (rate float64, ok bool) {
	switch {
	case b.trials >= maxTrials:
		return 0, false
	case b.low == 0 && b.high == 0:
		return b.start, true
	case b.high == 0:
		return min(b.low*2, plan.MaxRate), b.low < plan.MaxRate
	case b.low == 0:
		return b.high / 2, b.high/2 >= minRate
	default:
		return (b.low + b.high) / 2, b.high-b.low > b.tolerance*b.high
	}
}

// record records whether a rate passed.
func (b *bisection) record(rate float64, passed bool) {
	b.trials++
	if passed {
		b.low = max(b.low, rate)
	} else if b.high == 0 || rate < b.high {
		b.high = rate
	}
}

// A rate beyond the capacity of the generator or the cluster leaves a backlog, which an SLO on errors alone would miss.
// A trial therefore fails if draining takes longer than both catchUpShare of its duration and minCatchUp.
const (
	catchUpShare = 0.05
	minCatchUp   = time.Second
)

// search is the find_max_rate executor.
type search struct {
	plan       *plan.Scenario
	schedule   *Schedule
	opts       Options
	clocks     *Clocks
	topics     map[string]*topicState
	inFlight   *inFlight
	meter      *meter
	timeline   *Timeline
	brake      *brake
	outcome    *logbook
	executor   *executor
	drain      *drainer
	evaluator  *Evaluator
	firstEvent int // index of the current trial's first event
}

// newSearch requires that the scenario's clients are open.
func newSearch(s *scenario) *search {
	return &search{
		plan: s.plan, schedule: s.schedule, opts: s.opts, clocks: s.clocks, topics: s.topics, inFlight: s.inFlight, meter: s.meter, timeline: s.timeline,
		brake: s.brake, outcome: s.outcome, executor: newExecutor(s), drain: newDrainer(s), evaluator: newJudge(s),
	}
}

// run tries one rate after another and drains after each. The scenario keeps the measurement of the highest passing
// rate, or of the last trial if none passed.
func (x *search) run(ctx context.Context) {
	e := x.plan.Executor
	if x.plan.Warmup > 0 {
		x.warmUp(ctx)
	}
	b := bisection{start: e.StartRate, tolerance: e.Tolerance}
	var kept measurement
	for ctx.Err() == nil {
		rate, ok := b.next()
		if !ok {
			break
		}
		probe, m := x.try(ctx, rate)
		if ctx.Err() != nil || died(x.opts.Dead) {
			if len(x.outcome.probes) == 0 {
				kept = m // keep the partial measurement
			}
			break
		}
		x.outcome.probes = append(x.outcome.probes, probe)
		b.record(rate, probe.Pass)
		if probe.Pass && rate == b.low || b.low == 0 {
			kept = m
		}
		if x.brake.isPulled() {
			break
		}
		if x.inFlight.records.Load() > 0 {
			x.outcome.notes = append(x.outcome.notes, fmt.Sprintf("the search ended at %s: the cluster did not recover from it within %s",
				plan.FormatRate(rate), plan.FormatDuration(x.plan.Drain)))
			break
		}
	}
	x.outcome.maxRate = b.low
	x.restore(kept)
	if b.low > 0 {
		x.outcome.notes = append(x.outcome.notes, fmt.Sprintf("highest passing rate: %s, of %d tried; latencies, counts and the series are from that trial, and the ledger covers all trials",
			plan.FormatRate(b.low), len(x.outcome.probes)))
	}
}

// warmUp runs the warm-up before the first trial.
func (x *search) warmUp(ctx context.Context) {
	length := x.plan.Warmup
	stages := []plan.Stage{{Kind: "hold", Name: "warm-up", Duration: length, From: x.plan.Executor.StartRate, To: x.plan.Executor.StartRate}}
	x.schedule.SetStages(stages, EndlessWarmup)
	stop := x.meter.start(context.WithoutCancel(ctx))
	x.executor.runOpen(ctx, stages, 0)
	x.drain.settle(ctx)
	x.drain.converge(ctx)
	stop()
}

// try offers one rate for the hold time, drains, and evaluates the SLO.
func (x *search) try(ctx context.Context, rate float64) (report.Probe, measurement) {
	e := x.plan.Executor
	stages := []plan.Stage{{Kind: "hold", Name: e.Kind, Pos: e.Pos, Duration: e.Hold, From: rate, To: rate}}
	x.schedule.SetStages(stages, 0)
	x.clocks.Start(x.plan.Start)
	x.reset()
	x.timeline.Begin(fmt.Sprintf("%s at %s", x.plan.Name, plan.FormatRate(rate)), time.Now())
	stop := x.meter.start(context.WithoutCancel(ctx))
	x.executor.runOpen(ctx, stages, 0)
	x.drain.settle(ctx)
	x.drain.converge(ctx)
	stop()

	r := Describe(x.schedule, x.topics)
	r.Drain, r.Series = x.outcome.drain, x.meter.series()
	x.evaluator.Totals(&r)
	probe := report.Probe{Rate: rate, Pass: true}
	var details []string
	fail := func(text string) {
		probe.Pass = false
		details = append(details, text)
	}
	for _, t := range e.SLO {
		if got := x.evaluator.Threshold(&r, t); got.Pass {
			details = append(details, fmt.Sprintf("%s: %s", t.Expr, got.Shown))
		} else {
			fail(fmt.Sprintf("%s does not hold: %s", t.Expr, got.Shown))
		}
	}
	if n := r.Totals.Dropped; n > 0 {
		fail(plan.FormatCount(n) + " records could not be sent in time")
	}
	limit := max(time.Duration(float64(e.Hold)*catchUpShare), minCatchUp)
	if took := time.Duration(x.outcome.drain.TookNs); took > limit {
		fail(fmt.Sprintf("took %s to catch up after the load ended, more than %s", plan.FormatDuration(roundTime(took)), plan.FormatDuration(limit)))
	}
	if !x.outcome.drain.Converged {
		fail("the cluster did not converge: " + x.outcome.drain.Detail)
	}
	probe.Detail = strings.Join(details, "; ")
	return probe, x.save()
}

// measurement holds everything measured in one trial.
type measurement struct {
	stages        []plan.Stage
	tallies       []counterSet
	hists         []hist.Taken
	stalls        map[*topicState][]StallTracker
	rows          TimeSeries
	watches       []*tracker
	trends        []*trend
	heat          Heatmap
	seconds, busy int
	counts        pace.Counts
	drain         report.Drain
	first, end    int // events
}

// save moves what was measured out. Nothing may be in flight that still measures.
func (x *search) save() measurement {
	m := x.meter
	out := measurement{
		stages: x.plan.Stages, tallies: m.counters, stalls: map[*topicState][]StallTracker{}, rows: m.rows, watches: m.monitor.trackers, trends: m.monitor.trends, heat: m.monitor.heat,
		seconds: m.monitor.seconds, busy: m.monitor.busy, counts: x.outcome.counts, drain: x.outcome.drain, first: x.firstEvent, end: x.timeline.Len(),
	}
	for _, series := range m.all() {
		out.hists = append(out.hists, series.Take())
	}
	for _, f := range x.topics {
		out.stalls[f] = f.stalls
	}
	return out
}

// reset makes room for the next probe.
func (x *search) reset() {
	m := x.meter
	for _, series := range m.all() {
		series.Take()
	}
	for _, f := range x.topics {
		f.stalls = make([]StallTracker, f.partitions)
	}
	m.counters = emptyCounterSets(m.counters)
	m.phase.Store("running")
	x.outcome.counts, x.outcome.drain, x.firstEvent = pace.Counts{}, report.Drain{}, x.timeline.Len()
	m.mu.Lock()
	m.rows = TimeSeries{}
	m.mu.Unlock()
	m.rebase()
	m.monitor.renew()
}

// restore puts a measurement back.
func (x *search) restore(from measurement) {
	if from.tallies == nil {
		return // not one probe was made
	}
	m := x.meter
	for i, series := range m.all() {
		series.Put(from.hists[i])
	}
	for f, stalls := range from.stalls {
		f.stalls = stalls
	}
	m.counters = from.tallies
	m.monitor.seconds, m.monitor.busy, m.monitor.trackers, m.monitor.trends, m.monitor.heat = from.seconds, from.busy, from.watches, from.trends, from.heat
	x.outcome.counts, x.outcome.drain = from.counts, from.drain
	m.mu.Lock()
	m.rows = from.rows
	m.mu.Unlock()
	x.schedule.SetStages(from.stages, 0)
	x.timeline.Keep(from.first, from.end)
}
