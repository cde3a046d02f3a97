package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/text"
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
	position position
	fixtures *setup.Fixtures

	topics    map[string]*topicState
	shards    []*shard
	consumers consumers
	watched   watchedGroups
	incidents incidents
	replies   replyReaders // nil without replies(…)
	malformed malformedFlows

	meter   *meter
	partial *distributed.Writer
	outcome *evaluate.Outcome

	checkpoints  *checkpoints // of the whole run; nil if none are wanted
	checkpointer checkpointer
}

// execution is what a scenario's producers and consumers share: the identity of their records, the clock, and the
// metrics.
type execution struct {
	plan     *plan.Scenario // the same as schedule.Plan
	schedule *workload.Schedule
	opts     Options
	admin    *kadm.Client
	conn     *kgo.Client // admin's, for the requests that kadm lacks
	runID    uint64      // identifies this scenario's records, because scenarios may share topics
	probeID  uint64

	clocks   *measure.Clocks
	links    *links
	inFlight *inFlight
	metrics  *measure.Metrics
	sampler  *measure.Sampler
	timeline *measure.Timeline
	inputs   *inputLog // nil without a verify hook
}

// position locates a scenario in the plan, for the live display.
type position struct{ index, count, round int }

// topicState is one topic of a running scenario.
type topicState struct {
	plan        plan.Topic
	partitions  int32
	created     bool // created by this run
	begin       []int64
	ledger      *ledger.Topic
	shards      []*shard               // that write to it
	stalls      []measure.StallTracker // by partition
	counters    []measure.Partition
	ends        logEnds
	settings    workload.Settings // on the cluster
	replication int
	logStart    []int64        // log start offsets at verification; nil if retention cannot have applied
	skipped     ledger.Verdict // the most losses that the violationWatcher confirmed
	base        atomic.Int64   // offset base in the ledger; above 0 once the topic was re-created
	deleted     bool           // the topic no longer existed at verification
	grown       atomic.Bool    // partitions were added during the run
}

