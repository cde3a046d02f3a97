package compare

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestGate(t *testing.T) {
	t.Parallel()
	exit := func(code plan.ExitCode) func(*report.Results) {
		return func(r *report.Results) { r.Verdict = report.Verdict{ExitCode: int(code)} }
	}
	noLatency := func(r *report.Results) { r.Scenarios[0].Metrics = nil }
	slow := func(r *report.Results) { r.Scenarios[0].Metrics[0].Whole.P50Ns *= 100 }
	for name, c := range map[string]struct {
		runs, side, changed int // the number of runs per side, and how many of which side to change
		change              func(*report.Results)
		want                plan.ExitCode
		reason              string
	}{
		"no change":              {7, 1, 0, nil, plan.ExitPass, ""},
		"an improvement":         {7, 0, 7, slow, plan.ExitPass, ""},
		"a regression":           {7, 1, 7, slow, plan.ExitThreshold, "more than 5 %: spike produce.latency.p50"},
		"one run":                {1, 1, 0, nil, plan.ExitInvalid, "too few"},
		"a regression in three":  {3, 1, 3, slow, plan.ExitInvalid, "too few"},
		"three slow runs":        {7, 1, 3, slow, plan.ExitInvalid, "produce.latency.p50"},
		"a lost record":          {7, 1, 1, exit(plan.ExitInvariant), plan.ExitInvariant, "out/cand/1 violated an invariant"},
		"a failed threshold":     {3, 1, 1, exit(plan.ExitThreshold), plan.ExitThreshold, "passed 2 of 3"},
		"a baseline that failed": {7, 0, 7, exit(plan.ExitThreshold), plan.ExitPass, ""},
		"an invalid candidate":   {7, 1, 1, exit(plan.ExitInvalid), plan.ExitInvalid, "out/cand/1 is not a sound"},
		"an invalid baseline":    {7, 0, 1, exit(plan.ExitInvalid), plan.ExitInvalid, "out/base/1 is not a sound"},
		"a killed run":           {7, 1, 1, func(r *report.Results) { r.Partial = true }, plan.ExitInvalid, "did not finish"},
		"another scenario":       {7, 1, 7, func(r *report.Results) { r.Scenarios[0].Name = "x" }, plan.ExitInvalid, `did not run scenario "spike"`},
		"a metric that vanished": {7, 1, 1, noLatency, plan.ExitInvalid, "is missing"},
		"a gap in the baseline":  {7, 0, 1, noLatency, plan.ExitInvalid, "is missing"},
		"a new metric":           {7, 0, 7, noLatency, plan.ExitPass, ""},
		"the generator's limit":  {7, 1, 1, func(r *report.Results) { r.Scenarios[0].MaxRateCaveat = "CPU" }, plan.ExitInvalid, "CPU"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			gs := groups(c.runs, .01, 1, 1)
			for _, r := range gs[c.side].Runs[:c.changed] {
				c.change(r)
			}
			code, reasons := Gate(Compare(gs, DefaultMargins), gs)
			if code != c.want || !strings.Contains(strings.Join(reasons, "\n"), c.reason) {
				t.Errorf("exit code %d, reasons %q; want %d and %q", code, reasons, c.want, c.reason)
			}
		})
	}
}

// Overlapping patterns, or a copied directory, would compare runs with themselves.
func TestGateCountsEachRunOnce(t *testing.T) {
	t.Parallel()
	gs := groups(7, .03, 1, 1)
	gs[1].Runs = gs[0].Runs
	code, reasons := Gate(Compare(gs, DefaultMargins), gs)
	if code != plan.ExitInvalid || !strings.Contains(reasons[0], "out/cand/1 is the same run as out/base/1") {
		t.Errorf("exit code %d, reasons %q", code, reasons)
	}
}

// Noise that could hide a regression fails the gate (C2). The tail margin that the gate suggests decides only a tail.
func TestGateWithUndecidedMetrics(t *testing.T) {
	t.Parallel()
	for metric, advice := range map[string]string{"p50": "a wider --margin", "p99": "--tail-margin 30"} {
		gs := groups(10, 0, 1, 1)
		for i, r := range gs[1].Runs {
			l := &r.Scenarios[0].Metrics[0].Whole
			v := map[string]*int64{"p50": &l.P50Ns, "p99": &l.P99Ns}[metric]
			*v = int64(float64(*v) * []float64{1.295, .9}[i%2])
		}
		code, reasons := Gate(Compare(gs, DefaultMargins), gs)
		widened, _ := Gate(Compare(gs, Margins{.05, .3}), gs)
		if code != plan.ExitInvalid || !strings.HasSuffix(reasons[0], advice) || (widened == plan.ExitPass) != (metric == "p99") {
			t.Errorf("%s: exit code %d, reasons %q, and %d with a tail margin", metric, code, reasons, widened)
		}
	}
}

func TestGateSeesAWatchedGroup(t *testing.T) {
	for name, c := range map[string]struct {
		lagNs, drainNs int64
		want           plan.ExitCode
	}{
		"within the resolution": {2e8, 1e9, plan.ExitPass},
		"more lag":              {24e8, 1e8, plan.ExitThreshold},
		"a longer drain":        {1e8, 5e9, plan.ExitThreshold},
	} {
		sides := groups(6, 0, 1, 1)
		for i, times := range [][2]int64{{1e8, 1e8}, {c.lagNs, c.drainNs}} {
			for _, r := range sides[i].Runs {
				r.Scenarios[0].Watched = []report.Consumer{{Group: "sink", ResolutionNs: 1e9, Rate: 100, MaxLagNs: times[0],
					WatchedDrain: report.WatchedDrain{Awaited: true, Drained: true, DrainNs: times[1]}}}
			}
		}
		if code, reasons := Gate(Compare(sides, DefaultMargins), sides); code != c.want {
			t.Errorf("%s: exit code %d, %q", name, code, reasons)
		}
	}
}
