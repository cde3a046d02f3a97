package report

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Repeats is the state of the runs of --repeat or --ab. They share one live page, which shows the latest run under the
// verdict of all.
type Repeats struct {
	Total    int
	Finished []Verdict
	// Done says that no run follows. Code is then the command's exit code.
	Done bool
	Code plan.ExitCode
}

// Apply returns a copy of the latest run's results with the verdict of all runs.
func (rs Repeats) Apply(latest *Results) *Results {
	r := *latest
	r.Verdict = Verdict{Pass: rs.Done && rs.Code == plan.ExitPass, ExitCode: int(rs.Code), Meaning: rs.Code.String()}
	add := func(run int, v Verdict) {
		for _, reason := range v.Reasons {
			r.Verdict.Reasons = append(r.Verdict.Reasons, fmt.Sprintf("run %d: %s", run, reason))
		}
		for _, warning := range v.Warnings {
			r.Verdict.Warnings = append(r.Verdict.Warnings, fmt.Sprintf("run %d: %s", run, warning))
		}
	}
	passed, shown := 0, len(rs.Finished)
	for i, v := range rs.Finished {
		add(i+1, v)
		if v.Pass {
			passed++
		}
	}
	if latest.Partial {
		shown++
		add(shown, latest.Verdict)
	}

	r.Partial = !rs.Done
	r.Repeats = fmt.Sprintf("Runs: %d passed, %d failed, %d planned. This page shows run %d.", passed, len(rs.Finished)-passed, rs.Total, shown)
	return &r
}
