package evaluate

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// rssTrend evaluates a trend on the memory of a broker that restarts periodically. rss returns MiB, or -1, from the
// hours since the process started and since the run started. A second, larger broker stays flat.
func rssTrend(p plan.Trend, length, restart time.Duration, rss func(age, at float64) float64) report.Trend {
	p.Metric = "broker.memory.rss"
	tr := newTrend(p)
	for at := time.Second; at <= length; at += time.Second {
		brokers := []report.Broker{{ID: 1, PID: 100 + int((at-1)/restart), RSS: int64(rss(((at-1)%restart).Hours(), at.Hours()) * (1 << 20))}}
		if brokers[0].RSS >= 0 {
			brokers = append(brokers, report.Broker{ID: 2, PID: 99, RSS: 1 << 40})
		}
		tr.observe(measure.Sample{Second: report.Second{TNs: int64(at), WidthNs: 1e9, Brokers: brokers}}, workload.Window{To: length})
	}
	return tr.result()
}

func TestTrends(t *testing.T) {
	t.Parallel()
	const day, never = 24 * time.Hour, 1000 * time.Hour
	var rng *rand.Rand // reseeded for each case, so that their order does not matter
	perHour := plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}
	relative := plan.Trend{Op: "<", Value: 0.01, Per: time.Hour, Relative: true}
	// healthy grows for a quarter of an hour, and then only follows the garbage collector.
	healthy := func(age, _ float64) float64 {
		return 60 + 150*min(age, 0.25) + 8*math.Mod(age*31, 1) + rng.NormFloat64()
	}
	for name, c := range map[string]struct {
		trend           plan.Trend
		length, restart time.Duration
		rss             func(age, at float64) float64
		failed          bool
		slope           float64 // relative to the limit; NaN: the result is weak, or at least does not fail
	}{
		"healthy for 10 minutes":  {perHour, 10 * time.Minute, never, healthy, false, math.NaN()},
		"healthy for 50 minutes":  {perHour, 50 * time.Minute, never, healthy, false, math.NaN()},
		"healthy for an hour":     {perHour, time.Hour, never, healthy, false, math.NaN()},
		"healthy for a day":       {perHour, day, 6 * time.Hour, healthy, false, 0},
		"a short last lifetime":   {perHour, 6*time.Hour + 20*time.Minute, 6 * time.Hour, healthy, false, 0},
		"restarts too often":      {perHour, 3 * time.Hour, 10 * time.Minute, healthy, false, math.NaN()},
		"a leak":                  {perHour, time.Hour, never, func(age, _ float64) float64 { return 100 + 5*age + rng.NormFloat64() }, true, 5},
		"a leak across restarts":  {perHour, day, 6 * time.Hour, func(age, at float64) float64 { return healthy(age, at) + 5*age }, true, 5},
		"a leak in one lifetime":  {perHour, day, 6 * time.Hour, func(age, at float64) float64 { return 100 + 3*max(at-18, 0) }, true, 3},
		"a leak that starts late": {perHour, 6 * time.Hour, never, func(age, _ float64) float64 { return 100 + 500*max(age-5.7, 0) }, true, 14},
		"a leak in short lifetimes": {plan.Trend{Op: "<", Value: 12 << 20, Per: time.Minute}, 80 * time.Second, 20 * time.Second,
			func(age, _ float64) float64 { return 10 + 3600*age }, true, 5},
		"a large leak for 10 minutes":   {perHour, 10 * time.Minute, never, func(age, at float64) float64 { return healthy(age, at) + 1500*age }, true, 1650},
		"a large leak, relative":        {relative, 10 * time.Minute, never, func(age, _ float64) float64 { return 3600 * age }, true, 800},
		"a large leak between restarts": {perHour, time.Hour, 10 * time.Minute, func(age, _ float64) float64 { return 60 + 3600*age }, true, 3600},
		"fast growth for 2 minutes":     {perHour, 2 * time.Minute, never, func(age, _ float64) float64 { return 10 + 3600*age }, false, math.NaN()},
		"a slow oscillation":            {perHour, 2 * time.Hour, never, func(age, _ float64) float64 { return 100 + 50*math.Mod(age*2, 1) }, false, math.NaN()},
		"2 % of the mean an hour":       {relative, time.Hour, never, func(age, _ float64) float64 { return 100 + 2*age }, true, 2},
		"always zero":                   {relative, time.Hour, never, func(_, _ float64) float64 { return 0 }, false, 0},
		"downwards is fine":             {relative, time.Hour, never, func(age, _ float64) float64 { return 100 - 2*age }, false, 0},
	} {
		rng = rand.New(rand.NewPCG(1, 1))
		out := rssTrend(c.trend, c.length, c.restart, c.rss)
		if out.Failed() != c.failed || !math.IsNaN(c.slope) && (out.Weak || math.Abs(out.Slope/c.trend.Value-c.slope) > max(0.1*c.slope, 0.5)) {
			t.Errorf("%s: %+v, want failed %t at %v times the limit", name, out, c.failed, c.slope)
		}
	}
}

func TestTrendWithoutValuesFails(t *testing.T) {
	t.Parallel()
	for name, until := range map[string]float64{"never measured": 0, "no longer measured": 0.7} {
		out := rssTrend(plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}, time.Hour, time.Hour, func(age, _ float64) float64 {
			if age >= until {
				return -1
			}
			return 100
		})
		if !out.Failed() || out.Shown != notMeasured {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

// A failed trend fails the run, a weak one does not.
func TestWeakTrendsFailNothing(t *testing.T) {
	t.Parallel()
	for weak, want := range map[bool]int{true: 0, false: 1} {
		if n := len(failures(&report.Scenario{Trends: []report.Trend{{Expr: "rss < 1MiB/h", Weak: weak}}}, false)); n != want {
			t.Errorf("weak %t: %d failures, want %d", weak, n, want)
		}
	}
}
