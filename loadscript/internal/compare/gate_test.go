package compare

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestGate(t *testing.T) {
	t.Parallel()
	exit := func(code plan.ExitCode) func(*report.Results) {
		return func(r *report.Results) { r.Verdict = report.Verdict{ExitCode: int(code)} }
	}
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
		"a failed threshold":     {7, 1, 1, exit(plan.ExitThreshold), plan.ExitThreshold, "passed 6 of 7"},
		"a baseline that failed": {7, 0, 7, exit(plan.ExitThreshold), plan.ExitPass, ""},
		"an invalid candidate":   {7, 1, 1, exit(plan.ExitInvalid), plan.ExitInvalid, "out/cand/1 is not a sound"},
		"an invalid baseline":    {7, 0, 1, exit(plan.ExitInvalid), plan.ExitInvalid, "out/base/1 is not a sound"},
		"a killed run":           {7, 1, 1, func(r *report.Results) { r.Partial = true }, plan.ExitInvalid, "did not finish"},
		"another scenario":       {7, 1, 7, func(r *report.Results) { r.Scenarios[0].Name = "x" }, plan.ExitInvalid, `did not run scenario "spike"`},
		"a metric that vanished": {7, 1, 1, func(r *report.Results) { r.Scenarios[0].Metrics = nil }, plan.ExitInvalid, "is missing"},
		"the generator's limit":  {7, 1, 1, func(r *report.Results) { r.Scenarios[0].MaxRateCaveat = "CPU" }, plan.ExitInvalid, "CPU"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			gs := groups(c.runs, .03, 1, 1)
			for _, r := range gs[c.side].Runs[:c.changed] {
				c.change(r)
			}
			code, reasons := Gate(Compare(gs, DefaultMargin), gs)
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
	code, reasons := Gate(Compare(gs, DefaultMargin), gs)
	if code != plan.ExitInvalid || !strings.Contains(reasons[0], "out/cand/1 is the same run as out/base/1") {
		t.Errorf("exit code %d, reasons %q", code, reasons)
	}
}

// Noise that could hide a regression fails the gate (C2), but the usual noise of a tail does not.
func TestGateWithUndecidedMetrics(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		metric string
		factor float64 // of every second run of the candidate
		want   plan.ExitCode
	}{{"p50", 1.3, plan.ExitInvalid}, {"p99", 1.3, plan.ExitPass}, {"p99", 3, plan.ExitInvalid}} {
		gs := groups(10, .01, 1, 1)
		for i, r := range gs[1].Runs {
			l := &r.Scenarios[0].Metrics[0].Whole
			v := map[string]*int64{"p50": &l.P50Ns, "p99": &l.P99Ns}[c.metric]
			*v = int64(float64(*v) * []float64{c.factor, .9}[i%2])
		}
		got := Compare(gs, DefaultMargin)
		code, reasons := Gate(got, gs)
		if r := rowOf(t, got, "produce.latency."+c.metric); r.Verdict != stats.Undecided || code != c.want {
			t.Errorf("%+v: %s, exit code %d, reasons %q", c, r.finding(), code, reasons)
		}
	}
}
