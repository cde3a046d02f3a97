package runner

import (
	"math"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// aloneAndMerged runs a test with one generator, and with two segments whose results are merged.
func aloneAndMerged(t *testing.T, p func() *plan.Plan, check func(*testing.T, *report.Results)) {
	t.Run("one generator", func(t *testing.T) { check(t, runVirtual(t, p())) })
	t.Run("two segments", func(t *testing.T) {
		bubble(t, func(t *testing.T) { check(t, inSegments(t, options(fake(t), Options{}), p(), 2)) })
	})
}

// The rates of a stage, and the thresholds on them, exclude its neighbours even if it begins or ends within a second.
func TestStageRatesCoverOnlyTheirStage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	aloneAndMerged(t, func() *plan.Plan {
		return load(withGroup(2), func(sc *plan.Scenario) {
			sc.Warmup, sc.Produce[0].Linger = 300*time.Millisecond, 0
			sc.Stages = []plan.Stage{
				{Kind: "hold", Name: "calm", Duration: 1500 * time.Millisecond, From: 100, To: 100},
				{Kind: "hold", Name: "peak", Duration: 200 * time.Millisecond, From: 2000, To: 2000},
				{Kind: "hold", Name: "after", Duration: 1100 * time.Millisecond, From: 100, To: 100},
			}
			sc.Thresholds = []plan.Threshold{
				{Expr: "calm", Metric: "produce.rate", Topic: "orders", During: "calm", Op: "<", Value: 103},
				{Expr: "peak", Metric: "consume.rate", During: "peak", Op: ">", Value: 1900},
				{Expr: "after", Metric: "produce.rate", During: "after", Window: time.Second, OfWindows: 1, Op: "<", Value: 105},
			}
		})
	}, func(t *testing.T, res *report.Results) {
		expect(t, res, plan.ExitPass)
		for _, st := range res.Scenarios[0].Stages {
			if math.Abs(st.AckedRate/st.From-1) > 0.03 || math.Abs(st.ConsumeRate/st.From-1) > 0.03 {
				t.Errorf("stage %s offered %v/s, but achieved %v/s and consumed %v/s", st.Name, st.From, st.AckedRate, st.ConsumeRate)
			}
		}
	})
}

// A member that can handle the load does not begin it with a backlog of probes.
func TestProbesTakeNoThinkTime(t *testing.T) {
	t.Parallel()
	expect(t, runVirtual(t, load(func(sc *plan.Scenario) { sc.Produce[0].Topic.Partitions = 100 }, withGroup(1), func(sc *plan.Scenario) {
		sc.Consume[0].ThinkTime = 100 * time.Millisecond
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 2 * time.Second, From: 5, To: 5}}
		sc.Thresholds = []plan.Threshold{{Expr: "e2e", Metric: "e2e.latency", Stat: "max", Op: "<", Value: 1e9}}
	})), plan.ExitPass)
}
