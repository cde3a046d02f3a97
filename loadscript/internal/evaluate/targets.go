package evaluate

import "github.com/streambus/streambus/loadscript/internal/report"

// targets evaluates the scenario's targets. They are apart from its thresholds, so that neither the exit code nor the
// diagnosis depends on them.
func (ev *Evaluator) targets(r *report.Scenario) (list []report.Threshold) {
	for _, t := range ev.plan.Targets {
		out := ev.Threshold(r, t)
		if out.Samples == 0 { // without evidence, a target is neither met nor missed
			out.Pass, out.Skipped, out.Detail = false, true, ""
		}
		list = append(list, out)
	}
	return list
}
