package compare

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Gate decides whether the candidates may replace the baseline, groups[0]. c must be the comparison of the groups. It
// returns plan.ExitPass only if the runs are sound and exclude a regression.
// Otherwise it returns the most severe code and all reasons.
func Gate(c *Comparison, groups []Group) (code plan.ExitCode, reasons []string) {
	fail := func(c plan.ExitCode, format string, a ...any) {
		code, reasons = plan.Worse(code, c), append(reasons, fmt.Sprintf(format, a...))
	}
	regressed := c.Regressed()
	for i := range c.Pairs {
		p := &c.Pairs[i]
		for _, r := range p.regressions() {
			fail(plan.ExitThreshold, "significant regression of more than %.6g %%: %s %s went from %s in %s to %s in %s%s", 100*c.of(&r),
				r.Scenario, r.Metric, r.median(&r.A), p.A, r.median(&r.B), p.B, strings.TrimSuffix(" ("+r.change()+")", " (-)"))
		}
	}
	dirs := map[[2]int64]string{} // of the runs, by start and duration
	for i := range groups {
		for j, run := range groups[i].Runs {
			id := [2]int64{run.Started.UnixNano(), run.ElapsedNs}
			if first, seen := dirs[id]; seen {
				fail(plan.ExitInvalid, "%s is the same run as %s: each run may count only once", groups[i].Dirs[j], first)
			} else {
				dirs[id] = groups[i].Dirs[j]
			}
			if i > 0 && run.Verdict.ExitCode == int(plan.ExitInvariant) {
				fail(plan.ExitInvariant, "%s violated an invariant", groups[i].Dirs[j])
			} else if why := unsound(run, groups[0].Runs[0]); why != "" {
				fail(plan.ExitInvalid, "%s is not a sound measurement: %s", groups[i].Dirs[j], why)
			}
		}
	}
	base := c.Groups[0]
	for i := range c.Pairs {
		p, cand := &c.Pairs[i], c.Groups[i+1]
		if cand.Passed*len(base.Runs) < base.Passed*len(cand.Runs) {
			fail(plan.ExitThreshold, "%s passed %d of %d runs, and %s %d of %d", cand.Label, cand.Passed, len(cand.Runs),
				base.Label, base.Passed, len(base.Runs))
		} else if len(regressed) == 0 { // an undecided metric must not turn a failure into "inconclusive"
			for _, why := range p.blindSpots(len(base.Runs), len(cand.Runs)) {
				fail(plan.ExitInvalid, "a regression in %s could go undetected: %s", cand.Label, why)
			}
		}
	}
	return code, reasons
}

// unsound explains why a run's figures do not describe the cluster under the baseline's scenarios, or returns "". A run
// that only failed a threshold, or that verified its records and found a violation, still measured the cluster.
func unsound(run, baseline *report.Results) string {
	code := plan.ExitCode(run.Verdict.ExitCode)
	switch {
	case run.Partial || run.Interrupted:
		return "it did not finish"
	case !slices.Contains([]plan.ExitCode{plan.ExitPass, plan.ExitThreshold, plan.ExitInvariant}, code):
		return cmp.Or(run.Verdict.Meaning, code.String())
	}
	for i := range baseline.Scenarios {
		switch name, s := baseline.Scenarios[i].Name, find(run, baseline.Scenarios[i].Name); {
		case s == nil:
			return fmt.Sprintf("it did not run scenario %q", name)
		case !s.Validity.Valid:
			return fmt.Sprintf("scenario %q is invalid", name)
		case s.MaxRateCaveat != "":
			return s.MaxRateCaveat
		}
	}
	return ""
}

// tooFew reports whether n and m runs give no confidence interval.
func tooFew(n, m int) bool {
	return min(n, m) < 2 || !stats.Test{Alpha: alpha, Metrics: 1}.Enough(n, m)
}

// blindSpots lists the ways in which a comparison of n with m runs could have missed a regression.
func (p *Pair) blindSpots(n, m int) (list []string) {
	if len(p.Rows) == 0 {
		return []string{"the sides have no metric in common"}
	}
	if tooFew(n, m) {
		return []string{fmt.Sprintf("%d and %d runs are too few for any change to be significant; use `loadscript run --repeat 10`", n, m)}
	}
	for _, r := range p.Rows {
		switch name := r.Scenario + " " + r.Metric; {
		case r.Verdict != stats.Undecided || r.A.N == 0: // a metric that the baseline never has cannot regress
		case r.Outcome == NotInAll:
			list = append(list, fmt.Sprintf("%s is missing, or has too few samples, in %d of the runs; use longer runs", name, n+m-r.A.N-r.B.N))
		case r.RatioHi == nil:
			list = append(list, name+" is undecided, because it is 0 in some runs of the baseline; use more or longer runs")
		case r.tail:
			list = append(list, fmt.Sprintf("%s is undecided (%s); use more or longer runs, or tolerate that much with --tail-margin %.0f",
				name, r.result.Interval(), math.Ceil(100*(r.result.Hi-1))))
		default:
			list = append(list, fmt.Sprintf("%s is undecided (%s); use more runs or a wider --margin", name, r.result.Interval()))
		}
	}
	return list
}
