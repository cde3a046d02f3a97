package output

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// overview prints one row for each scenario.
func (t *textWriter) overview(r *report.Results) {
	rows := [][]string{{"scenario", "offered", "achieved", "produce p50", "p99", "verdict"}}
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		figures := []string{"-", "-", "-", "-"}
		if m := s.Metric("produce.latency"); m != nil && !consumerOnly(s) {
			figures = []string{report.FormatRate(s.Totals.OfferedRate), report.FormatRate(s.Totals.AckedRate),
				latencyCell(&m.Whole, columnP50), latencyCell(&m.Whole, columnP99)}
		}
		verdict := "FAIL"
		switch {
		case passed(s) && len(s.ApplicationWarnings()) > 0:
			verdict = "PASS with warnings"
		case passed(s):
			verdict = "PASS"
		case s.Ran && s.ExitCode == 0 && s.Warns(report.NotSustained):
			verdict = "not sustained"
		case !s.Ran:
			verdict = "not run"
		case s.Partial || s.ExitCode == int(plan.ExitSignal):
			verdict = "unfinished"
		case s.ExitCode == int(plan.ExitInvalid):
			verdict = "INVALID"
		}
		rows = append(rows, slices.Concat([]string{s.Name}, figures, []string{t.paint.verdict(passed(s), verdict)}))
	}
	t.table(rows, "produce p50")
}

// passed reports whether the scenario shows that the cluster supports its load.
func passed(s *report.Scenario) bool {
	return s.Ran && !s.Partial && s.ExitCode == 0 && !s.Warns(report.NotSustained)
}

// comparesSizes reports whether the scenarios run the same producers one after another, each at a higher constant rate.
// Such a run asks how much load is supported, so the summary answers that instead of detailing each scenario. A run that
// violated an invariant supports no load, and gets the full summary. So does one without thresholds, which passes
// however slow the cluster is.
func comparesSizes(r *report.Results) bool {
	same := func(a, b plan.Produce) bool {
		return a.Producers == b.Producers && a.Acks == b.Acks && a.Compression == b.Compression && a.Linger == b.Linger &&
			a.Value.Kind == b.Value.Kind && a.Value.Size == b.Value.Size && a.Topic.Partitions == b.Topic.Partitions
	}
	rate := 0.0
	for i := range r.Scenarios {
		c, first := &r.Scenarios[i].Config, &r.Scenarios[0].Config
		constant := len(c.Stages) == 1 && c.Stages[0].Kind == "hold" && c.Executor == nil
		undisturbed := c.Beside == "" && len(c.Faults) == 0 && len(r.Scenarios[i].Recoveries) == 0
		alike := len(c.Consume) == len(first.Consume) && slices.EqualFunc(c.Produce, first.Produce, same)
		if !constant || !undisturbed || !alike || len(c.Thresholds) == 0 || c.PeakRate() <= rate {
			return false
		}
		rate = c.PeakRate()
	}
	return len(r.Scenarios) > 1 && r.Verdict.ExitCode != int(plan.ExitInvariant)
}

// supportedSize names the largest scenario that passed along with all smaller ones. Only a failed threshold or an
// overload shows that the next one is too large.
func supportedSize(r *report.Results) string {
	subject := "The cluster"
	if r.Cluster.Embedded {
		subject = "This machine"
	}
	size := func(i int) string {
		return fmt.Sprintf("%s (%s)", r.Scenarios[i].Name, report.FormatRate(r.Scenarios[i].Config.PeakRate()))
	}
	next := slices.IndexFunc(r.Scenarios, func(s report.Scenario) bool { return !passed(&s) })
	if next < 0 {
		return fmt.Sprintf("%s supports %s, the largest load tested.", subject, size(len(r.Scenarios)-1))
	}
	failed := &r.Scenarios[next]
	overloaded := failed.ExitCode == 0 && failed.Warns(report.NotSustained) && failed.Validity.GeneratorLimit == ""
	switch missed := overloaded || failed.ExitCode == int(plan.ExitThreshold); {
	case slices.ContainsFunc(r.Scenarios[next:], func(s report.Scenario) bool { return passed(&s) }):
		return fmt.Sprintf("Inconclusive: %s did not pass, but a larger load did.", size(next))
	case next == 0 && missed:
		return fmt.Sprintf("%s does not support %s, the smallest load tested.", subject, size(0))
	case next == 0:
		return fmt.Sprintf("Inconclusive: %s could not be measured.", size(0))
	case missed:
		return fmt.Sprintf("%s supports %s, but not %s.", subject, size(next-1), size(next))
	}
	return fmt.Sprintf("%s supports %s; %s could not be measured.", subject, size(next-1), r.Scenarios[next].Name)
}
