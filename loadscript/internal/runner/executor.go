package runner

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// executor makes the shards send the load that the schedule describes.
type executor struct {
	plan     *plan.Scenario
	schedule *workload.Schedule
	opts     Options
	clocks   *measure.Clocks
	shards   []*shard
	meter    *meter
	timeline *measure.Timeline
	outcome  *evaluate.Outcome
	end      *atomic.Int64 // of an open-ended last stage, as in pace.Pacer; nil without one
}

// newExecutor requires that the scenario's clients are open.
func newExecutor(s *scenario) *executor {
	return &executor{
		plan: s.plan, schedule: s.schedule, opts: s.opts, clocks: s.clocks, shards: s.shards, meter: s.meter,
		timeline: s.timeline, outcome: s.outcome,
	}
}

// runOpen runs the stages of an open model, starting at begin, until they end or ctx is cancelled.
func (o *executor) runOpen(ctx context.Context, stages []plan.Stage, begin time.Duration) {
	sc := &plan.Scenario{Stages: stages, Arrivals: o.plan.Arrivals, Seed: o.plan.Seed}
	end := begin + sc.Duration()
	atLeast := end
	if o.end != nil {
		atLeast = 0
	}
	o.runShards(ctx, atLeast, func(ctx context.Context, sh *shard) pace.Counts {
		if sh.flow.Follows() {
			return pace.Counts{} // the shard of the first step drives it
		}
		clock, done := o.pacerClock()
		defer done()
		own := *sc
		own.Stages = o.plan.FlowStages(sh.number, stages)
		if sh.flow.Weight > 0 {
			own.Seed += uint64(sh.number) // so that the flows' Poisson arrivals are independent
		}
		p := pace.Pacer{
			Clock: clock, Schedule: pace.NewSchedule(&own, sh.stripe), Begin: begin, LateLimit: o.opts.LateLimit,
			Deadline: end + o.plan.Drain, End: o.end,
		}
		if sh.replay != nil && sh.flow.Replay.Speed > 0 {
			p.Schedule = &recordedSchedule{replayer: sh.replay, period: o.schedule.Script.Duration(), end: sc.Duration()}
		}
		if sh.lifecycle != nil {
			return sh.lifecycle.entities.Run(ctx, &p, end, sh.lifecycle)
		}
		return p.Run(ctx, sh)
	})
}

// runClosed runs a closed model, starting at begin.
func (o *executor) runClosed(ctx context.Context, begin time.Duration) {
	e := o.plan.Executor
	until, records := time.Duration(0), divide(int64(o.opts.Segment.Count(int(e.Records))), o.shards)
	if e.Duration > 0 {
		until = begin + e.Duration
	}
	o.runShards(ctx, until, func(ctx context.Context, sh *shard) pace.Counts {
		p := pace.Closed{Clock: o.clocks.Load, Clients: sh.concurrency, Think: e.Think, Until: until,
			Records: records[sh.index], Throttle: e.Throttle / float64(len(o.shards))}
		if sh.replay != nil && sh.flow.Replay.Once {
			p.Clients, p.Records = max(p.Clients, 1), sh.flow.Value.File.Records
		}
		if p.Clients == 0 || (e.Records > 0 && p.Records == 0) {
			return pace.Counts{} // there are more shards than clients or records
		}
		if p.Throttle > 0 {
			clock, done := o.pacerClock()
			defer done()
			p.Clock = clock
		}
		sh.responses = pace.NewResponses()
		return p.Run(ctx, closedSender{sh}, sh.responses)
	})
}

// runShards runs load on all shards concurrently and sums their counts. Unless the run is stopped, it does not return
// before end: a pacer finishes with its last record, but an idle stage or a consume-only scenario lasts its full
// duration.
func (o *executor) runShards(ctx context.Context, end time.Duration, load func(context.Context, *shard) pace.Counts) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // exits through the deferred cancel
		select {
		case <-o.opts.Dead: // blocks forever if nil
		case <-o.meter.monitor.Aborted():
		case <-ctx.Done():
		}
		cancel()
	}()
	counts := make([]pace.Counts, len(o.shards))
	var wg sync.WaitGroup
	for _, sh := range o.shards {
		sh.stopLoad = cancel
		sh.stopIfUnreadable()
	}
	for i, sh := range o.shards {
		wg.Go(func() { counts[i] = load(ctx, sh) })
	}
	wg.Wait()
	for _, c := range counts {
		o.outcome.Counts.Offered += c.Offered
		o.outcome.Counts.Sent += c.Sent
		o.outcome.Counts.Dropped += c.Dropped
		o.outcome.Counts.Backpressured += c.Backpressured
	}
	for _, sh := range o.shards {
		for _, p := range sh.clients {
			if p.txn != nil {
				p.txn.flush()
			}
		}
	}
	_ = o.clocks.Load.Sleep(ctx, end-o.clocks.Load.Now())
}

