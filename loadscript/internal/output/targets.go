package output

import (
	"fmt"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// targetRow is a target as the summary and the page show it.
type targetRow struct{ Name, Measured, Outcome, Detail, Class string }

func targetRows(s *report.Scenario) (list []targetRow) {
	for _, t := range s.Targets {
		row := targetRow{Name: t.Label(), Measured: t.Shown, Outcome: "met", Detail: t.Detail, Class: "ok"}
		switch {
		case t.Skipped:
			row.Outcome, row.Class = "unknown", "info"
		case !t.Pass:
			row.Outcome, row.Class = "missed", "warn"
		}
		list = append(list, row)
	}
	return list
}

// targets prints each target of a scenario as met or missed.
func (t *textWriter) targets(s *report.Scenario, prefix string) {
	paint := map[string]func(string) string{"ok": t.paint.good, "info": t.paint.dim, "warn": t.paint.warn}
	list := columns.Table{Indent: "  ", Right: []int{2}}
	for _, row := range targetRows(s) {
		outcome := paint[row.Class](row.Outcome)
		if row.Detail != "" {
			outcome += " (" + row.Detail + ")"
		}
		list.Add("target", prefix+row.Name, row.Measured, outcome)
	}
	t.b.WriteString(list.Render(t.width))
	t.blank()
}

// targetTally counts the run's missed targets. It returns "" if the run has no targets.
func targetTally(r *report.Results) string {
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
