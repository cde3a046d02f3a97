package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Operation is work on the cluster, such as a rolling restart, during which the run holds its load.
type Operation struct {
	Name    string        // for the report
	Timeout time.Duration // how long its incidents may outlast it, and how long the next restart may take to begin
	// Restarts is the number of brokers that must restart, or AllBrokers. Run may return before they have, as
	// `kubectl rollout restart` does.
	Restarts int
	// Run does the work and describes the result. It may call settle to wait until the load has recovered. After ctx has
	// ended, it returns an error that wraps context.Canceled, unless it has failed otherwise.
	Run func(ctx context.Context, settle func(context.Context)) (result string, err error)
}

// AllBrokers stands for the number of brokers with which the load began.
const AllBrokers = -1

const (
	// baselineTime is the undisturbed load before an operation, unless the script is shorter than twice that.
	baselineTime = 10 * time.Second
	// After an operation or one of its steps, the load continues until it has recovered, within these limits. The
	// minimum lets the watcher notice the last change.
	minSettle, maxSettle = 2 * time.Second, time.Minute
)

// CheckOperation returns why the load of a plan cannot be held, or nil.
func CheckOperation(p *plan.Plan) error {
	if len(p.Scenarios) != 1 {
		return errors.New("the script has several scenarios: choose one with --only")
	}
	s := &p.Scenarios[0]
	switch n := len(s.Stages); {
	case len(s.Faults) > 0:
		return fmt.Errorf("scenario %q has faults of its own: use a script without faults, such as drill.star", s.Name)
	case s.Executor != nil || len(s.Produce) == 0 || n == 0 || s.Stages[n-1].Kind != "hold" || s.Stages[n-1].To <= 0:
		return fmt.Errorf("scenario %q does not end with a constant rate: end its stages with hold(…), or use drill.star", s.Name)
	}
	return nil
}

// setLastStage changes the duration of a schedule's last stage.
func setLastStage(c *workload.Schedule, d time.Duration) {
	stages := slices.Clone(c.Plan.Stages)
	stages[len(stages)-1].Duration = d
	c.SetStages(stages, c.Plan.Warmup)
}

// runHeld runs the stages, starting at begin, and prolongs the last one until the operation has ended and the cluster has
// recovered. The last stage must be open-ended. It returns the time at which the load was to end.
func (s *scenario) runHeld(ctx context.Context, executor *executor, stages []plan.Stage, begin time.Duration) time.Duration {
	planned := begin + s.Schedule.Script.Duration()
	var end atomic.Int64
	opCtx, cancel := context.WithCancel(ctx)
	var findings []report.Finding
	var wg sync.WaitGroup
	wg.Go(func() {
		start := s.Plan.Warmup + min(baselineTime, (planned-s.Plan.Warmup)/2)
		if s.Clocks.Load.Sleep(opCtx, start-s.Clocks.Load.Now()) != nil {
			return
		}
		findings = s.operate(opCtx)
		if opCtx.Err() != nil {
			return
		}
		at := s.meter.monitor.EarliestEnd(s.Clocks.Load.Now())
		if !slices.ContainsFunc(findings, func(f report.Finding) bool { return !f.Pass }) {
			at = max(at, planned)
		}
		at = max(at, s.Plan.Duration()-workload.OpenEnded+time.Second) // the last stage begins in any case
		s.meter.monitor.EndAt(at)
		end.Store(int64(at))
	})
	executor.end = &end
	executor.runOpen(ctx, stages, begin)
	stoppedAt := max(s.Clocks.Load.Now().Round(time.Millisecond), time.Millisecond)
	early := ctx.Err() != nil || s.meter.monitor.IsAborted() || flow.Died(s.opts.Dead)
	if early {
		s.meter.phase.Store("draining") // no load is offered while the operation starts its broker again
	}
	cancel()
	wg.Wait()
	s.Outcome.Findings = append(s.Outcome.Findings, findings...)
	if early {
		s.Schedule.StoppedAt = stoppedAt
		return max(planned, s.Clocks.Load.Now().Truncate(time.Second)+time.Second)
	}
	_ = s.Clocks.Load.Sleep(ctx, time.Duration(end.Load())-s.Clocks.Load.Now()) // a pacer finishes with its last record
	return time.Duration(end.Load())
}

// operate runs the operation and waits for its incidents to end. It returns no finding for what ctx has cut short.
func (s *scenario) operate(ctx context.Context) []report.Finding {
	op := s.opts.Operation
	result, err := op.Run(ctx, s.settle)
	if errors.Is(err, context.Canceled) {
		return nil
	}
	if err != nil {
		return []report.Finding{{Name: op.Name, Required: "completed", Measured: err.Error()}}
	}
	findings := []report.Finding{{Name: op.Name, Required: "completed", Measured: result, Pass: true}}
	_ = pace.Sleep(ctx, minSettle)
	findings = append(findings, s.awaitRestarts(ctx)...)
	over := await(ctx, op.Timeout, func() bool { return s.incidents.ongoing.Load() == 0 })
	if over {
		await(ctx, maxSettle, s.recovered)
	}
	if ctx.Err() != nil {
		return findings
	}
	seen := int(s.incidents.seen.Load())
	f := report.Finding{Name: "incidents", Required: "all over", Measured: text.Plural(seen, "incident"), Pass: over}
	switch {
	case !over:
		f.Measured = fmt.Sprintf("%s still in progress after %s (--hook-timeout)", s.Timeline.ActiveFaults(), op.Timeout)
	case seen == 0:
		f.Warn, f.Detail = true, "no broker restarted and no leader changed, so the run shows nothing about such events"
	}
	return append(findings, f)
}

// awaitRestarts waits until the operation has restarted enough brokers, or has restarted none for its timeout.
func (s *scenario) awaitRestarts(ctx context.Context) []report.Finding {
	op, watcher := s.opts.Operation, s.incidents.watcher
	restarted, others := watcher.Restarted()
	want := op.Restarts
	if want == AllBrokers {
		want = len(restarted) + len(others)
	}
	for progress := true; progress && len(restarted) < want && len(others) > 0; {
		s.opts.Note("waiting up to %s for a restart of %s; --expect-restarts sets how many brokers must restart", op.Timeout, brokerList(others))
		before := len(restarted)
		progress = await(ctx, op.Timeout, func() bool {
			restarted, others = watcher.Restarted()
			return len(restarted) > before
		})
	}
	if want == 0 || ctx.Err() != nil {
		return nil
	}
	f := report.Finding{Name: "brokers restarted", Required: fmt.Sprintf("%d (--expect-restarts)", want),
		Measured: fmt.Sprint(len(restarted)), Pass: len(restarted) >= want}
	if len(others) > 0 {
		f.Measured += ", but not " + brokerList(others)
	}
	return []report.Finding{f}
}

func brokerList(ids []int32) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
	if len(ids) == 1 {
		return "broker " + list
	}
	return "brokers " + list
}

// settle waits until the load has recovered from the incidents so far, or maxSettle has passed.
func (s *scenario) settle(ctx context.Context) {
	_ = pace.Sleep(ctx, minSettle)
	await(ctx, maxSettle, s.recovered)
}

func (s *scenario) recovered() bool {
	return s.incidents.ongoing.Load() == 0 && !s.meter.monitor.Recovering()
}

// await reports whether done became true before limit passed or ctx ended.
func await(ctx context.Context, limit time.Duration, done func() bool) bool {
	for deadline := time.Now().Add(limit); !done(); {
		if time.Now().After(deadline) || pace.Sleep(ctx, 100*time.Millisecond) != nil {
			return false
		}
	}
	return true
}
