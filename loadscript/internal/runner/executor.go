package runner

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// executor makes the sources send the load that the schedule describes.
type executor struct {
	*flow.Env
	sources []flow.Source
	meter   *meter
	end     *atomic.Int64 // of an open-ended last stage, as in pace.Pacer; nil without one
	stopped atomic.Bool   // a source has ended the load
}

// newExecutor requires that the scenario's clients are open.
func newExecutor(s *scenario) *executor {
	return &executor{Env: s.Env, sources: flow.InRole[flow.Source](s.flows), meter: s.meter}
}

// runOpen runs the stages of an open model, starting at begin, until they end or ctx is cancelled.
func (o *executor) runOpen(ctx context.Context, stages []plan.Stage, begin time.Duration) {
	o.run(ctx, flow.Load{Stages: stages, Begin: begin, Until: begin + (&plan.Scenario{Stages: stages}).Duration(), End: o.end})
}

// runClosed runs a closed model, starting at begin.
func (o *executor) runClosed(ctx context.Context, begin time.Duration) {
	load := flow.Load{Closed: true, Begin: begin}
	if d := o.Plan.Executor.Duration; d > 0 {
		load.Until = begin + d
	}
	o.run(ctx, load)
}

// run runs a load on all sources concurrently, and adds up their counts.
func (o *executor) run(ctx context.Context, load flow.Load) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	load.Stop = func() {
		o.stopped.Store(true)
		cancel()
	}
	go func() { // exits through the deferred cancel
		select {
		case <-o.Opts.Dead: // blocks forever if nil
		case <-o.meter.monitor.Aborted():
		case <-ctx.Done():
		}
		cancel()
	}()

	counts := make([]pace.Counts, len(o.sources))
	var wg sync.WaitGroup
	for i, source := range o.sources {
		wg.Go(func() { counts[i] = source.Run(ctx, load) })
	}
	wg.Wait()
	for _, c := range counts {
		o.Outcome.Counts.Add(c)
	}

	// A source finishes with its last record, but an idle stage or a consume-only scenario lasts its full duration.
	if load.End == nil {
		_ = o.Clocks.Load.Sleep(ctx, load.Until-o.Clocks.Load.Now())
	}
}

// recordClosedStage sets the stage of a closed model to the duration and the rate that it achieved.
func (o *executor) recordClosedStage(begin time.Duration) {
	duration := max((o.Clocks.Load.Now() - begin).Round(time.Millisecond), time.Millisecond)
	if o.Plan.Executor.Duration > 0 {
		duration = min(duration, o.Plan.Executor.Duration)
	}
	o.Metrics.SetClosedStage(duration)
}

// recordEarlyStop records the time at which the load stopped, if that was before the end of the stages.
func (o *executor) recordEarlyStop(ctx context.Context) {
	stopped := ctx.Err() != nil || o.meter.monitor.IsAborted() || flow.Died(o.Opts.Dead) || o.stopped.Load()
	if now := o.Clocks.Load.Now(); stopped && now < o.Plan.Duration() {
		o.Schedule.StoppedAt = max(now.Round(time.Millisecond), time.Millisecond)
	}
}

// timeGranularity is the unit to which the run rounds the times that it chooses.
const timeGranularity = 10 * time.Millisecond

// warmUp offers the first stage's rate, or the executor's load, until the metric is steady or the timeout expires. It
// returns the time at which the measured stages begin.
func (o *executor) warmUp(ctx context.Context, stages []plan.Stage) (begin time.Duration) {
	w := evaluate.NewSteadyDetector(o.Plan.Steady)
	o.meter.steady = w
	over := o.Timeline.Start(report.Event{Kind: "phase", Name: "warm-up"})
	stop := o.meter.start(context.WithoutCancel(ctx))
	limited, cancel := context.WithTimeout(ctx, o.Plan.Steady.Timeout)
	defer cancel()
	go func() { // exits through the deferred cancel
		select {
		case <-w.Done():
			cancel()
		case <-limited.Done():
		}
	}()
	if o.Schedule.Closed() {
		o.runClosed(limited, 0)
	} else {
		o.runOpen(limited, stages, 0)
	}
	stop()
	o.meter.steady = nil
	over(w.String())
	begin = o.Clocks.Load.Now().Round(timeGranularity) + timeGranularity // the next round time
	measured := stages[0]
	measured.Duration = begin
	o.Schedule.SetStages(append([]plan.Stage{measured}, o.Plan.Stages[1:]...), begin)
	o.meter.monitor.Rearm()
	name := o.Plan.Steady.Metric
	if o.Plan.Steady.Stat != "" {
		name += "." + o.Plan.Steady.Stat
	}
	required := fmt.Sprintf("%s within %.3g %% over %s, after %s at most", name, o.Plan.Steady.Within*100,
		plan.FormatDuration(o.Plan.Steady.Over), plan.FormatDuration(o.Plan.Steady.Timeout))
	select {
	case <-w.Done():
		o.Outcome.Findings = append(o.Outcome.Findings, report.Finding{Name: "steady before the first stage", Required: required,
			Measured: fmt.Sprintf("after %s: %s", roundTime(begin), w.String()), Pass: true})
	default:
		if ctx.Err() == nil {
			o.Outcome.Findings = append(o.Outcome.Findings, report.Finding{Name: "steady before the first stage", Required: required,
				Measured: fmt.Sprintf("not within %s: %s", roundTime(begin), w.String())})
		}
	}
	return begin
}
