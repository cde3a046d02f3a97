package runner

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// meter connects a running scenario to measurement and evaluation. It gives the sampler the clients' state, and passes
// each sample to the partial results, the monitor, the checkpoints and the live display.
type meter struct {
	run        *flow.Env
	flows      *[]flow.Flow // grows while the scenario is prepared
	violations *violationWatcher
	sampler    *measure.Sampler
	monitor    *evaluate.Monitor
	complete   func(*measure.Sample) // adds what the sampler does not know
	write      func(measure.Sample)
	show       func(phase string)
	checkpoint func(final bool)

	phase  atomic.Value             // string
	steady *evaluate.SteadyDetector // set during a warm-up that ends when a metric is steady
}

func newMeter(s *scenario) *meter {
	limits := evaluate.Limits{LagFloor: s.opts.LagFloor, Cores: s.Outcome.Cores, CPUFraction: s.opts.CPUFraction}
	m := &meter{
		run: s.Env, flows: &s.flows, violations: newViolationWatcher(s),
		monitor:    evaluate.NewMonitor(s.Schedule, s.Timeline, limits),
		write:      func(sample measure.Sample) { s.partial.Sample(s.position.index, sample, s.Metrics) },
		show:       s.show,
		checkpoint: s.checkpoint,
	}
	m.sampler = measure.NewSampler(s.Metrics, s.Clocks, m, s.opts.BrokerPIDs, s.opts.BrokerHTTP)
	m.complete = func(sample *measure.Sample) {
		s.checkDisk(&sample.Second)
		s.updateLeaders()
		for _, o := range flow.InRole[flow.Observer](s.flows) {
			o.Sample(&sample.Second)
		}
		s.Metrics.SamplePartitions(sample.Second)
		m.monitor.CheckReplies(func(o *evaluate.Outcome) { collectRunning[flow.Observer](s.flows, o) })
	}
	m.phase.Store("running")
	return m
}

// updateLeaders copies the partitions' leaders from the latest metadata to their counters.
func (s *scenario) updateLeaders() {
	for p, replicas := range s.incidents.watcher.Partitions() {
		if t := s.Topics[p.Topic]; t != nil && p.Index >= 0 && p.Index < t.Partitions && replicas.Leader >= 0 {
			t.Counters[p.Index].Leader = replicas.Leader
		}
	}
}

// start begins sampling, and the polling that the samples depend on. stop takes a final sample.
func (m *meter) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, p := range flow.InRole[flow.Poller](*m.flows) {
		wg.Go(func() { p.Poll(ctx) })
	}
	// Only a record that is both written and read during the load can reveal a violation.
	if sc := m.run.Plan; len(sc.Consume) > 0 && len(sc.Verify) > 0 && !m.run.Schedule.ConsumeOnly() {
		wg.Go(func() { m.violations.watch(ctx) })
	}

	stopSampler := m.sampler.Start(ctx, m.emit)
	return func() {
		cancel()
		stopSampler()
		wg.Wait()
	}
}

func (m *meter) emit(sample measure.Sample, final bool) {
	m.complete(&sample)
	_, sample.Violations = m.violations.violations()
	m.write(sample)
	m.monitor.Observe(sample, m.phase.Load().(string))
	if m.steady != nil {
		m.steady.Observe(sample.Second)
	}
	m.checkpoint(final)
	if !final {
		m.show(m.phase.Load().(string))
	}
}

// Consumed implements measure.Clients.
func (m *meter) Consumed(include func(*plan.Consume) bool) (records, bytes, processed int64) {
	for _, c := range flow.InRole[flow.Consumer](*m.flows) {
		r, b, p := c.Consumed(include)
		records, bytes, processed = records+r, bytes+b, processed+p
	}
	return records, bytes, processed
}

// InFlight implements measure.Clients.
func (m *meter) InFlight() int64 { return m.run.InFlight.Records.Load() }

// Lags implements measure.Clients.
func (m *meter) Lags() (by map[string]int64, worst int64) {
	by = map[string]int64{}
	for _, c := range flow.InRole[flow.Consumer](*m.flows) {
		c.Lags(by)
	}
	if len(by) == 0 {
		return nil, 0
	}
	return by, max(slices.Max(slices.Collect(maps.Values(by))), 0)
}
