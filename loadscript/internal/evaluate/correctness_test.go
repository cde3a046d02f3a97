package evaluate

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestCorrectnessOnly(t *testing.T) {
	t.Parallel()
	always := func(s simSecond) (run simRun) {
		for i := range run.seconds {
			run.seconds[i] = s
		}
		return run
	}
	slowing := simRun{trends: []plan.Trend{{Metric: "produce.latency", Stat: "max", Op: "<", Value: 1e6, Per: 30 * time.Second}}}
	for i := range slowing.seconds {
		slowing.seconds[i].delay = time.Duration(i) * 5 * time.Millisecond
	}
	leaking := always(simSecond{leaked: 8 << 20})
	leaking.trends = []plan.Trend{{Metric: "broker.memory.rss", Op: "<", Value: 8 << 20, Per: 30 * time.Second}}
	for name, c := range map[string]struct {
		run           simRun
		without, with plan.ExitCode
		slow          bool
	}{
		"healthy":        {simRun{}, plan.ExitPass, plan.ExitPass, false},
		"high latency":   {always(simSecond{delay: time.Second}), plan.ExitThreshold, plan.ExitPass, true},
		"rising latency": {slowing, plan.ExitThreshold, plan.ExitPass, true},
		"memory leak":    {leaking, plan.ExitThreshold, plan.ExitThreshold, false},
		"dropped":        {always(simSecond{dropped: [2]int64{1}}), plan.ExitThreshold, plan.ExitPass, true},
		"busy generator": {always(simSecond{generatorBusy: true}), plan.ExitInvalid, plan.ExitPass, true},
		"lost":           {simRun{lost: 1}, plan.ExitInvariant, plan.ExitInvariant, false},
		"unverified":     {simRun{unverified: true}, plan.ExitUnreachable, plan.ExitUnreachable, false},
		"stuck consumer": {simRun{stuck: true}, plan.ExitThreshold, plan.ExitThreshold, false},
		"one rejected": {simRun{seconds: [simSeconds]simSecond{10: {rejected: [2]int64{1}}}},
			plan.ExitPass, plan.ExitThreshold, false},
	} {
		c.run.thresholds = []plan.Threshold{
			{Expr: "produce.latency.p99 < 500ms", Metric: "produce.latency", Stat: "p99", Op: "<", Value: 500e6},
			{Expr: "errors.rate < 1%", Metric: "errors.rate", Op: "<", Value: 0.01},
		}
		if r := c.run.evaluate(); r.ExitCode != int(c.without) || r.Warns(report.Slow) {
			t.Errorf("%s, without the flag: exit code %d, %q, %v", name, r.ExitCode, r.Reasons, r.Warnings)
		}
		c.run.correctnessOnly = true
		if r := c.run.evaluate(); r.ExitCode != int(c.with) || r.Warns(report.Slow) != c.slow {
			t.Errorf("%s: exit code %d, %q, %v", name, r.ExitCode, r.Reasons, r.Warnings)
		}
	}
}

func TestCorrectnessOnlyExplainsTheFailure(t *testing.T) {
	t.Parallel()
	run := simRun{correctnessOnly: true, thresholds: []plan.Threshold{
		{Metric: "produce.latency", Stat: "p50", Op: "<", Value: 1},
		{Metric: "errors.rate", Op: "<", Value: 0.5},
	}}
	if r := run.evaluate(); r.Bottleneck == nil || r.Bottleneck.Where != report.InBroker || !r.Warns(report.Slow) {
		t.Errorf("a missed latency: %+v, %v", r.Bottleneck, r.Warnings)
	}
	for i := range run.seconds {
		run.seconds[i].rejected[0] = 2
	}
	if b := run.evaluate().Bottleneck; b == nil || b.Cause != "rejected" {
		t.Errorf("rejected records: %+v", b)
	}
}
