package drive

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// scenario drives one scenario of a plan.
type scenario struct {
	*execution
	position position
	fixtures *Fixtures

	topics     map[string]*topicState
	shards     []*shard
	consumers  consumers
	lagWatcher *lagWatcher

	meter   *meter
	packet  *packet
	brake   *brake
	outcome *logbook
}

// execution is what a scenario's producers and consumers share: the identity of their records, the clock, and the
// metrics.
type execution struct {
	plan     *plan.Scenario // the same as schedule.Plan
	schedule *Schedule
	opts     Options
	admin    *kadm.Client
	runID    uint64 // identifies this scenario's records, because scenarios may share topics
	probeID  uint64

	clocks   *Clocks
	links    *links
	inFlight *inFlight
	metrics  *Metrics
	timeline *Timeline
}

// position locates a scenario in the plan, for the live display.
type position struct{ index, count, round int }

// logbook is what the phases write down for the report, beside what the meter measures.
type logbook struct {
	counts   pace.Counts
	drain    report.Drain
	findings []report.Finding // about validity, by whoever found out
	notes    []string
	verdict  []ledger.Verdict
	cores    int            // of a generator
	probes   []report.Probe // of a search
	maxRate  float64
}

// topicState is one topic of a running scenario.
type topicState struct {
	plan        plan.Topic
	partitions  int32
	created     bool // created by this run
	begin       []int64
	ledger      *ledger.Topic
	stalls      []StallTracker // by partition
	ends        logEnds
	settings    Settings // nil if the cluster does not report them
	replication int
	logStart    []int64      // log start offsets at verification; nil if retention cannot have applied
	base        atomic.Int64 // offset base in the ledger; above 0 once the topic was re-created
	deleted     bool         // the topic no longer existed at verification
	grown       atomic.Bool  // partitions were added during the run
}

func newScenario(p *plan.Plan, index int, admin *kadm.Client, fx *Fixtures, opts Options) *scenario {
	c := NewSchedule(&p.Scenarios[index], opts.Segment)
	clocks, packet := NewClocks(), &packet{scenario: index}
	s := &scenario{
		execution: &execution{
			plan: c.Plan, schedule: c, opts: opts, admin: admin,
			runID:   opts.RunID + uint64(index)*2,
			probeID: opts.RunID + uint64(index)*2 + 1,
			clocks:  clocks, links: &links{plan: c.Plan, opts: opts}, inFlight: newInFlight(c), metrics: NewMetrics(c),
			timeline: &Timeline{sink: opts.Sink, clocks: clocks, packet: packet},
		},
		position: position{index: index, count: len(p.Scenarios)}, fixtures: fx, topics: map[string]*topicState{},
		lagWatcher: &lagWatcher{plan: c.Plan.Watch, seen: map[string]*GroupLag{}},
		packet:     packet, outcome: &logbook{cores: runtime.NumCPU()},
	}
	s.brake = &brake{timeline: s.timeline, pulled: make(chan struct{})}
	s.meter = newMeter(s)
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
	result.ExitCode = int(plan.ExitUnreachable)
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
	if err := s.runLoad(ctx); err != nil {
		return err
	}
	s.stopClients(context.WithoutCancel(ctx))
	err := s.verify(ctx)
	s.modelNotes()
	final := Describe(s.schedule, s.topics) // the stages may have changed
	result.Config, result.Stages, result.WarmupNs = final.Config, final.Stages, final.WarmupNs
	result.Probes, result.MaxRate = s.outcome.probes, s.outcome.maxRate
	if s.opts.Segment.Distributed() {
		if err != nil {
			s.outcome.findings = append(s.outcome.findings, report.Finding{Name: "records read back", Required: "all of this segment's partitions", Measured: err.Error()})
		}
		if s.packet.wanted() {
			s.packet.parcel.put(line{End: s.parcelEnd(result.Started)})
		}
	}
	newJudge(s).decide(ctx, result, err)
	if died(s.opts.Dead) {
		return nil // runAll reports it
	}
	return err
}

