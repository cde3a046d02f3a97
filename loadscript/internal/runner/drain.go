package runner

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// drainer waits after the last stage until every record is acknowledged and consumed.
type drainer struct {
	plan      *plan.Scenario
	opts      Options
	fixtures  *setup.Fixtures
	admin     *kadm.Client
	clocks    *measure.Clocks
	topics    map[string]*flow.Topic
	consumers []flow.Consumer
	inFlight  *flow.InFlight
	meter     *meter
	outcome   *evaluate.Outcome
}

// newDrainer requires that the scenario's clients are open.
func newDrainer(s *scenario) *drainer {
	return &drainer{
		plan: s.Plan, opts: s.opts, fixtures: s.Fixtures, admin: s.Admin, clocks: s.Clocks, topics: s.Topics,
		consumers: flow.InRole[flow.Consumer](s.flows), inFlight: s.InFlight, meter: s.meter, outcome: s.Outcome,
	}
}

// phaseTimeout returns the timeout of a phase after the last stage: limit, or less after an interrupt or the broker's
// exit.
func phaseTimeout(ctx context.Context, opts Options, limit time.Duration) time.Duration {
	if ctx.Err() != nil || flow.Died(opts.Dead) {
		return min(opts.Grace, limit)
	}
	return limit
}

// settle enters the drain phase and waits until every sent record has an outcome.
func (d *drainer) settle(ctx context.Context) {
	d.meter.phase.Store("draining")
	d.awaitOutcomes(ctx)
}

// awaitOutcomes waits until every sent record has an outcome.
func (d *drainer) awaitOutcomes(ctx context.Context) {
	end := time.Now().Add(phaseTimeout(ctx, d.opts, d.plan.Drain))
	for d.inFlight.Records.Load() > 0 && time.Now().Before(end) && !flow.Died(d.opts.Dead) {
		_ = pace.Sleep(context.WithoutCancel(ctx), 5*time.Millisecond)
		if ctx.Err() != nil && time.Until(end) > d.opts.Grace {
			end = time.Now().Add(d.opts.Grace)
		}
	}
}

// converge waits until every consumer has read every acknowledged record or has reached the log end.
func (d *drainer) converge(ctx context.Context) {
	begun := time.Now()
	limit := phaseTimeout(ctx, d.opts, d.plan.Drain)
	if d.inFlight.Records.Load() > 0 { // settle has already used up the timeout
		limit = min(limit, d.opts.Grace)
	}
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	if ctx.Err() == nil {
		defer context.AfterFunc(ctx, func() { time.AfterFunc(d.opts.Grace, cancel) })()
	}

	var behind int64
	var overtaken string
	checked := time.Now()
	for {
		if behind = d.behind(); behind == 0 && d.inFlight.Records.Load() == 0 {
			break
		}
		if d.inFlight.Records.Load() == 0 && time.Since(checked) >= time.Second {
			if done, why := d.atEnd(work); done { // the missing records are gone, so waiting is pointless
				overtaken = why
				if why == "" {
					behind = 0 // the verifier reports them as lost
				}
				break
			}
			checked = time.Now()
		}
		if flow.Died(d.opts.Dead) || pace.Sleep(work, 20*time.Millisecond) != nil {
			break
		}
	}

	d.outcome.Drain.TookNs = int64(d.clocks.Load.Now() - d.plan.Duration())
	if took := int64(time.Since(begun)); d.outcome.Drain.TookNs < took { // an interrupt cut the stages short
		d.outcome.Drain.TookNs = took
	}
	d.outcome.Drain.Converged = behind == 0 && d.inFlight.Records.Load() == 0
	switch {
	case d.inFlight.Records.Load() > 0:
		d.outcome.Drain.Detail = fmt.Sprintf("%d records had no response after %s", d.inFlight.Records.Load(),
			roundTime(time.Duration(d.outcome.Drain.TookNs)))
	case overtaken != "":
		d.outcome.Drain.Detail = overtaken
	case behind > 0:
		d.outcome.Drain.Detail = fmt.Sprintf("consumers were still %d records behind after %s", behind,
			roundTime(time.Duration(d.outcome.Drain.TookNs)))
	}
}

func (d *drainer) behind() (n int64) {
	for _, c := range d.consumers {
		n += c.Behind()
	}
	return n
}

// atEnd is Consumer.AtEnd for all consumers.
func (d *drainer) atEnd(ctx context.Context) (done bool, why string) {
	for _, c := range d.consumers {
		done, reason := c.AtEnd(ctx)
		if !done {
			return false, ""
		}
		why = cmp.Or(reason, why)
	}
	return true, why
}

// convergeSegments waits until all segments have their responses, then for the local consumers, then for those of all
// segments. A member that left its group earlier would cause a rebalance.
func (d *drainer) convergeSegments(ctx context.Context) {
	limit := phaseTimeout(ctx, d.opts, d.plan.Drain)
	barrier := d.fixtures.Barrier(d.plan)
	await := func(what string, step int) {
		missing, err := barrier.Await(ctx, step, d.clocks.Agreed, limit)
		if err != nil {
			d.outcome.Notes = append(d.outcome.Notes, err.Error())
		}
		if len(missing) > 0 {
			d.outcome.Findings = append(d.outcome.Findings,
				report.Finding{Name: "all segments " + what, Required: "within " + plan.FormatDuration(limit),
					Measured: fmt.Sprintf("not %v", missing)})
		}
	}
	await("have their responses", rundiscovery.StepAcked)
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	for _, f := range d.topics {
		if ends, err := kclient.EndOffsets(work, d.admin, f.Plan.Name, f.Partitions); err == nil {
			for p, end := range ends {
				f.Ends.High[p].Store(max(f.Base.Load()+end, f.Ends.High[p].Load()))
			}
		}
	}
	d.converge(ctx)
	await("have read everything", rundiscovery.StepDelivered)
}
