package runner

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// drainer waits after the last stage until every record is acknowledged and consumed.
type drainer struct {
	*flow.Env
	consumers []flow.Consumer
	meter     *meter
}

// newDrainer requires that the scenario's clients are open.
func newDrainer(s *scenario) *drainer {
	return &drainer{Env: s.Env, consumers: flow.InRole[flow.Consumer](s.flows), meter: s.meter}
}

// phaseTimeout returns the timeout of a phase after the last stage: limit, or less after an interrupt or the broker's
// exit.
func phaseTimeout(ctx context.Context, opts flow.Options, limit time.Duration) time.Duration {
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
	end := time.Now().Add(phaseTimeout(ctx, d.Opts, d.Plan.Drain))
	for d.InFlight.Records.Load() > 0 && time.Now().Before(end) && !flow.Died(d.Opts.Dead) {
		_ = pace.Sleep(context.WithoutCancel(ctx), 5*time.Millisecond)
		if ctx.Err() != nil && time.Until(end) > d.Opts.Grace {
			end = time.Now().Add(d.Opts.Grace)
		}
	}
}

// converge waits until every consumer has read every acknowledged record or has reached the log end.
func (d *drainer) converge(ctx context.Context) {
	begun := time.Now()
	limit := phaseTimeout(ctx, d.Opts, d.Plan.Drain)
	if d.InFlight.Records.Load() > 0 { // settle has already used up the timeout
		limit = min(limit, d.Opts.Grace)
	}
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	if ctx.Err() == nil {
		defer context.AfterFunc(ctx, func() { time.AfterFunc(d.Opts.Grace, cancel) })()
	}

	var behind int64
	var overtaken string
	checked := time.Now()
	for {
		if behind = d.behind(); behind == 0 && d.InFlight.Records.Load() == 0 {
			break
		}
		if d.InFlight.Records.Load() == 0 && time.Since(checked) >= time.Second {
			if done, why := d.atEnd(work); done { // the missing records are gone, so waiting is pointless
				overtaken = why
				if why == "" {
					behind = 0 // the verifier reports them as lost
				}
				break
			}
			checked = time.Now()
		}
		if flow.Died(d.Opts.Dead) || pace.Sleep(work, 20*time.Millisecond) != nil {
			break
		}
	}

	d.Outcome.Drain.TookNs = int64(d.Clocks.Load.Now() - d.Plan.Duration())
	if took := int64(time.Since(begun)); d.Outcome.Drain.TookNs < took { // an interrupt cut the stages short
		d.Outcome.Drain.TookNs = took
	}
	d.Outcome.Drain.Converged = behind == 0 && d.InFlight.Records.Load() == 0
	switch {
	case d.InFlight.Records.Load() > 0:
		d.Outcome.Drain.Detail = fmt.Sprintf("%d records had no response after %s", d.InFlight.Records.Load(),
			roundTime(time.Duration(d.Outcome.Drain.TookNs)))
	case overtaken != "":
		d.Outcome.Drain.Detail = overtaken
	case behind > 0:
		d.Outcome.Drain.Detail = fmt.Sprintf("consumers were still %d records behind after %s", behind,
			roundTime(time.Duration(d.Outcome.Drain.TookNs)))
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
	limit := phaseTimeout(ctx, d.Opts, d.Plan.Drain)
	barrier := d.Fixtures.Barrier(d.Plan)
	await := func(what string, step int) {
		missing, err := barrier.Await(ctx, step, d.Clocks.Agreed, limit)
		if err != nil {
			d.Outcome.Notes = append(d.Outcome.Notes, err.Error())
		}
		if len(missing) > 0 {
			d.Outcome.Findings = append(d.Outcome.Findings,
				report.Finding{Name: "all segments " + what, Required: "within " + plan.FormatDuration(limit),
					Measured: fmt.Sprintf("not %v", missing)})
		}
	}
	await("have their responses", rundiscovery.StepAcked)
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	for _, f := range d.Topics {
		if ends, err := kclient.EndOffsets(work, d.Admin, f.Plan.Name, f.Partitions); err == nil {
			for p, end := range ends {
				f.Ends.High[p].Store(max(f.Base.Load()+end, f.Ends.High[p].Load()))
			}
		}
	}
	d.converge(ctx)
	await("have read everything", rundiscovery.StepDelivered)
}
