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
	for name, c := range map[string]struct {
		run           simRun
		without, with plan.ExitCode
		slow          bool
	}{
		"healthy":        {simRun{}, plan.ExitPass, plan.ExitPass, false},
		"high latency":   {always(simSecond{delay: time.Second}), plan.ExitThreshold, plan.ExitPass, true},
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
