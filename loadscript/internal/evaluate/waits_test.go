package evaluate

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// These runs sustain their rate, and have no broker or partition that could stand out.
func TestSlowRunSaysWhereTheTimeWent(t *testing.T) {
	t.Parallel()
	const fast, slow = time.Millisecond, time.Second
	for _, c := range []struct {
		metric                      string
		generator, broker, consumer time.Duration
		want                        report.Place
		says                        string
	}{
		{"produce.latency", fast, slow, 9 * slow, report.InBroker, "broker and network 1.00 s."},
		{"produce.latency", slow, fast, fast, report.InGenerator, "generator 1.00 s"},
		{"produce.latency", slow / 5, slow, fast, report.InBroker, "own speed (generator lag p99: 200 ms)"},
		{"e2e.latency", fast, slow, fast, report.InBroker, "broker and network 1.00 s"},
		{"e2e.latency", fast, fast, slow, report.InConsumer, "consumer 1.00 s"},
	} {
		ev := minute(t, plan.Threshold{Metric: c.metric, Stat: "p99", Op: "<", Value: 5e8})
		ev.outcome.Drain.Converged = true
		ev.monitor.timeline.Add(report.Event{Kind: "fault", Name: "slow_disk", TNs: 20e9, EndNs: 30e9})
		m := ev.metrics
		for series, d := range map[*hist.Series]time.Duration{
			m.Lag: c.generator, m.Service: c.broker, m.Latency: c.generator + c.broker, m.E2E: c.generator + c.broker + c.consumer,
		} {
			series.Recorder().Record(1, d)
		}
		for second := range int64(60) {
			row := report.Second{TNs: (second + 1) * 1e9, WidthNs: 1e9, Offered: 1000, Handed: 1000, Acked: 1000}
			ev.monitor.Observe(measure.Sample{Second: row}, "running")
		}
		r := Describe(ev.schedule, nil)
		ev.Evaluate(&r)
		if b := r.Bottleneck; b == nil || b.Where != c.want || !strings.Contains(b.Text, c.says) || !strings.Contains(b.Text, "fault slow_disk") {
			t.Errorf("%+v: %+v", c, b)
		}
	}
}
