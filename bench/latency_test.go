package bench

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/benchrun"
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
			frames := func(b testing.TB, addr string) benchrun.Load { return pacedFrames(b, addr, c.record, c.rate) }
			return besideBare(s, endToEnd(s, c.withTopic(s, partitions), c.record, c.rate), "sink", frames)
		})
	}
}

// endToEnd is a producer at a fixed rate with a consumer. In a suite, ack-… ends at the producer's acknowledgement, and
// late-… is the generator's own delay.
func endToEnd(b testing.TB, s *server, record, rate int) benchrun.Case {
	p, err := harness.NewPipeline(s.Addr, topic, 0)
	check(b, err)
	b.Cleanup(p.Close)
	var late, acks bare.Histogram
	values := harness.Values(record)
	offer := single(func(q *benchrun.Quota, t *bare.Tally) error {
		late, acks = bare.Histogram{}, bare.Histogram{}
		t.Ops = q.TakeAtRate(float64(rate), int64(record))
		t.Bytes = t.Ops * int64(record)
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(t.Ops/int64(rate))*time.Second+5*time.Minute)
		defer cancel()
		return p.Offer(ctx, harness.FixedRate{Rate: rate, Records: int(t.Ops), Values: values}, late.Add, acks.Add, t.Latency.Add)
	})
	c := s.measured(b, offer, func(out bare.Samples) {
		out.Quantiles("ack-", &acks)
		out.Quantiles("late-", &late)
	})
	if !benchrun.InSuite() { // a suite has all percentiles anyway
		c.Figures = func(out bare.Samples, r *bare.Run) { out.Quantiles("", &r.Latency) }
	}
	// The space holds 30 s of the largest records, so that no pause lets the broker catch up.
	c.Space = 3 << 30
	return c
}

// pacedFrames sends frames to the bare server on the schedule of endToEnd. Their latency ends at the acknowledgement.
func pacedFrames(b testing.TB, addr string, record, rate int) benchrun.Load {
	p := harness.Producer{Requests: harness.Prebuilt(topic, 0, harness.RandomBatch(1, record)), InFlight: 4096, AnyFrame: true}
	return connected(b, addr, 1, func(_ int, c *harness.Conn, q *benchrun.Quota, t *bare.Tally) error {
		clock, err := harness.NewSchedule(time.Second / time.Duration(rate))
		if err != nil {
			return err
		}
		defer clock.Close()
		failed := p.Run(c, func() (due time.Time, ok bool) {
			due, err = clock.Next()
			return due, err == nil && q.Take(1, 0)
		}, t.Latency.Add)
		t.Ops = int64(t.Latency.Count())
		t.Bytes = t.Ops * int64(record)
		return errors.Join(failed, err)
	})
}
