//go:build linux

package main

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/sleep"
)

// short runs the short loads on every side but the baseline.
func (s *suite) short(ctx context.Context) error {
	brokers := slices.DeleteFunc(slices.Clone(s.brokers), func(b *broker) bool { return b.name == baseline })
	for _, b := range brokers {
		if err := s.warmUp(ctx, b); err != nil {
			return err
		}
	}
	for round := range s.count {
		s.announce(round, 0, 1, "short loads")
		for _, b := range interleaved(brokers, round) {
			m := meter{s.plan, b, figures{}}
			if err := s.isolated(ctx, b, m.all); err != nil {
				return err
			}
			s.note(round, b.name, m.got)
		}
		if err := s.idle(ctx, round, brokers); err != nil {
			return err
		}
	}
	return nil
}

// warmUp warms a broker up, once.
func (s *suite) warmUp(ctx context.Context, b *broker) error {
	if b.warm {
		return nil
	}
	b.warm = true
	s.progress("warm-up of %s", b.name)
	return s.isolated(ctx, b, (&meter{s.plan, b, figures{}}).warm)
}

// idle measures the CPU use of all brokers at once, without clients. The measurements nest around one pause.
func (s *suite) idle(ctx context.Context, round int, brokers []*broker) error {
	if len(brokers) == 0 {
		return sleep.For(ctx, s.round)
	}
	elapsed, cpu, err := harness.Timed(brokers[0].nodes, func() error { return s.idle(ctx, round, brokers[1:]) })
	s.got.add(round, brokers[0].name, figures{"idle-CPU/all": 100 * cpu.Seconds() / elapsed.Seconds()})
	return err
}

// meter measures one side in one round.
type meter struct {
	*plan
	b   *broker
	got figures
}

func (m *meter) all(ctx context.Context) (err error) {
	if _, err := m.throughput(ctx, m.round); err != nil {
		return err
	}
	if err := m.latency(ctx); err != nil {
		return err
	}
	m.got["RSS/all"], err = m.b.MemoryMiB()
	return err
}

// warmBytes returns the warm-up volume. By default it exceeds the 1 GiB that StreamBus's commit log has before a burst
// adds to it. Its files are new until it wraps.
func (p *plan) warmBytes() int64 { return p.bytes * 2 / 5 }

// warm pays the one-time costs: JIT compilation, StreamBus's commit log files, pools. It produces and consumes the
// measured kind of record, at full speed and at a fixed rate. It uses larger records to reach warmBytes, which is
// feasible even for a side that flushes each record.
func (m *meter) warm(ctx context.Context) error {
	n, err := m.throughput(ctx, 2*m.round)
	if err != nil {
		return err
	}
	const large = 16 << 10 // JetStream rejects more than 128 MB of unacknowledged records
	for written := int64(n) * recordBytes; written < m.warmBytes(); written += int64(n) * large {
		if _, n, err = m.produceFor(ctx, m.round, large); err != nil {
			return err
		}
	}
	_, _, _, err = m.b.atRate(ctx, 1, offeredFor(m.round, rate, recordBytes))
	return err
}

// produceFor measures production to a new topic at full speed for d.
func (m *meter) produceFor(ctx context.Context, d time.Duration, bytes int) (topic string, n int, err error) {
	if topic, err = m.b.topic(ctx, 1); err != nil {
		return "", 0, err
	}
	values := harness.Values(bytes)
	until, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	elapsed, cpu, err := harness.Timed(m.b.nodes, func() (err error) {
		n, err = m.b.d.produce(until, topic, values)
		return err
	})
	m.note("produce", n, elapsed, cpu)
	return topic, n, err
}

// throughput measures produce for d and then consume, both at full speed. It returns the number of records.
func (m *meter) throughput(ctx context.Context, d time.Duration) (int, error) {
	topic, n, err := m.produceFor(ctx, d, recordBytes)
	if err != nil {
		return 0, err
	}
	elapsed, cpu, err := harness.Timed(m.b.nodes, func() error { return m.b.d.consume(ctx, topic, n) })
	m.note("consume", n, elapsed, cpu)
	return n, err
}

func (m *meter) note(what string, n int, elapsed, cpu time.Duration) {
	m.got[what+"/client"] = float64(n) * recordBytes / 1e6 / elapsed.Seconds()
	m.got[what+"-CPU/client"] = cpu.Seconds() / (float64(n) / 1e6)
}

// latency measures latencies at the same offered rate for all sides.
func (m *meter) latency(ctx context.Context) error {
	acks, received, cores, err := m.b.atRate(ctx, 1, offeredFor(m.round, rate, recordBytes))
	if err != nil {
		return err
	}
	m.got["rate-CPU/client"] = cores / rate * 1e6
	for name, all := range map[string][]time.Duration{"ack": acks, "e2e": received} {
		m.got[name+"-p50/client"], m.got[name+"-p99/client"] = percentile(all, 50), percentile(all, 99)
	}
	return nil
}
