package runner

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/flow/kinds"
	"github.com/streambus/streambus/loadscript/internal/flow/preflight"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// scenario drives one scenario of a plan.
type scenario struct {
	*flow.Env
	opts     Options
	position position

	flows     []flow.Flow // one of each kind; empty until the scenario is prepared
	incidents incidents
	malformed preflight.MalformedFlows

	meter   *meter
	partial *distributed.Writer

	checkpoints  *checkpoints // of the whole run; nil if none are wanted
	checkpointer checkpointer
}

// position locates a scenario in the plan, for the live display.
type position struct{ index, count, round int }

func newScenario(p *plan.Plan, index int, conn *kgo.Client, admin *kadm.Client, fx *setup.Fixtures,
	partial *distributed.Writer, opts Options) *scenario {
	c, clocks := workload.NewSchedule(&p.Scenarios[index], opts.Segment), measure.NewClocks()
	if opts.Operation != nil {
		setLastStage(c, workload.OpenEnded)
	}
	s := &scenario{
		Env: &flow.Env{
			Plan: c.Plan, Schedule: c, Admin: admin, Conn: conn, Fixtures: fx, Paths: flow.NewPaths(c.Plan),
			Topics: map[string]*flow.Topic{}, Groups: map[string]flow.Group{}, Outcome: &evaluate.Outcome{Cores: measure.UsableCores()},
			RunID: opts.RunID + uint64(index)*2, ProbeID: opts.RunID + uint64(index)*2 + 1,
			Clocks: clocks, Links: &flow.Links{Plan: c.Plan, Client: opts.client()}, InFlight: flow.NewInFlight(c), Metrics: measure.NewMetrics(c),
			Timeline: measure.NewTimeline(opts.Sink, clocks, func(e report.Event) { partial.Fault(index, e) }),
		},
		opts: opts, position: position{index: index, count: len(p.Scenarios)}, partial: partial,
	}
	s.Env.Opts = flow.Options{
		Segment: opts.Segment, Dead: opts.Dead, Grace: opts.Grace, LateLimit: opts.LateLimit, Virtual: opts.Virtual,
		Decode: opts.Decode, Note: opts.Note, Drill: opts.drill(), Show: s.show,
	}
	s.meter = newMeter(s)
	s.Sampler = s.meter.sampler
	return s
}

// ready prepares the scenario and reports whether the load can start. An error means that the cluster is unusable, and
// is also recorded in result.
func (s *scenario) ready(ctx context.Context, result *report.Scenario) (bool, error) {
	err := s.prepare(ctx)
	switch {
	case err == nil:
		return true, nil
	case ctx.Err() != nil:
		result.Error = "interrupted before the first record"
		return false, nil
	}
	result.Error = describeFailure(err)
	result.ExitCode = int(exitCode(err))
	return false, err
}

// execute runs the phases after preparation. An error means that the cluster became unusable; result is filled in
// regardless.
func (s *scenario) execute(ctx context.Context, result *report.Scenario) error {
	if s.opts.Segment.Distributed() {
		s.awaitStart(ctx)
	} else {
		_ = pace.Sleep(ctx, s.Plan.Start) // runLoad notices a cancellation
	}

	result.Started, result.Ran = time.Now(), true
	s.checkpointer.started = result.Started
	if err := s.runLoad(ctx, result); err != nil {
		return err
	}

	s.stopClients(context.WithoutCancel(ctx))
	err := s.verify(ctx)
	s.runVerifyHook(ctx)
	s.noteChangedTopics()
	s.checkGenerators()
	s.Outcome.VerifyErr = err

	evaluator := s.collect(ctx, flow.Verified)
	s.Outcome.Notes = append(s.Outcome.Notes, evaluate.ModelNotes(s.Schedule)...)
	final := evaluate.Describe(s.Schedule, s.Outcome.Topics) // the stages may have changed
	result.Config, result.Stages, result.WarmupNs = final.Config, final.Stages, final.WarmupNs
	if s.opts.Segment.Distributed() {
		if err != nil {
			s.Outcome.Findings = append(s.Outcome.Findings,
				report.Finding{Name: "records read back", Required: "all of this segment's partitions", Measured: err.Error()})
		}
		evaluator.Flush()
		s.writePartial(result.Started)
	}
	evaluator.Evaluate(result)
	if flow.Died(s.opts.Dead) {
		return nil // runAll reports it
	}
	return err
}

