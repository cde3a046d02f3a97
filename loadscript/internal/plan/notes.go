package plan

import (
	"fmt"
	"strings"
)

// Notes returns warnings about constructs that are valid but probably unintended.
func (p *Plan) Notes() (list []Problem) {
	required := p.judgesApplication()
	for i := range p.Scenarios {
		list = append(list, p.Scenarios[i].unsentSteps(required)...)
		list = append(list, p.Scenarios[i].shortTrends()...)
		list = append(list, p.lacksEvidence(i)...)
		for _, st := range p.Scenarios[i].Stages {
			if st.Note != "" {
				list = append(list, Problem{Pos: st.Pos, Message: st.Note, Example: `shape.curve(…, column = "NAME")`})
			}
		}
		for _, t := range p.Scenarios[i].Thresholds {
			m, _ := LookupMetric(t.Metric)
			if m.Unit == UnitPercent && strings.HasPrefix(t.Op, "<") && t.Value >= 1 && !strings.Contains(t.Expr, "%") {
				list = append(list, Problem{Pos: t.Pos, Example: fmt.Sprintf(`"%s %s 1%%"`, t.Metric, t.Op),
					Message: fmt.Sprintf("%q always passes: a number without %% is a fraction, and 1 means 100%%", t.Expr)})
			}
		}
	}
	return list
}
