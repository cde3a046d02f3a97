package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Status is the outcome of a check.
type Status string

// The statuses. Only Failed changes the exit code. The verdict lists Warned and Skipped checks as warnings.
const (
	Passed  Status = "pass"
	Warned  Status = "warn"
	Skipped Status = "skip"
	Failed  Status = "fail"
)

// Check is one row of a scenario's table of checks.
type Check struct {
	Kind     string   `json:"kind"` // "invariant", "threshold", "trend", "validity" or "warning"
	Name     string   `json:"name"`
	Status   Status   `json:"status"`
	Measured string   `json:"measured"`
	Detail   string   `json:"detail,omitempty"`
	Examples []string `json:"examples,omitempty"`
	// Message is the line in the verdict's reasons or warnings. It is empty for a check that passed.
	Message  string        `json:"message,omitempty"`
	ExitCode plan.ExitCode `json:"exit_code,omitempty"`
}

func (c *Check) fail(code plan.ExitCode, format string, a ...any) {
	c.Status, c.ExitCode, c.Message = Failed, code, fmt.Sprintf(format, a...)
}

// invalidate fails a check that had too little to judge.
func (c *Check) invalidate() {
	c.Measured = "not checked"
	c.fail(plan.ExitInvalid, "measurement invalid: %s was not checked: %s", c.Name, c.Detail)
}

// Checks decides the status of each check. The exit code and every output follow from its rows (R6).
func (s *Scenario) Checks() []Check {
	list := s.invariantChecks()
	for i, t := range s.Thresholds {
		c := Check{Kind: "threshold", Name: s.ThresholdName(i), Status: Passed, Measured: t.Shown, Detail: t.Detail, Examples: t.Examples}
		switch {
		case t.Failed():
			c.fail(plan.ExitThreshold, "threshold failed: %s: %s", c.Name, t.Shown)
		case t.Invalid:
			c.invalidate()
		case t.Skipped:
			c.Status = Skipped
		case t.Warn || t.Weak:
			c.Status = Warned
		}
		list = append(list, c)
	}
	for _, t := range s.Trends {
		c := Check{Kind: "trend", Name: t.Expr, Status: Passed, Measured: t.Shown, Detail: t.detail()}
		switch {
		case t.Failed():
			c.fail(plan.ExitThreshold, "trend failed: %s: %s", t.Expr, t.Shown)
		case t.Invalid:
			c.invalidate()
		case t.Warn || t.Weak:
			c.Status = Warned
		}
		list = append(list, c)
	}
	for _, f := range s.Validity.Findings {
		c := Check{Kind: "validity", Name: f.Name, Status: Passed, Measured: f.Measured, Detail: "required " + f.Required}
		switch {
		case !f.Pass:
			c.fail(plan.ExitInvalid, "measurement invalid: %s: required %s, measured %s", f.Name, f.Required, f.Measured)
		case f.Warn:
			c.Status, c.Detail = Warned, c.Detail+": "+f.Detail
		}
		list = append(list, c)
	}
	return withWarnings(list, s.Warnings)
}

// invariantChecks omits the invariants that the scenario neither requires nor violates.
func (s *Scenario) invariantChecks() (list []Check) {
	unverified := map[string][]string{} // names, by reason
	for _, v := range s.Invariants {
		if v.Judged && !v.Pass && v.Count == 0 {
			unverified[v.Detail] = append(unverified[v.Detail], v.Name)
		}
	}
	for _, v := range s.Invariants {
		c := Check{Kind: "invariant", Name: v.Name, Status: Passed, Measured: v.Detail, Examples: v.Examples}
		switch {
		case !v.Judged && v.Count == 0:
			continue
		case !v.Judged:
			c.Status, c.Detail = Warned, "not requested"
		case v.Pass:
		case v.Count > 0:
			c.fail(plan.ExitInvariant, "invariant violated: %s: %s", v.Name, v.Detail)
		default:
			names := unverified[v.Detail]
			c.fail(plan.ExitUnreachable, "not verified: %s: %s", strings.Join(names, ", "), v.Detail)
			if v.Name != names[0] {
				c.Measured = "not verified, as above"
			}
		}
		list = append(list, c)
	}
	return list
}

// Unexplained reports whether the check did not pass, and the scenario has no warning that says so.
func (c Check) Unexplained() bool { return c.Status != Passed && c.Message == "" }

// withWarnings gives each warning to the check that it explains, or else a row of its own.
func withWarnings(list []Check, warnings []Warning) []Check {
	for _, w := range warnings {
		i := slices.IndexFunc(list, func(c Check) bool { return c.Name == w.Check && c.Unexplained() })
		if i < 0 {
			list = append(list, Check{Kind: "warning", Name: cmp.Or(w.Check, string(w.Kind)), Status: Warned, Measured: w.Text, Message: w.Text})
			continue
		}
		list[i].Message = w.Text
		if list[i].Kind == "invariant" {
			list[i].Measured, list[i].Detail = w.Text, ""
		}
	}
	return list
}

// Label returns the threshold's expression and stage.
func (t *Threshold) Label() string {
	if t.During != "" {
		return t.Expr + " during " + t.During
	}
	return t.Expr
}

// ThresholdName returns a threshold's expression with its evaluation scope.
func (s *Scenario) ThresholdName(i int) string {
	t := &s.Thresholds[i]
	name := t.Label()
	if i >= len(s.Config.Thresholds) || s.Config.Thresholds[i].Expr != t.Expr {
		return name // a default threshold, or results written by another tool
	}
	p := &s.Config.Thresholds[i]
	if p.Window > 0 {
		window := plan.FormatDuration(p.Window) + " window"
		if p.OfWindows > 0 && p.OfWindows < 1 {
			name += " in " + plan.FormatPercent(p.OfWindows) + " of the " + window + "s"
		} else {
			name += " in every " + window
		}
	}
	if p.OutsideFaults {
		name += ", outside faults"
	}
	return name
}

// detail returns Detail, or a general explanation for a weak trend in results that have none.
func (t *Trend) detail() string {
	if t.Weak && t.Detail == "" {
		return "run too short for a reliable trend"
	}
	return t.Detail
}

// shownExamples is the number of violation examples shown before the rest are collapsed.
const shownExamples = 3

// Shown returns the examples that the page shows at once.
func (c Check) Shown() []string { return c.Examples[:min(len(c.Examples), shownExamples)] }

// Folded returns the other examples.
func (c Check) Folded() []string { return c.Examples[min(len(c.Examples), shownExamples):] }