func newScenario(p *plan.Plan, index int, conn *kgo.Client, admin *kadm.Client, fx *setup.Fixtures,
	partial *distributed.Writer, opts Options) *scenario {
	c, clocks := workload.NewSchedule(&p.Scenarios[index], opts.Segment), measure.NewClocks()
	if opts.Operation != nil {
		setLastStage(c, workload.OpenEnded)
	}
	s := &scenario{
		execution: &execution{
			plan: c.Plan, schedule: c, opts: opts, admin: admin, conn: conn,
			runID: opts.RunID + uint64(index)*2, probeID: opts.RunID + uint64(index)*2 + 1,
			clocks: clocks, links: &links{plan: c.Plan, opts: opts}, inFlight: newInFlight(c), metrics: measure.NewMetrics(c),
			timeline: measure.NewTimeline(opts.Sink, clocks, func(e report.Event) { partial.Fault(index, e) }),
		},
		position: position{index: index, count: len(p.Scenarios)}, fixtures: fx, topics: map[string]*topicState{},
		partial: partial, outcome: &evaluate.Outcome{Cores: measure.UsableCores()},
	}
	s.watched = newWatchedGroups(s.execution)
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
	s.addNotes()
	s.checkSchemas()
	s.checkFiles()
	s.outcome.VerifyErr = err
	if !s.plan.Searches() { // A search has kept the results of one trial.
		s.collectApplication(s.outcome)
	}
	evaluator := s.collect(ctx)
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
	s.opts.Progress(s.snapshot("preparing"))
	ctx, cancel := s.idleContext(parent, "preparing", s.opts.Prepare)
	defer cancel()
	err := s.open(ctx)
	if err != nil && ctx.TimedOut() {
		err = fmt.Errorf("%w; no progress for %s: if the cluster needs longer, raise --prepare-limit", err, s.opts.Prepare)
	}
	if err == nil && s.replies != nil { // limited by the reply timeout instead
		s.opts.Progress(s.snapshot("waiting for the application"))
		var notes []string
		notes, err = s.replies.awaitProbes(parent)
		s.outcome.Notes = append(s.outcome.Notes, notes...)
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
	for _, f := range s.plan.ShareConsumers() {
		if err := s.fixtures.Groups.CheckShare(ctx, f.Share); err != nil {
			return fmt.Errorf("%w: %w", setup.ErrMismatch, err)
		}
	}
	if err := s.openTopics(ctx); err != nil {
		return err
	}
	s.outcome.Notes = append(s.outcome.Notes, s.fixtures.Claim(ctx, s.plan)...)
	for _, w := range s.watched {
		w.warnIfAbsent(ctx)
	}
	notes, err := s.links.open()
	s.outcome.Notes = append(s.outcome.Notes, notes...)
	if err != nil {
		return err
	}
	s.checkRepeatedIDs()
	if err := s.openInputs(); err != nil {
		return err
	}
	if err := s.openProducers(); err != nil {
		return err
	}
	if err := s.openReplies(ctx); err != nil {
		return err
	}
	probes, err := newProber(s)
	if err != nil {
		return err
	}
	if err := s.openConsumers(ctx, probes.covered); err != nil {
		return err
	}
	if err := s.consumers.awaitAssignment(ctx); err != nil {
		return err
	}
	if err := s.openWatcher(ctx); err != nil {
		return err
	}
	probes.consumers = s.consumers
	return probes.run(ctx)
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
	s.noteIdleMembers()
	return nil
}

// noteIdleMembers warns about each consumer group that has more members than its topic has partitions.
func (s *scenario) noteIdleMembers() {
	for _, f := range s.plan.Consume {
		partitions := int(s.topics[f.Topic.Name].partitions)
		if f.Share == nil && f.Members > partitions {
			s.outcome.Notes = append(s.outcome.Notes, fmt.Sprintf(
				"topic %s has %s, which leaves %d of the %d members of group %s idle: give it more partitions, as in topic(%[1]q, partitions = %[4]d)",
				f.Topic.Name, text.Plural(partitions, "partition"), f.Members-partitions, f.Members, f.Group))
		}
	}
}

// stopClients closes the producers first, so that every outcome is final, and then the consumers.
func (s *scenario) stopClients(ctx context.Context) {
	for _, sh := range s.shards {
		sh.close()
	}
	s.consumers.stop()
	s.replies.close()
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
	s.opts.Progress(s.snapshot("verifying"))
	limit := max(phaseTimeout(ctx, s.opts, s.plan.Drain), s.opts.Grace)
	work, cancel := s.idleContext(context.WithoutCancel(ctx), "verifying", limit)
	defer cancel()
	err := newVerifier(s, work).run(work)
	if err != nil && work.TimedOut() {
		err = fmt.Errorf("%w; no progress for %s: if the cluster needs longer, raise the scenario's drain", err, plan.FormatDuration(limit))
	}
	return err
}

// shardCount returns how many goroutines pace the clients of produce flow f: enough for its load, but not one per client,
// because each wakes up a thousand times a second. Each has its own random streams, so the count must depend on the plan
// alone, and not on the machine.
func shardCount(sc *plan.Scenario, f, clients int) int {
	const (
		fewest, unknownLoad, most = 4, 16, 64
		// One shard generates this much per second with a small part of a core.
		records, bytes = 50_000, 100e6
	)
	flow := &sc.Produce[f]
	if sc.Executor != nil || flow.Encodes() {
		return min(clients, unknownLoad)
	}
	rate := cmp.Or(flow.Rate, sc.PeakRate()*sc.SharedFraction(f))
	return min(clients, int(min(max(rate/records, rate*flow.Value.MeanSize()/bytes, fewest), most)))
}

func roundTime(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }

// countError counts an error for the report.
func (x *execution) countError(err error) {
	text := err.Error()
	if errors.Is(err, kgo.ErrClientClosed) {
		text = "no response by the end of the run"
	}
	x.metrics.CountError(text)
}

// runLoad runs the scenario from the first record to the last response. It returns an error only if the load could not
// start.
func (s *scenario) runLoad(ctx context.Context, result *report.Scenario) error {
	work := context.WithoutCancel(ctx)
	s.watched.reset(ctx)
	s.clocks.Start(s.plan.Start)
	close(s.clocks.Started)
	for _, sh := range s.shards {
		for _, p := range sh.clients {
			if p.txn != nil {
				p.txn.start()
			}
		}
	}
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
