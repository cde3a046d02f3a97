package output

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func (t *textWriter) mark(pass bool) string {
	if pass {
		return t.paint.good("ok  ")
	}
	return t.paint.bad("FAIL")
}

func (t *textWriter) check(mark, prefix string, c report.Check) {
	line := prefix + c.Name + ": " + c.Measured
	if c.Detail != "" {
		line += " (" + c.Detail + ")"
	}
	t.wrap("  "+mark+"  ", line)
	for _, e := range c.Examples {
		t.wrap("        - ", e)
	}
}

// verdictLine returns the reason or warning with which the verdict states a check of s, or "" if it has none. Results that
// were saved by earlier releases can lack one.
func verdictLine(r *report.Results, s *report.Scenario, c report.Check) string {
	for _, line := range []string{s.Name + ": " + c.Message, c.Message} {
		if slices.Contains(r.Verdict.Reasons, line) || slices.Contains(r.Verdict.Warnings, line) {
			return line
		}
	}
	return ""
}

// checksByLine returns the checks of all scenarios by the line of the verdict that states them.
func checksByLine(r *report.Results) map[string][]report.Check {
	stated := map[string][]report.Check{}
	for i := range r.Scenarios {
		for _, c := range r.Scenarios[i].Checks() {
			line := verdictLine(r, &r.Scenarios[i], c)
			stated[line] = append(stated[line], c)
		}
	}
	return stated
}

// details prints, below a line of the verdict, what its checks have to add. The scenarios then omit those checks.
func (t *textWriter) details(line string, checks []report.Check) {
	said := line
	for _, c := range checks {
		if !strings.Contains(said, c.Detail) {
			t.wrap("      ", c.Detail)
			said += "\n" + c.Detail
		}
		for _, e := range c.Examples {
			t.wrap("        - ", e)
		}
	}
}

// failedChecks prints the failed checks that the verdict does not state.
func (t *textWriter) failedChecks(r *report.Results, s *report.Scenario, prefix string) {
	for _, c := range s.Checks() {
		if c.Status == report.Failed && verdictLine(r, s, c) == "" {
			t.check(t.mark(false), prefix, c)
		}
	}
}

// warnings prints the checks that neither failed nor clearly passed, unless the verdict states them, and then the notes.
func (t *textWriter) warnings(r *report.Results, s *report.Scenario, prefix string) {
	warn := t.paint.warn("warn")
	for _, c := range s.Checks() {
		switch {
		case verdictLine(r, s, c) != "":
		case c.Kind == "warning":
			t.wrap("  "+warn+"  ", prefix+c.Measured)
		case c.Status == report.Warned:
			t.check(warn, prefix, c)
		case c.Status == report.Skipped:
			t.check(t.paint.dim("skip"), prefix, c)
		}
	}
	for _, note := range s.Notes {
		t.wrap("  "+t.paint.dim("note")+"  ", prefix+note)
	}
}

// quotedInvariants are those whose counts the summary shows even if they pass.
var quotedInvariants = []plan.Invariant{plan.NoLoss, plan.NoDuplicates, plan.InOrder, plan.NoCorruption, plan.ExactlyOnce}

// passedChecks prints each threshold and trend that held with its value. It collapses the other checks that passed into
// what was verified and a count of each kind.
func (t *textWriter) passedChecks(s *report.Scenario) {
	for _, f := range s.Validity.Findings {
		if f.Pass && f.Required == "completed" { // a drill, whose outcome is what the run was for
			t.check(t.mark(true), "", report.Check{Name: f.Name, Measured: f.Measured})
		}
	}
	var verified, counts []string
	passed := map[string]int{}
	for _, c := range s.Checks() {
		if c.Status != report.Passed {
			continue
		}
		passed[c.Kind]++
		if c.Kind == "threshold" || c.Kind == "trend" {
			t.check(t.mark(true), "", report.Check{Name: c.Name, Measured: c.Measured})
		}
		if slices.Contains(quotedInvariants, plan.Invariant(c.Name)) {
			verified = append(verified, c.Measured)
		}
	}
	for _, noun := range []string{"invariant", "validity check"} {
		if n := passed[strings.TrimSuffix(noun, " check")]; n > 0 {
			counts = append(counts, text.Plural(n, noun))
		}
	}
	for _, list := range [][]string{verified, counts} {
		if len(list) > 0 {
			t.wrap("  "+t.mark(true)+"  ", strings.Join(list, ", "))
		}
	}
}

// tally sums up the run's checks for the last line. If no check explains a failure, it returns the exit code's meaning.
func tally(r *report.Results) string {
	count := map[report.Status]int{}
	for i := range r.Scenarios {
		for _, c := range r.Scenarios[i].Checks() {
			count[c.Status]++
		}
	}
	warnings := count[report.Warned] + count[report.Skipped]
	switch {
	case r.Verdict.Pass && warnings > 0:
		return text.Plural(count[report.Passed], "check") + " passed, " + text.Plural(warnings, "warning")
	case r.Verdict.Pass:
		return text.Plural(count[report.Passed], "check") + " passed"
	case count[report.Failed] == 0:
		return r.Verdict.Meaning
	}
	meaning, _, _ := strings.Cut(r.Verdict.Meaning, ": ")
	return fmt.Sprintf("%s (%d of %s failed)", meaning, count[report.Failed], text.Plural(count[report.Passed]+warnings+count[report.Failed], "check"))
}

// word returns the verdict in one word.
func word(r *report.Results) string {
	switch {
	case r.Partial:
		return "PARTIAL"
	case r.Verdict.Pass:
		return "PASS"
	}
	return "FAIL"
}
