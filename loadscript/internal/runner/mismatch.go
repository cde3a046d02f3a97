package runner

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// checkSchemas makes the run invalid if a generated key, value or header violated its schema, because the load then
// differs from the script. The clients must have stopped.
func (s *scenario) checkSchemas() {
	var total int64
	var first error
	add := func(topic string, generators ...*gen.Values) {
		for _, g := range generators {
			n, err := g.Mismatches()
			total += n
			if first == nil && err != nil {
				first = fmt.Errorf("topic %s: %w", topic, err)
			}
		}
	}
	for _, sh := range s.shards {
		add(sh.flow.Topic.Name, sh.generators.Values, sh.generators.Keys.Generator())
		add(sh.flow.Topic.Name, sh.generators.Headers...)
	}
	for _, f := range s.consumers {
		if f.process != nil {
			add(f.plan.Process.To.Name, f.process.values)
		}
	}
	if total > 0 {
		s.outcome.Findings = append(s.outcome.Findings, report.Finding{
			Name: "generated values match their schema", Required: "all",
			Measured: fmt.Sprintf("%d replaced by an earlier value; %v", total, first),
		})
	}
}
