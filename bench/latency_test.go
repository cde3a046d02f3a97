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
	for _, c := range []struct {
		setup
		record, rate int
	}{
		{setup{}, 1 << 10, 1_000}, {setup{}, 100, 10_000}, {setup{}, 1 << 10, 10_000}, {setup{}, 10 << 10, 10_000},
		{setup{durability: "page-cache"}, 1 << 10, 10_000}, {setup{io: "sync"}, 1 << 10, 10_000},
	} {
		benchrun.Run(b, c.name("record=%s/rate=%d/partitions=4", size(c.record), c.rate), func(s *benchrun.Scope) benchrun.Case {
			return besideBare(s, endToEnd(s, c.withTopic(s, 4), c.record, c.rate), func(addr string) benchrun.Baseline {
				return benchrun.Latency("sink", pacedFrames(s, addr, c.record, c.rate))
			})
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
	// The space holds 30 s of the largest records, so that no pause lets the broker catch up.
	return benchrun.Case{Load: s.timed(offer), Space: 3 << 30, Figures: func(out bare.Samples, r *bare.Run) {
		out.Quantiles("", &r.Latency)
		if benchrun.InSuite() {
			out.Quantiles("ack-", &acks)
			out.Quantiles("late-", &late)
			out.Add("peak-RSS-MB", s.peakMiB(b)*(1<<20)/1e6)
		}
	}}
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
		return errors.Join(failed, err)
	})
}
