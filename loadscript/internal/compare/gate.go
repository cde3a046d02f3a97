package compare

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Gate decides whether the candidates may replace the baseline, groups[0]. c must be the comparison of the groups. It
// returns plan.ExitPass only if nothing regressed, the runs are sound, and a regression would have been detected.
// Otherwise it returns the most severe code and all reasons.
func Gate(c *Comparison, groups []Group) (code plan.ExitCode, reasons []string) {
	fail := func(c plan.ExitCode, format string, a ...any) {
		code, reasons = plan.Worse(code, c), append(reasons, fmt.Sprintf(format, a...))
	}
	var regressed []string
	for _, r := range c.Regressed() {
		regressed = append(regressed, r.Scenario+" "+r.Metric)
	}
	if len(regressed) > 0 {
		fail(plan.ExitThreshold, "significant regression of more than %.6g %%: %s", 100*c.Margin, strings.Join(regressed, ", "))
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
		}
		if len(regressed) > 0 {
			continue // the gate was not blind
		}
		for _, why := range p.blindSpots(len(base.Runs), len(cand.Runs), c.Margin) {
			fail(plan.ExitInvalid, "a regression in %s could go undetected: %s", cand.Label, why)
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

// blindSpots lists the ways in which a comparison of n with m runs could have missed a regression. Noise always hides
// small changes, so it counts only if it hides a factor of two, or the margin if that is larger.
func (p *Pair) blindSpots(n, m int, margin float64) (list []string) {
	if len(p.Rows) == 0 {
		return []string{"the sides have no metric in common"}
	}
	if n < 2 || m < 2 || criticalU(n, m, alpha) < 0 || slices.ContainsFunc(p.Rows, func(r Row) bool { return r.Outcome == TooFew }) {
		return []string{fmt.Sprintf("%d and %d runs are too few for any change to be significant; use `loadscript run --repeat 10`", n, m)}
	}
	for _, r := range p.Rows {
		name, gross := r.Scenario+" "+r.Metric, max(1, margin)
		if r.Higher {
			gross /= 1 + gross // a factor of two is a fall by half
		}
		worse := r.Effect != nil && (*r.Effect < 0) == r.Higher
		switch {
		case r.Outcome == NotInAll && r.A.N == n:
			list = append(list, fmt.Sprintf("%s is missing, or has too few samples, in %d of its runs", name, m-r.B.N))
		case r.Outcome != Noise:
		case worse && math.Abs(*r.Effect) > gross:
			list = append(list, fmt.Sprintf("%s changed by %s, but the runs vary too much to confirm it", name, r.change()))
		case !r.tail && r.Detectable != nil && *r.Detectable > max(1, margin):
			list = append(list, fmt.Sprintf("%s varies so much that only a change of %.0f%% would show", name, 100**r.Detectable))
		}
	}
	return list
}
