package plan

// Pools returns the data that the plan's JSON omits: samples, keys and descriptor sets. The order is the same for equal
// plans.
func (p *Plan) Pools() []*[][]byte {
	var found []*[][]byte
	var value func(v *Value)
	value = func(v *Value) {
		if v == nil {
			return
		}
		if v.Kind == "pool" {
			found = append(found, &v.Pool)
		}
		if v.Schema != nil && v.Schema.Kind == "protobuf" {
			found = append(found, &v.Schema.Descriptors)
		}
		for i := range v.Fields {
			value(&v.Fields[i].Value)
		}
		for i := range v.List {
			value(&v.List[i])
		}
	}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		for j := range s.Produce {
			f := &s.Produce[j]
			value(&f.Value)
			value(f.Key.Value)
			for k := range f.Headers {
				value(&f.Headers[k].Value)
			}
			if f.Key.Kind == "file" {
				found = append(found, &f.Key.Pool)
			}
		}
		for _, f := range s.Processes() {
			value(f.Process.Value)
		}
	}
	return found
}
