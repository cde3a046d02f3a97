package plan

// Pools returns the data that the plan's JSON omits: samples, keys, descriptor sets and the sources of streamed files. The
// order is the same for equal plans.
func (p *Plan) Pools() []*[][]byte {
	var found []*[][]byte
	visitSchema := func(s *Schema) {
		if s != nil && s.Kind == "protobuf" {
			found = append(found, &s.Descriptors)
		}
	}
	visit := func(v *Value) {
		if v.File != nil {
			found = append(found, &v.File.Source)
		} else if v.Kind == ValuePool {
			found = append(found, &v.Pool)
		}
		visitSchema(v.Schema)
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		for _, v := range s.Generators() {
			v.Walk(visit)
		}
		for _, c := range s.Consume {
			visitSchema(c.Schema)
		}
		for _, r := range s.AllReplies() {
			visitSchema(r.Schema)
		}
	}
	return found
}