// pacerClock returns a clock for one pacer, and a function that releases it.
func (o *executor) pacerClock() (clock pace.Clock, done func()) {
	if o.opts.Virtual {
		return o.clocks.Load, func() {}
	}
	fine, err := pace.NewFine(o.clocks.Load)
	if err != nil {
		o.meter.run.countError(err) // fall back to the coarse clock; generator.lag shows the effect
		return o.clocks.Load, func() {}
	}
	return fine, func() { _ = fine.Close() }
}

// closedSender adapts a shard to a closed model.
type closedSender struct{ *shard }

// Send implements pace.Sender.
func (w closedSender) Send(h pace.Dispatch) {
	w.run.inFlight.records.Add(1)
	w.shard.Send(h)
}

// recordClosedStage sets the stage of a closed model to the duration and the rate that it achieved.
func (o *executor) recordClosedStage(begin time.Duration) {
	duration := max((o.clocks.Load.Now() - begin).Round(time.Millisecond), time.Millisecond)
	if o.plan.Executor.Duration > 0 {
		duration = min(duration, o.plan.Executor.Duration)
	}
	o.meter.run.metrics.SetClosedStage(duration)
}

// recordEarlyStop records the time at which the load stopped, if that was before the end of the stages.
func (o *executor) recordEarlyStop(ctx context.Context) {
	stopped := ctx.Err() != nil || o.meter.monitor.IsAborted() || died(o.opts.Dead) ||
		slices.ContainsFunc(o.shards, func(sh *shard) bool { return sh.generators.Values.Err() != nil })
	if now := o.clocks.Load.Now(); stopped && now < o.plan.Duration() {
		o.schedule.StoppedAt = max(now.Round(time.Millisecond), time.Millisecond)
	}
}

// timeGranularity is the unit to which the run rounds the times that it chooses.
const timeGranularity = 10 * time.Millisecond

// warmUp offers the first stage's rate, or the executor's load, until the metric is steady or the timeout expires. It
// returns the time at which the measured stages begin.
func (o *executor) warmUp(ctx context.Context, stages []plan.Stage) (begin time.Duration) {
	w := evaluate.NewSteadyDetector(o.plan.Steady)
	o.meter.steady = w
	over := o.timeline.Start(report.Event{Kind: "phase", Name: "warm-up"})
	stop := o.meter.start(context.WithoutCancel(ctx))
	limited, cancel := context.WithTimeout(ctx, o.plan.Steady.Timeout)
	defer cancel()
	go func() { // exits through the deferred cancel
		select {
		case <-w.Done():
			cancel()
		case <-limited.Done():
		}
	}()
	if o.schedule.Closed() {
		o.runClosed(limited, 0)
	} else {
		o.runOpen(limited, stages, 0)
	}
	stop()
	o.meter.steady = nil
	over(w.String())
	begin = o.clocks.Load.Now().Round(timeGranularity) + timeGranularity // the next round time
	measured := stages[0]
	measured.Duration = begin
	o.schedule.SetStages(append([]plan.Stage{measured}, o.plan.Stages[1:]...), begin)
	o.meter.monitor.Rearm()
	name := o.plan.Steady.Metric
	if o.plan.Steady.Stat != "" {
		name += "." + o.plan.Steady.Stat
	}
	required := fmt.Sprintf("%s within %.3g %% over %s, after %s at most", name, o.plan.Steady.Within*100,
		plan.FormatDuration(o.plan.Steady.Over), plan.FormatDuration(o.plan.Steady.Timeout))
	select {
	case <-w.Done():
		o.outcome.Findings = append(o.outcome.Findings, report.Finding{Name: "steady before the first stage", Required: required,
			Measured: fmt.Sprintf("after %s: %s", roundTime(begin), w.String()), Pass: true})
	default:
		if ctx.Err() == nil {
			o.outcome.Findings = append(o.outcome.Findings, report.Finding{Name: "steady before the first stage", Required: required,
				Measured: fmt.Sprintf("not within %s: %s", roundTime(begin), w.String())})
		}
	}
	return begin
}
