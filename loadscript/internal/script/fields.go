package script

import (
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// checkFields compares the fields that the flows read with the schemas and the generators that the script gives them. The run
// checks the schemas of a registry.
func checkFields(p *plan.Plan) (problems []plan.Problem) {
	decoders := map[*plan.Schema]gen.Decoder{}
	for i := range p.Scenarios {
		for _, use := range p.Scenarios[i].FieldUses() {
			if _, parsed := decoders[use.Schema]; !parsed {
				decoder, err := gen.NewDecoder(use.Schema)
				if err != nil { // the call that read the schema has reported it
					decoder = nil
				}
				decoders[use.Schema] = decoder
			}
			var found *plan.Problem
			switch {
			case decoders[use.Schema] != nil:
				found = use.Check(decoders[use.Schema])
			case use.Values != nil:
				found = use.CheckValues(gen.Layout(use.Values))
			}
			if found != nil && !slices.ContainsFunc(problems, func(o plan.Problem) bool { return o.Pos == found.Pos && o.Message == found.Message }) {
				problems = append(problems, *found)
			}
		}
	}
	return problems
}
