//go:build linux

package bench

import (
	"context"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
)

// BenchmarkE2E_Latency produces records at a fixed rate (open loop) and measures from each record's scheduled time
// until a consumer receives it. The percentiles are the result: ns/op is only the interval between records.
func BenchmarkE2E_Latency(b *testing.B) {
	const rate, partitions = harness.TargetRate, harness.TargetPartitions
	for _, c := range []struct {
		setup
		record, rate int
	}{
		{setup{}, 1 << 10, 1_000}, {setup{}, 100, rate}, {setup{}, 1 << 10, rate}, {setup{}, 10 << 10, rate},
		{setup{durability: "page-cache"}, 1 << 10, rate}, {setup{io: "sync"}, 1 << 10, rate},
	} {
		benchrun.Run(b, c.name("record=%s/rate=%d/partitions=%d", size(c.record), c.rate, partitions), func(s *benchrun.Scope) benchrun.Case {
			return c.endToEnd(s, c.record, c.rate)
		})
	}
}

// endToEnd is a producer at a fixed rate with a consumer, beside the bare server. In a suite, ack-… ends at the producer's
// acknowledgement, and late-… is the generator's own delay.
func (with setup) endToEnd(b *benchrun.Scope, record, rate int) benchrun.Case {
	s := with.withTopic(b, harness.TargetPartitions)
	p, err := harness.NewPipeline(s.Addr, topic, 0)
	check(b, err)
	b.Cleanup(p.Close)
	var late, acks bare.Histogram
	paced := harness.FixedRate{Rate: rate, Values: harness.Values(record)}
	offer := single(func(q *benchrun.Quota, t *bare.Tally) error {
		late, acks = bare.Histogram{}, bare.Histogram{}
		t.Ops = q.TakeAtRate(float64(rate), int64(record))
		t.Bytes, paced.Records = t.Ops*int64(record), int(t.Ops)
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(t.Ops/int64(rate))*time.Second+5*time.Minute)
		defer cancel()
		return p.Offer(ctx, paced, late.Add, acks.Add, t.Latency.Add)
	})
	if !benchrun.InSuite() { // a suite has all percentiles anyway
		return benchrun.Case{Load: s.timed(offer), Figures: func(out bare.Samples, r *bare.Run) { out.Quantiles("", &r.Latency) }}
	}

	var stalls map[string]float64
	watched := func(q *benchrun.Quota) (r bare.Run, err error) {
		stalls, err = harness.WatchStalls(scratch, 0, func(received func(time.Duration)) error {
			paced.Watch = received
			r, err = offer(q)
			return err
		})
		return r, err
	}
	c := s.measured(b, watched, func(out bare.Samples) {
		out.Quantiles("ack-", &acks)
		out.Quantiles("late-", &late)
		// A line of several rounds describes the one with the worst request.
		if earlier := out["worst-us"]; earlier == nil || stalls["worst-us"] > earlier[0] {
			for unit, v := range stalls {
				out[unit] = []float64{v}
			}
		}
	})
	// The rate bounds the disk use, and a new topic within a round would let the broker catch up.
	c.Space = 1 << 50

	return with.besideBare(b, c, "sink", func(b testing.TB, addr string) benchrun.Load {
		return connected(b, addr, 1, func(_ int, c *harness.Conn, q *benchrun.Quota, t *bare.Tally) error {
			err := harness.PaceBare(c, rate, record, func() bool { return q.Take(1, 0) }, t.Latency.Add)
			t.Ops = int64(t.Latency.Count())
			t.Bytes = t.Ops * int64(record)
			return err
		})
	})
}
