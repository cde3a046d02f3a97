//go:build linux

package bench

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
)

// BenchmarkTargets runs the loads of the performance targets, whose limits are in tools/benchreport. A load at a fixed rate
// lasts for -round, which should cover several checkpoints. A producer at full speed gets a third of that, and a consumer
// or the bare server a sixth.
func BenchmarkTargets(b *testing.B) {
	if !benchrun.InSuite() {
		b.Skip("needs -round: run make benchmark-targets")
	}
	round, sizes := benchrun.Round, []int{100, 1 << 10, 10 << 10}
	defer func() { benchrun.Round = round }()
	for _, d := range []struct {
		setup
		name      string
		rate, all []int // record sizes at the fixed rate and at full speed
	}{
		{setup{}, "", sizes, sizes},
		{setup{tls: true}, "/security=tls", sizes, sizes[1:2]},
		{setup{replicas: 3}, "", nil, sizes[:1]},
		{setup{replicas: 3, tls: true}, "/security=tls", sizes, sizes[:1]},
	} {
		run := func(format string, records []int, duration time.Duration, setUp func(*benchrun.Scope, int) benchrun.Case) {
			benchrun.Round = duration
			for _, record := range records {
				benchrun.Run(b, fmt.Sprintf(format, size(record), d.name), func(s *benchrun.Scope) benchrun.Case { return setUp(s, record) })
			}
		}
		rate, produce, partitions, consumed := fmt.Sprint("rate=", harness.TargetRate)+"/record=%s%s", "produce", 10, d.all
		if d.replicas > 0 {
			rate, produce, partitions, consumed = rate+"/replicas=3", "replicas=3", 12, nil
		}

		run(rate, d.rate, round, func(s *benchrun.Scope, record int) benchrun.Case {
			c := d.endToEnd(s, record, harness.TargetRate)
			for i := range c.Baselines {
				c.Baselines[i].Round = round / 6
			}
			return c
		})
		run(produce+"/record=%s%s", d.all, round/3, func(s *benchrun.Scope, record int) benchrun.Case {
			server := d.withTopic(s, partitions)
			return server.writtenBack(s, produceAll(s, server, record, "none"))
		})
		run("consume/record=%s%s", consumed, round/6, func(s *benchrun.Scope, record int) benchrun.Case {
			return consumeAll(s, d.withTopic(s, partitions), record, "none")
		})
		check(b, stopShared())
	}
}

// writtenBack makes a producer's throughput a sustained one. A broker absorbs a burst in its commit log, and would never
// write the segments of a topic that is then deleted. So the time includes a clean shutdown, which writes everything back.
func (s *server) writtenBack(b testing.TB, c benchrun.Case) benchrun.Case {
	produce, figures, warm := c.Load, c.Figures, false
	c.Load = func(q *benchrun.Quota) (bare.Run, error) {
		r, err := produce(q)
		if err != nil || !warm { // the first call is the warm-up
			warm = true
			return r, err
		}
		running, err := s.CPU()
		begin := time.Now()
		check(b, errors.Join(err, harness.Each(s.nodes, (*harness.Process).Shutdown), bare.Flush(scratch)))
		r.Elapsed += time.Since(begin)
		r.CPU += s.State().UserTime() + s.State().SystemTime() - running

		q.Exhaust() // a new client and a new topic need not recover from the restart
		return r, harness.Each(s.nodes, func(p *harness.Process) error { return errors.Join(p.Restart(), p.AwaitReady(b.Context())) })
	}
	c.Figures = func(out bare.Samples, r *bare.Run) {
		figures(out, r)
		delete(out, "peak-RSS-MB") // the process is a new one
		delete(out, "peak-RSS-MiB")
	}
	return c
}
