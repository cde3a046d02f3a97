package evaluate

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// One second of a minute falls short of a minimum rate. The measurement is invalid only if the generator caused that.
func TestRateMissedByTheGenerator(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sent, acked, backpressured int64
		lag                        time.Duration
		want                       plan.ExitCode
	}{
		"the generator stalled":            {700, 700, 0, 300 * time.Millisecond, plan.ExitInvalid},
		"the cluster stalled":              {1000, 700, 0, 300 * time.Millisecond, plan.ExitThreshold},
		"the cluster stalled for longer":   {700, 200, 0, 300 * time.Millisecond, plan.ExitThreshold},
		"the cluster applied backpressure": {700, 700, 300, 300 * time.Millisecond, plan.ExitThreshold},
		"few records arrived":              {700, 700, 0, 30 * time.Millisecond, plan.ExitThreshold},
	} {
		ev := minute(t, plan.Threshold{Expr: "min", Metric: "produce.rate", Stat: "min", Op: ">", Value: 900})
		ev.outcome.Counts.Backpressured, ev.outcome.Drain.Converged = c.backpressured, true
		ev.metrics.Counters(ev.metrics.Submetric("", ""), 1).Acked.Add(1)
		lag := ev.metrics.Lag.Recorder()
		lag.Record(1, c.lag)
		for range 1000 {
			lag.Record(1, time.Millisecond)
		}
		for second := range int64(60) {
			row := report.Second{TNs: (second + 1) * 1e9, WidthNs: 1e9, Offered: 1000, Handed: 1000, Acked: 1000}
			if second == 30 {
				row.Handed, row.Acked = c.sent, c.acked
			}
			ev.feed(row, time.Millisecond)
		}
		r := Describe(ev.schedule, nil)
		ev.Evaluate(&r)
		if r.ExitCode != int(c.want) {
			t.Errorf("%s: exit code %d, want %d: %q", name, r.ExitCode, c.want, r.Reasons)
		}
		if (r.Bottleneck.Cause == "generator") != (c.want == plan.ExitInvalid) {
			t.Errorf("%s: %s", name, r.Bottleneck.Text)
		}
	}
}

// One connection that compresses all the time is the generator's limit. Four that share the same work are not.
func TestCompressionIsAGeneratorLimit(t *testing.T) {
	t.Parallel()
	for producers, want := range map[int]string{1: compressionFinding + ": 95 %", 4: ""} {
		ev := evaluator(func(sc *plan.Scenario) { sc.Produce[0].Producers, sc.Produce[0].Compression = producers, "gzip" })
		ev.metrics.AddTopic("orders", 1)[0].Written(time.Second)
		ev.metrics.SamplePartitions(report.Second{TNs: 1e9, WidthNs: 1e9})
		ev.metrics.Wire.Add(report.Wire{CompressNs: 95e7})
		if got := ev.GeneratorLimit(&report.Scenario{}); got != want {
			t.Errorf("%d producers: limit %q, want %q", producers, got, want)
		}
	}
}
