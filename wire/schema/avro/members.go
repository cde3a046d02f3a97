package avro

import "github.com/streambus/streambus/internal/shape"

// Members implements shape.Layout for the documents that Decode writes.
func (s *Schema) Members(path []string) (members []shape.Member, open bool) {
	types := map[*node]bool{s.root: true} // a union lets a path lead to several
	for _, want := range path {
		next := map[*node]bool{}
		for t := range types {
			t.eachMember(func(name string, of *node) {
				if of != nil && (name == want || name == anyName) {
					next[of] = true
				}
			})
		}
		types = next
	}
	for t := range types {
		t.eachMember(func(name string, _ *node) {
			if name == anyName {
				open = true
			} else {
				members = append(members, shape.Member{Name: name})
			}
		})
	}
	return members, open
}

// anyName stands for the keys of a map.
const anyName = ""

// eachMember visits the members that a decoded value of the type, or its items, can have. of is nil for a part of a duration.
func (t *node) eachMember(visit func(name string, of *node)) {
	switch {
	case t.logical == "duration":
		for _, part := range durationParts {
			visit(part, nil)
		}
	case t.kind == "record":
		for _, f := range t.fields {
			visit(f.name, f.of)
		}
	case t.kind == "map":
		visit(anyName, t.items)
	case t.kind == "array":
		t.items.eachMember(visit)
	case t.kind == "union":
		for _, b := range t.branches {
			if b.accepts()&t.ambiguous == 0 {
				b.eachMember(visit)
			} else {
				visit(b.typeName(), b)
			}
		}
	}
}
