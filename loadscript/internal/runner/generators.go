package runner

import (
	"cmp"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// checkGenerators makes the run invalid if a generated key, value or header violated its schema, or a file became
// unreadable, because the load then differs from the script. The clients must have stopped.
func (s *scenario) checkGenerators() {
	var mismatches int64
	var first, unreadable error
	for _, g := range s.Generators {
		unreadable = cmp.Or(unreadable, g.Values.Err())
		for _, values := range append([]*gen.Values{g.Values}, g.Others...) {
			n, err := values.Mismatches()
			mismatches += n
			if first == nil && err != nil {
				first = fmt.Errorf("topic %s: %w", g.Topic, err)
			}
		}
	}

	if mismatches > 0 {
		s.Outcome.Findings = append(s.Outcome.Findings, report.Finding{
			Name: "generated values match their schema", Required: "all",
			Measured: fmt.Sprintf("%d replaced by an earlier value; %v", mismatches, first),
		})
	}
	if unreadable != nil {
		s.Outcome.Findings = append(s.Outcome.Findings,
			report.Finding{Name: "data files can be sent", Required: "throughout the load", Measured: unreadable.Error()})
	}
}
