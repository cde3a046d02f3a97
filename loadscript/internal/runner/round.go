package runner

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// round is a set of scenarios that run concurrently, usually just one. They share topics and groups, so they are
// prepared sequentially; their clocks start together.
type round []*scenario

// run executes the scenarios. An error means that the cluster was unusable for one of them; the results are filled in
// regardless.
func (r round) run(ctx context.Context) ([]report.Scenario, error) {
	results := make([]report.Scenario, len(r))
	for i, s := range r {
		results[i] = evaluate.Describe(s.Schedule, nil)
		defer s.close()
	}
	for i, s := range r {
		if ready, err := s.ready(ctx, &results[i]); !ready {
			for j := range r {
				if j != i && results[j].Error == "" {
					results[j].Error = fmt.Sprintf("concurrent scenario %q was not ready", s.Plan.Name)
					results[j].ExitCode = max(results[i].ExitCode, int(plan.ExitPass))
				}
			}
			return results, scenarioError(s, err)
		}
	}
	if prepared := r[0].opts.Prepared; prepared != nil {
		prepared()
	}
	if err := r.awaitSegments(ctx, results); err != nil {
		return results, err
	}
	errs := make([]error, len(r))
	var wg sync.WaitGroup
	for i, s := range r {
		wg.Go(func() { errs[i] = s.execute(ctx, &results[i]) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			return results, scenarioError(r[i], err)
		}
	}
	return results, nil
}

func scenarioError(s *scenario, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("scenario %q: %w", s.Plan.Name, err)
}

// finish tells the sink that the scenarios have ended. Until then it may display their final state.
func (r round) finish() {
	for _, s := range r {
		s.Timeline.Finish()
	}
}

// awaitSegments agrees on a start time with the other segments of a distributed run.
func (r round) awaitSegments(ctx context.Context, results []report.Scenario) error {
	s := r[0]
	if !s.opts.Segment.Distributed() {
		return nil
	}
	start, err := s.Fixtures.Barrier(s.Plan).AwaitStart(ctx, func(ready int) {
		snap := s.snapshot("waiting for the other segments")
		snap.Detail = fmt.Sprintf("%d of %d are ready", ready, s.opts.Segment.Of)
		s.opts.Progress(snap)
	})
	for i, s := range r {
		s.Clocks.Agreed = start
		// records from other segments may arrive before the local clock starts
		s.Clocks.ZeroNs.Store(start.Add(s.Plan.Start).UnixNano())
		if err != nil {
			results[i].Error, results[i].ExitCode = err.Error(), int(plan.ExitUnreachable)
		}
	}
	return err
}

// awaitStart sleeps until the agreed start. A segment that is late records a finding, which invalidates the run.
func (s *scenario) awaitStart(ctx context.Context) {
	begin := s.Clocks.Agreed.Add(s.Plan.Start)
	late := time.Since(begin)
	f := report.Finding{Name: "ready when the load began", Required: "in time", Measured: "in time", Pass: late <= 0}
	if late > 0 {
		f.Measured = fmt.Sprintf("%s late", late.Round(time.Millisecond))
	}
	s.Outcome.Findings = append(s.Outcome.Findings, f)
	_ = pace.Sleep(ctx, -late)
}