// prepare creates topics and clients and waits until records flow, so that the clock does not start on a cold cluster.
func (s *scenario) prepare(parent context.Context) error {
	s.opts.Progress(s.snapshot("preparing"))
	ctx, cancel := NewIdleContext(parent, s.opts.Prepare, func(detail string, since time.Duration) {
		snap := s.snapshot("preparing")
		snap.Detail, snap.Since = detail, since
		s.opts.Progress(snap)
	})
	defer cancel()
	err := s.open(ctx)
	if err != nil && ctx.timedOut.Load() {
		err = fmt.Errorf("%w; no progress for %s: if the cluster needs longer, raise --prepare-limit", err, s.opts.Prepare)
	}
	return err
}

func (s *scenario) open(ctx *IdleContext) error {
	if err := s.openTopics(ctx); err != nil {
		return err
	}
	s.fixtures.registerTopics(ctx, s.plan)
	s.outcome.notes = append(s.outcome.notes, s.fixtures.Groups.resolve(ctx, s.plan)...)
	notes, err := s.links.open()
	if s.outcome.notes = append(s.outcome.notes, notes...); err != nil {
		return err
	}
	if err := s.openProducers(); err != nil {
		return err
	}
	if err := s.openConsumers(ctx); err != nil {
		return err
	}
	if err := s.consumers.awaitAssignment(ctx); err != nil {
		return err
	}
	return (&prober{s.plan, s.shards, s.consumers, s.outcome}).run(ctx)
}

// openTopics makes sure that the topics are there, and opens their accounts.
func (s *scenario) openTopics(ctx *IdleContext) error {
	list, err := s.fixtures.topics.provision(ctx, s.plan)
	if err != nil {
		return err
	}
	begins, err := s.fixtures.topics.endOffsets(ctx, list)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(begins))
	if len(s.plan.Verify) > 0 && !s.opts.Dedicated {
		if err := checkReadable(ctx, s.admin, names); err != nil {
			return err
		}
	}
	settings := TopicSettings(ctx, s.admin, names...)
	for _, t := range list {
		partitions, ours, actual := int32(s.fixtures.topics.partitions[t.Name]), s.fixtures.topics.created[t.Name], settings[t.Name]
		if actual == nil {
			actual = scriptSettings(t)
		}
		s.topics[t.Name] = &topicState{
			plan: t, partitions: partitions, created: ours, begin: begins[t.Name], stalls: make([]StallTracker, partitions), settings: actual,
			ends: newLogEnds(partitions), replication: s.fixtures.topics.replication[t.Name],
			ledger: ledger.NewTopic(t.Name, partitions, s.runID, ledger.Options{Exclusive: ours, ProbeID: s.probeID, Compacted: actual.Compacts(), Shared: s.opts.Segment.Distributed(), Processed: s.plan.Processed(t.Name)}),
		}
		if strange := s.fixtures.warnings[t.Name]; strange != "" {
			s.outcome.notes = append(s.outcome.notes, strange)
		}
		if list := differences(t, partitions, actual); !ours && len(list) > 0 {
			s.outcome.notes = append(s.outcome.notes, fmt.Sprintf("topic %s already existed and differs from the script: %s", t.Name, strings.Join(list, "; ")))
		}
	}
	return nil
}

// stopClients closes the producers first, so that every outcome is final, and then the consumers.
func (s *scenario) stopClients(ctx context.Context) {
	for _, sh := range s.shards {
		sh.close()
	}
	s.consumers.stop()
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
}

// verify ensures that each topic was read to its end, and computes the ledger's verdicts.
func (s *scenario) verify(ctx context.Context) error {
	s.meter.phase.Store("verifying")
	s.opts.Progress(s.snapshot("verifying"))
	limit := max(phaseTimeout(ctx, s.opts, s.plan.Drain), s.opts.Grace)
	if ctx.Err() == nil && !died(s.opts.Dead) { // a script may have thousands of topics
		limit += time.Duration(len(s.topics)) * verifyTimePerTopic
	}
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	return newVerifier(s).run(work)
}

// shardCount returns how many goroutines pace a flow: enough to use all cores, but not one per client, because each
// wakes up a thousand times a second.
func shardCount(clients int) int { return min(clients, 2*runtime.GOMAXPROCS(0)) }

func roundTime(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }
