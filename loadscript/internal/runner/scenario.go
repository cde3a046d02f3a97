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
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// scenario drives one scenario of a plan.
type scenario struct {
	*execution
	opts     Options
	position position

	flows     []Flow // one of each kind; empty until the scenario is prepared
	incidents incidents
	malformed malformedFlows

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
		execution: &execution{
			plan: c.Plan, schedule: c, admin: admin, conn: conn, fixtures: fx,
			topics: map[string]*topicState{}, Groups: map[string]memberGroup{}, outcome: &evaluate.Outcome{Cores: measure.UsableCores()},
			runID: opts.RunID + uint64(index)*2, probeID: opts.RunID + uint64(index)*2 + 1,
			clocks: clocks, links: &links{plan: c.Plan, client: opts.client()}, inFlight: newInFlight(c), metrics: measure.NewMetrics(c),
			timeline: measure.NewTimeline(opts.Sink, clocks, func(e report.Event) { partial.Fault(index, e) }),
		},
		opts: opts, position: position{index: index, count: len(p.Scenarios)}, partial: partial,
	}
	s.execution.opts = flowOptions{
		Segment: opts.Segment, Dead: opts.Dead, Grace: opts.Grace, LateLimit: opts.LateLimit, Virtual: opts.Virtual,
		Decode: opts.Decode, Note: opts.Note, Drill: opts.drill(), Show: s.show,
	}
	s.meter = newMeter(s)
	s.sampler = s.meter.sampler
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
	result.Error = err.Error()
	result.ExitCode = int(exitCode(err))
	return false, err
}

// execute runs the phases after preparation. An error means that the cluster became unusable; result is filled in
// regardless.
func (s *scenario) execute(ctx context.Context, result *report.Scenario) error {
	if s.opts.Segment.Distributed() {
		s.awaitStart(ctx)
	} else {
		_ = pace.Sleep(ctx, s.plan.Start) // runLoad notices a cancellation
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
	s.outcome.VerifyErr = err

	evaluator := s.collect(ctx, Verified)
	s.outcome.Notes = append(s.outcome.Notes, evaluate.ModelNotes(s.schedule)...)
	final := evaluate.Describe(s.schedule, s.outcome.Topics) // the stages may have changed
	result.Config, result.Stages, result.WarmupNs = final.Config, final.Stages, final.WarmupNs
	if s.opts.Segment.Distributed() {
		if err != nil {
			s.outcome.Findings = append(s.outcome.Findings,
				report.Finding{Name: "records read back", Required: "all of this segment's partitions", Measured: err.Error()})
		}
		evaluator.Flush()
		s.writePartial(result.Started)
	}
	evaluator.Evaluate(result)
	if died(s.opts.Dead) {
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
	for _, kind := range allKinds {
		f, err := kind(ctx, s.execution)
		if err != nil {
			return err
		}
		s.flows = append(s.flows, f)
	}

	if err := s.openTopics(ctx); err != nil {
		return err
	}
	s.outcome.Notes = append(s.outcome.Notes, s.fixtures.Claim(ctx, s.plan)...)
	notes, err := s.links.open()
	s.outcome.Notes = append(s.outcome.Notes, notes...)
	if err != nil {
		return err
	}
	if s.opts.Control != nil && s.plan.Injects(plan.OnFailpoint) {
		s.outcome.Notes = append(s.outcome.Notes,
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
	list, notes, err := s.fixtures.Topics(ctx, s.plan)
	if err != nil {
		return err
	}
	s.outcome.Notes = append(s.outcome.Notes, notes...)
	for _, t := range list {
		name := t.Plan.Name
		s.topics[name] = &topicState{
			plan: t.Plan, partitions: t.Partitions, replication: t.Replication, created: t.Created, settings: t.Settings,
			begin: t.EndOffsets, stalls: make([]measure.StallTracker, t.Partitions), ends: newLogEnds(t.Partitions),
			counters: s.metrics.AddTopic(name, t.Partitions),
			ledger: ledger.NewTopic(name, t.Partitions, s.runID, ledger.Options{
				Exclusive: t.Created, ProbeID: s.probeID, Compacted: t.Settings.Compacts(),
				Shared: s.opts.Segment.Distributed(), Processed: s.plan.Processed(name),
			}),
		}
		if mayExpireUnread(s.plan, s.topics[name]) {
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
		if s.inFlight.records.Load() == 0 {
			return
		}
		_ = pace.Sleep(ctx, 5*time.Millisecond)
	}
}

// close releases whatever a failed phase left open. It is idempotent.
func (s *scenario) close() {
	s.stopClients(context.Background())
	s.links.close()
	s.inputs.close()
	if w := s.incidents.watcher; w != nil {
		w.Close()
	}
}

// verify ensures that each topic was read to its end, and computes the ledger's verdicts. Reading back takes as long
// as the run was large, so only a lack of progress ends it, even after an interrupt.
func (s *scenario) verify(ctx context.Context) error {
	s.meter.phase.Store("verifying")
	s.show("verifying")
	limit := max(phaseTimeout(ctx, s.opts, s.plan.Drain), s.opts.Grace)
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
	s.clocks.Start(s.plan.Start)
	close(s.clocks.Started)
	if s.plan.Searches() {
		s.searchWithIncidents(ctx, result) // a plan with find_max_rate has no faults
		return nil
	}

	executor, drain := newExecutor(s), newDrainer(s)
	s.meter.sampler.Rebase()
	s.timeline.Begin(s.plan.Name, time.Now())
	unwatch := s.watchIncidents(ctx, s.incidentRecorder())
	defer unwatch()
	stages, begin := s.plan.Stages, time.Duration(0)
	if s.plan.Steady != nil {
		stages = stages[1:]
		begin = executor.warmUp(ctx, s.plan.Stages[:1])
	}
	heal, err := s.injectFaults(ctx)
	if err != nil {
		return err
	}

	stop := s.meter.start(work)
	switch {
	case s.schedule.Closed():
		executor.runClosed(ctx, begin)
		heal()
		if s.plan.Executor.Records > 0 { // the stage lasts until the last record is acknowledged
			drain.awaitOutcomes(ctx)
		}
		stop()
		executor.recordClosedStage(begin)
		stop = s.meter.start(work)
	case s.opts.Operation != nil: // the scenario has no faults
		end := s.runHeld(ctx, executor, stages, begin)
		stop()
		setLastStage(s.schedule, end-(s.plan.Duration()-workload.OpenEnded))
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
