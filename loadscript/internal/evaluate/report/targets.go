package report

import (
	"fmt"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
)

// targets prints each target of a scenario as met or missed.
func (t *textWriter) targets(s *Scenario, prefix string) {
	list := columns.Table{Indent: "  ", Right: []int{2}}
	for _, target := range s.Targets {
		outcome := t.paint.good("met")
		switch {
		case target.Skipped:
			outcome = t.paint.dim("unknown")
		case !target.Pass:
			outcome = t.paint.warn("missed")
		}
		if target.Detail != "" {
			outcome += " (" + target.Detail + ")"
		}
		list.Add("target", prefix+target.Label(), target.Shown, outcome)
	}
	t.b.WriteString(list.Render(t.width))
	t.blank()
}

// targetTally counts the run's missed targets. It returns "" if the run has no targets.
func (r *Results) targetTally() string {
	var all, missed, unknown int
	for i := range r.Scenarios {
		for _, t := range r.Scenarios[i].Targets {
			all++
			if t.Skipped {
				unknown++
			} else if !t.Pass {
				missed++
			}
		}
	}
	if all == 0 {
		return ""
	}
	tally := fmt.Sprintf("%d of %s missed", missed, text.Plural(all, "target"))
	if unknown > 0 {
		tally += fmt.Sprintf(", %d not measured", unknown)
	}
	return tally
}
