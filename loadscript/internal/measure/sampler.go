package measure

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Clients is the state of a scenario's Kafka clients that Metrics does not hold. The sampler calls Consumed from
// any goroutine, and the other methods from one at a time.
type Clients interface {
	// Consumed sums the records and value bytes delivered to the flows that include selects, and the records that they
	// processed.
	Consumed(include func(*plan.Consume) bool) (records, bytes, processed int64)
	// InFlight returns the number of records that were sent and have no outcome yet.
	InFlight() int64
	// Lags returns the lag of each group or direct reader, and the maximum.
	Lags() (byName map[string]int64, worst int64)
}

// Sampler turns running totals into one Sample per second.
type Sampler struct {
	metrics  *Metrics
	clocks   *Clocks
	clients  Clients
	brokers  *brokerSampler
	self     process
	gcPauses time.Duration // total at the last sample

	// nextBoundary is the time of the next Boundary, or workload.Never while the sampler is stopped.
	nextBoundary atomic.Int64

	mu         sync.Mutex // Guards the fields below while the sampler runs.
	last       totals
	boundaries []Boundary
}

// totals holds the running totals at the end of a second.
type totals struct {
	Traffic
	at         time.Duration
	late       int64
	submetrics []Traffic
}

// since returns the counts since earlier totals, in the order of Boundary.Traffic.
func (t totals) since(before totals) []Traffic {
	list := []Traffic{t.Since(before.Traffic)}
	for i, now := range t.submetrics {
		list = append(list, now.Since(before.submetrics[i]))
	}
	return list
}

// NewSampler returns a sampler. pids lists the local broker processes and may be nil; addrs holds the host:port of each
// broker's /metrics.
func NewSampler(m *Metrics, clocks *Clocks, clients Clients, pids func() map[int32]int, addrs map[int32]string) *Sampler {
	s := &Sampler{
		metrics: m, clocks: clocks, clients: clients, brokers: newBrokerSampler(pids, addrs),
		last: totals{submetrics: make([]Traffic, len(m.Submetrics))},
	}
	s.nextBoundary.Store(int64(workload.Never))
	return s
}

// Rebase makes the next sample start at time zero, excluding what consumers have read so far and throttles that have
// ended.
func (s *Sampler) Rebase() {
	s.last = s.consumed()
	// The traffic so far is that of the probes. Without producers, it is the backlog that the consumers have prefetched.
	if !s.metrics.schedule.ConsumeOnly() {
		s.metrics.Wire.set(report.Wire{})
	}
	s.metrics.ProduceThrottle.take(time.Now())
	s.metrics.ConsumeThrottle.take(time.Now())
}

// consumed returns the totals with only the consumers' side filled in.
func (s *Sampler) consumed() totals {
	t := totals{submetrics: make([]Traffic, len(s.metrics.Submetrics))}
	t.Delivered, t.ReadBytes, t.Processed = s.clients.Consumed(func(*plan.Consume) bool { return true })
	for i, p := range s.metrics.Submetrics {
		t.submetrics[i].Delivered, t.submetrics[i].ReadBytes, _ = s.clients.Consumed(p.Includes)
	}
	return t
}

// totals reads all running totals.
func (s *Sampler) totals() totals {
	m := s.metrics
	counts := m.Sum(0, m.SlotCount(), "")
	t := s.consumed()
	t.late, t.Traffic = counts.Late, t.withProduced(counts)
	for i, p := range m.Submetrics {
		if p.Produced() {
			t.submetrics[i] = t.submetrics[i].withProduced(m.counters[p.counterSet].sum(0, m.SlotCount()))
		}
	}
	return t
}

// Start calls emit with a sample at the end of every second, from one goroutine. stop takes a final sample and waits
// for emit to return.
func (s *Sampler) Start(ctx context.Context, emit func(sample Sample, final bool)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	s.self.sample(os.Getpid())
	s.brokers.sample()
	s.gcPauses = gcPauses()
	s.nextBoundary.Store(int64(s.metrics.schedule.NextBoundary(s.last.at)))
	var wg sync.WaitGroup
	if len(s.brokers.addrs) > 0 {
		wg.Go(func() {
			defer s.brokers.close()
			for ctx.Err() == nil {
				s.brokers.scrape(ctx)
				_ = pace.Sleep(ctx, time.Second)
			}
		})
	}
	wg.Go(func() {
		for final := false; !final; {
			clock := s.clocks.Load
			next := (clock.Now()/time.Second + 1) * time.Second
			final = clock.Sleep(ctx, next-clock.Now()) != nil
			emit(s.take(final), final)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// take ends the current second.
func (s *Sampler) take(final bool) Sample {
	s.mu.Lock()
	at := s.clocks.Load.Now()
	s.recordBoundaries(at)
	m, before, now, boundaries := s.metrics, s.last, s.totals(), s.boundaries
	now.at = at
	s.last, s.boundaries = now, nil
	if final {
		s.nextBoundary.Store(int64(workload.Never))
	}
	s.mu.Unlock()
	traffic := now.since(before)
	delta := traffic[0]
	scheduled := m.schedule.Plan.Due(now.at) - m.schedule.Plan.Due(before.at)
	self, brokers := s.self.sample(os.Getpid()), s.brokers.sample()
	row := report.Second{
		TNs: int64(now.at), WidthNs: int64(now.at - before.at), Offered: scheduled * m.schedule.Segment.Fraction(),
		Handed: delta.Sent, Acked: delta.Acked, Errors: delta.Errors, Dropped: delta.Dropped,
		Delivered: delta.Delivered, Bytes: delta.Bytes, ReadBytes: delta.ReadBytes, InFlight: s.clients.InFlight(),
		Produce: report.NewQuantiles(m.Latency.Fold()), Service: report.NewQuantiles(m.Service.Fold()),
		Delay: report.NewQuantiles(m.Delay.Fold()), E2E: report.NewQuantiles(m.E2E.Fold()),
		GenCPU: self.cpu, GenRSS: max(self.rss, 0), BrokerCPU: totalCPU(brokers), Brokers: brokers,
	}
	if m.schedule.Closed() {
		row.Offered = float64(delta.Sent)
	}
	if m.Process != nil {
		row.Processed, row.Process = delta.Processed, report.NewQuantiles(m.Process.Fold())
	}
	if m.Reply != nil {
		row.Reply = report.NewQuantiles(m.Reply.Fold())
	}
	m.Lag.Fold()
	row.ProduceThrottleNs, row.ConsumeThrottleNs = int64(m.ProduceThrottle.take(time.Now())), int64(m.ConsumeThrottle.take(time.Now()))
	row.Lags, row.Lag = s.clients.Lags()
	pauses := gcPauses()
	row.GCPauseNs, s.gcPauses = int64(pauses-s.gcPauses), pauses
	sample := m.NewSample(row, now.late-before.late, traffic[1:])
	sample.Boundaries = boundaries
	return sample
}