// prepare creates topics and clients and waits until records flow, so that the clock does not start on a cold cluster.
func (s *scenario) prepare(parent context.Context) error {
	s.show("preparing")
	ctx, cancel := s.idleContext(parent, "preparing", s.opts.Prepare)
	defer cancel()
	err := s.open(ctx)
	if err != nil && ctx.TimedOut() {
		err = fmt.Errorf("%w; no progress for %s: if the cluster needs longer, raise --prepare-limit", err, s.opts.Prepare)
	}
	return err
}

// idleContext returns the context of a phase that times out after limit without progress, and displays that progress.
func (s *scenario) idleContext(parent context.Context, phase string, limit time.Duration) (*setup.IdleContext, context.CancelFunc) {
	return setup.NewIdleContext(parent, limit, func(detail string, since time.Duration) {
		snap := s.snapshot(phase)
		snap.Elapsed, snap.Detail, snap.Since = 0, detail, since
		s.opts.Progress(snap)
	})
}

func (s *scenario) open(ctx *setup.IdleContext) error {
	// A kind may refuse the cluster, which is still unchanged at this point.
	for _, kind := range kinds.All {
		f, err := kind(ctx, s.Env)
		if err != nil {
			return err
		}
		s.flows = append(s.flows, f)
	}

	if err := s.openTopics(ctx); err != nil {
		return err
	}
	s.Outcome.Notes = append(s.Outcome.Notes, s.Fixtures.Claim(ctx, s.Plan)...)
	notes, err := s.Links.Open()
	s.Outcome.Notes = append(s.Outcome.Notes, notes...)
	if err != nil {
		return err
	}
	if s.opts.Control != nil && s.Plan.Injects(plan.OnFailpoint) {
		s.Outcome.Notes = append(s.Outcome.Notes,
			"the broker ran with disk and clock failpoints from the start, because this scenario's faults need them")
	}
	s.checkRepeatedIDs()
	if err := s.openInputs(); err != nil {
		return err
	}

	// All flows are open before any sends a probe, so that every reader sees it.
	for _, f := range s.flows {
		if err := f.Open(ctx); err != nil {
			return err
		}
	}
	if err := s.openWatcher(ctx); err != nil {
		return err
	}
	for _, f := range s.flows {
		if err := f.Ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// openTopics provisions the scenario's topics and opens a ledger for each.
func (s *scenario) openTopics(ctx *setup.IdleContext) error {
	list, notes, err := s.Fixtures.Topics(ctx, s.Plan)
	if err != nil {
		return err
	}
	s.Outcome.Notes = append(s.Outcome.Notes, notes...)
	for _, t := range list {
		name := t.Plan.Name
		s.Topics[name] = &flow.Topic{
			Plan: t.Plan, Partitions: t.Partitions, Replication: t.Replication, Created: t.Created, Settings: t.Settings,
			Begin: t.EndOffsets, Stalls: make([]measure.StallTracker, t.Partitions), Ends: flow.NewLogEnds(t.Partitions),
			Counters: s.Metrics.AddTopic(name, t.Partitions),
			Ledger: ledger.NewTopic(name, t.Partitions, s.RunID, ledger.Options{
				Exclusive: t.Created, ProbeID: s.ProbeID, Compacted: t.Settings.Compacts(),
				Shared: s.opts.Segment.Distributed(), Processed: s.Plan.Processed(name),
			}),
		}
		if mayExpireUnread(s.Plan, s.Topics[name]) {
			s.opts.Note("warning: no consumer reads topic %s, so the run will not pass if retention deletes any of its records; "+
				"add a consume(…), raise its %s, or set verify = []", name, t.Settings.Retention())
		}
	}
	return nil
}

// stopClients closes the flows, and waits until every outcome is final.
func (s *scenario) stopClients(ctx context.Context) {
	for _, f := range s.flows {
		f.Close()
	}
	for range 200 { // a closed client calls its promises from another goroutine
		if s.InFlight.Records.Load() == 0 {
			return
		}
		_ = pace.Sleep(ctx, 5*time.Millisecond)
	}
}

// close releases whatever a failed phase left open. It is idempotent.
func (s *scenario) close() {
	s.stopClients(context.Background())
	s.Links.Close()
	s.Inputs.Close()
	if w := s.incidents.watcher; w != nil {
		w.Close()
	}
}

// verify ensures that each topic was read to its end, and computes the ledger's verdicts. Reading back takes as long
// as the run was large, so only a lack of progress ends it, even after an interrupt.
func (s *scenario) verify(ctx context.Context) error {
	s.meter.phase.Store("verifying")
	s.show("verifying")
	limit := max(phaseTimeout(ctx, s.Opts, s.Plan.Drain), s.opts.Grace)
	work, cancel := s.idleContext(context.WithoutCancel(ctx), "verifying", limit)
	defer cancel()
	err := newVerifier(s, work).run(work)
	if err != nil && work.TimedOut() {
		err = fmt.Errorf("%w; no progress for %s: if the cluster needs longer, raise the scenario's drain", err, plan.FormatDuration(limit))
	}
	return err
}

func roundTime(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }

// runLoad runs the scenario from the first record to the last response. It returns an error only if the load could not
// start.
func (s *scenario) runLoad(ctx context.Context, result *report.Scenario) error {
	work := context.WithoutCancel(ctx)
	s.resetObservers(ctx)
	s.Clocks.Start(s.Plan.Start)
	close(s.Clocks.Started)
	if s.Plan.Searches() {
		s.searchWithIncidents(ctx, result) // a plan with find_max_rate has no faults
		return nil
	}

	executor, drain := newExecutor(s), newDrainer(s)
	s.meter.sampler.Rebase()
	s.Timeline.Begin(s.Plan.Name, time.Now())
	unwatch := s.watchIncidents(ctx, s.incidentRecorder())
	defer unwatch()
	stages, begin := s.Plan.Stages, time.Duration(0)
	if s.Plan.Steady != nil {
		stages = stages[1:]
		begin = executor.warmUp(ctx, s.Plan.Stages[:1])
	}
	heal, err := s.injectFaults(ctx)
	if err != nil {
		return err
	}

	stop := s.meter.start(work)
	switch {
	case s.Schedule.Closed():
		executor.runClosed(ctx, begin)
		heal()
		if s.Plan.Executor.Records > 0 { // the stage lasts until the last record is acknowledged
			drain.awaitOutcomes(ctx)
		}
		stop()
		executor.recordClosedStage(begin)
		stop = s.meter.start(work)
	case s.opts.Operation != nil: // the scenario has no faults
		end := s.runHeld(ctx, executor, stages, begin)
		stop()
		setLastStage(s.Schedule, end-(s.Plan.Duration()-workload.OpenEnded))
		s.meter.monitor.EndAt(end)
		stop = s.meter.start(work)
	default:
		executor.runOpen(ctx, stages, begin)
		executor.recordEarlyStop(ctx)
		heal()
	}

	drain.settle(ctx)
	waitForApplication := s.awaitApplication(ctx)
	if s.opts.Segment.Distributed() {
		drain.convergeSegments(ctx)
	} else {
		drain.converge(ctx)
	}
	waitForApplication()
	unwatch() // first, so that the last sample has all incidents
	stop()
	return nil
}
