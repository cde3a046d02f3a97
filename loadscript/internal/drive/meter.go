package drive

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// meter gathers what a scenario measures: what its workers count, and one row of the series a second. What a second says is used up when it ends
// (the sink, thresholds on windows, trends, recoveries), so that memory does not grow with the length of the run.
type meter struct {
	*Metrics
	monitor    *Monitor
	run        *execution
	readers    *consumers // of the scenario, as they are opened
	lagWatcher *lagWatcher
	packet     *packet
	show       func(phase string) // tells the user how it goes

	self    process
	gc      time.Duration // pauses until the last row
	brokers *brokerSampler
	phase   atomic.Value    // string
	before  row             // where the next second begins
	steady  *SteadyDetector // of a warm-up that ends when a metric is steady; nil otherwise

	mu   sync.Mutex
	rows TimeSeries    // guarded by mu, as below
	last report.Second // the newest, not merged with others
}

func newMeter(s *scenario) *meter {
	m := &meter{
		Metrics: s.execution.metrics, monitor: newMonitor(s), run: s.execution, readers: &s.consumers, lagWatcher: s.lagWatcher, packet: s.packet,
		show: func(phase string) { s.opts.Progress(s.snapshot(phase)) }, brokers: newBrokerSampler(s.opts),
	}
	m.phase.Store("running")
	return m
}

// rebase lets the next row begin at zero; what consumers read before is not in it.
func (m *meter) rebase() {
	m.before = row{}
	m.before.delivered, m.before.readBytes, m.before.processed = m.readers.taken()
	for _, p := range m.Submetrics {
		p.before = m.amounts(p)
		p.before.Sent, p.before.Acked, p.before.Errors, p.before.Dropped, p.before.Bytes = 0, 0, 0, 0, 0
	}
}

// start takes a row at the end of every second until stop is called, and a last one then.
func (m *meter) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	run := m.run
	m.self.sample(os.Getpid())
	m.brokers.sample()
	m.gc = gcPauses()
	var wg sync.WaitGroup
	if len(m.brokers.addrs) > 0 {
		wg.Go(func() {
			defer m.brokers.close()
			for ctx.Err() == nil {
				m.brokers.scrape(ctx)
				_ = pace.Sleep(ctx, time.Second)
			}
		})
	}
	if len(*m.readers) > 0 {
		wg.Go(func() { m.readers.pollEndOffsets(ctx, run.admin) })
	}
	if m.Process != nil {
		wg.Go(func() { m.readers.resolveInDoubt(ctx) })
	}
	if len(m.lagWatcher.plan) > 0 {
		wg.Go(func() { m.lagWatcher.run(ctx, run.admin) })
	}
	wg.Go(func() {
		for {
			next := (run.clocks.Load.Now()/time.Second + 1) * time.Second
			ended := run.clocks.Load.Sleep(ctx, next-run.clocks.Load.Now()) != nil
			m.before = m.take(m.before)
			if ended {
				return
			}
			m.show(m.phase.Load().(string))
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// row is the state of the counters at the end of a second.
type row struct {
	at                                              time.Duration
	handed, acked, errors, dropped, delivered, late int64
	bytes, readBytes, processed                     int64
}

// Sample is a closed second with what is valid while it is looked at only.
type Sample struct {
	report.Second
	Late       int64
	Latencies  map[string]*hist.Histogram
	Submetrics []SubmetricSample
	Disturbed  bool // by a fault, or by what is left of it
}

// take closes the second.
func (m *meter) take(before row) row {
	run := m.run
	now := row{at: run.clocks.Load.Now()}
	c := m.Sum(0, m.SlotCount(), "")
	now.handed, now.acked, now.errors, now.dropped, now.late, now.bytes = c.Sent, c.Acked, c.Failed+c.Unknown, c.Dropped, c.Late, c.Bytes
	now.delivered, now.readBytes, now.processed = m.readers.taken()
	self, brokers := m.self.sample(os.Getpid()), m.brokers.sample()
	second := report.Second{
		TNs: int64(now.at), WidthNs: int64(now.at - before.at),
		Offered: (plan.CumulativeRecords(run.plan.Stages, now.at) - plan.CumulativeRecords(run.plan.Stages, before.at)) * run.opts.Segment.Fraction(),
		Handed:  now.handed - before.handed, Acked: now.acked - before.acked, Errors: now.errors - before.errors,
		Dropped: now.dropped - before.dropped, Delivered: now.delivered - before.delivered,
		Bytes: now.bytes - before.bytes, ReadBytes: now.readBytes - before.readBytes, InFlight: run.inFlight.records.Load(),
		Produce: report.NewQuantiles(m.Latency.Fold()), Service: report.NewQuantiles(m.Service.Fold()),
		Delay: report.NewQuantiles(m.Delay.Fold()), E2E: report.NewQuantiles(m.E2E.Fold()),
		GenCPU: self.cpu, GenRSS: max(self.rss, 0), BrokerCPU: totalCPU(brokers), Brokers: brokers,
	}
	if run.schedule.Closed() {
		second.Offered = float64(second.Handed)
	}
	if m.Process != nil {
		second.Processed, second.Process = now.processed-before.processed, report.NewQuantiles(m.Process.Fold())
	}
	m.Lag.Fold()
	second.Lags, second.Lag = m.readers.lags(m.lagWatcher.lags())
	pauses := gcPauses()
	second.GCPauseNs, m.gc = int64(pauses-m.gc), pauses
	parts := m.takeParts(&second)
	t := Sample{Second: second, Late: now.late - before.late, Submetrics: parts}
	m.packet.second(t, m.Latencies())
	m.close(t)
	if m.steady != nil {
		m.steady.Observe(second)
	}
	return now
}

// close hands a second to everybody who wants to see it, and keeps its row. The series hold its latencies.
func (m *meter) close(t Sample) {
	t.Latencies = map[string]*hist.Histogram{}
	for name, series := range m.Latencies() {
		t.Latencies[name] = series.Second()
	}
	m.monitor.see(t, m.phase.Load().(string))
	m.mu.Lock()
	m.rows.Add(t.Second)
	m.last = t.Second
	m.mu.Unlock()
}

// series is what was taken so far.
func (m *meter) series() []report.Second {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.rows.Rows)
}
