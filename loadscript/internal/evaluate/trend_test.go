package evaluate

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/workload"
)

func TestTrends(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	var rng *rand.Rand // reseeded for each case, so that their order does not matter
	side := -200.0
	for name, c := range map[string]struct {
		trend   plan.Trend
		seconds int
		rss     func(hours float64) float64 // MiB
		pass    bool
		weak    bool
		slope   float64
	}{
		"a leak of 5 MiB/h": {plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}, 3600,
			func(h float64) float64 { return 100 + 5*h + rng.NormFloat64() }, false, false, 5 << 20},
		"flat": {plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}, 3600,
			func(h float64) float64 { return 100 + 0.1*rng.NormFloat64() }, true, false, 0},
		"2 % of the mean an hour": {plan.Trend{Op: "<", Value: 0.01, Per: time.Hour, Relative: true}, 3600,
			func(h float64) float64 { return 100 + 2*h }, false, false, 0.0198},
		"downwards is fine": {plan.Trend{Op: "<", Value: 0.01, Per: time.Hour, Relative: true}, 3600,
			func(h float64) float64 { return 100 - 2*h }, true, false, -0.0202},
		"too short": {plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}, 50,
			func(h float64) float64 { return 100 + 100*h }, false, true, 100 << 20},
		"too noisy to tell from the limit": {plan.Trend{Op: "<", Value: 1 << 20, Per: time.Hour}, 600,
			// random noise would sometimes have a slope
			func(h float64) float64 { side = -side; return 300 + h + side }, false, true, math.NaN()},
	} {
		rng = rand.New(rand.NewPCG(seed, 1))
		c.trend.Metric = "broker.memory.rss"
		tr := &trend{plan: c.trend}
		for end := 1; end <= c.seconds; end++ {
			row := report.Second{TNs: int64(end) * 1e9, WidthNs: 1e9,
				Brokers: []report.Broker{{RSS: int64(c.rss(float64(end)/3600) * (1 << 20))}}}
			tr.observe(measure.Sample{Second: row}, workload.Window{From: 0, To: time.Hour})
		}
		out := tr.result()
		if !math.IsNaN(c.slope) && (out.Pass != c.pass || math.Abs(out.Slope-c.slope) > max(math.Abs(c.slope)*0.1,
			200<<10)) || out.Weak != c.weak {
			t.Errorf("%s: %+v, want slope %v, pass %t, weak %t; again: rand.NewPCG(%#x, 1)", name, out, c.slope, c.pass, c.weak, seed)
		}
	}
	if out := (&trend{plan: plan.Trend{Metric: "broker.memory.rss", Per: time.Hour}}).result(); out.Pass || out.Weak ||
		out.Shown != "not measured" {
		t.Errorf("without a value: %+v", out)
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
