package jsonschema

import (
	"slices"

	"github.com/streambus/streambus/internal/shape"
)

// Members implements shape.Layout for the documents that the schema accepts. An object is open unless the schema forbids
// other properties.
func (s *Schema) Members(path []string) (members []shape.Member, open bool) {
	search := memberSearch{open: map[memberQuery]bool{}, names: map[string]bool{}}
	open = search.visit(s.root, path)
	for name := range search.names {
		members = append(members, shape.Member{Name: name})
	}
	return members, open
}

// memberSearch collects the properties that any subschema declares at a path.
type memberSearch struct {
	names map[string]bool
	open  map[memberQuery]bool // true while a visit is in progress, which ends a cycle
}

type memberQuery struct {
	of        *node
	remaining int // elements of the path
}

// visit reports whether n allows undeclared properties at a path.
func (s *memberSearch) visit(n *node, path []string) bool {
	query := memberQuery{n, len(path)}
	if open, visited := s.open[query]; visited {
		return open
	}
	s.open[query] = true
	anyOpen := func(list []*node) (open bool) {
		for _, sub := range list {
			open = s.visit(sub, path) || open
		}
		return open
	}

	open := n.types&objectType != 0 && s.visitProperties(n, path)
	// A schema with properties describes an object, even if it has no type.
	if n.types&arrayType != 0 && (len(n.properties) == 0 || n.types != allTypes) {
		open = anyOpen(append(slices.Clone(n.prefix), n.items)) || open
	}
	for _, sub := range n.all {
		open = s.visit(sub, path) && open
	}
	for _, alternatives := range [][]*node{n.any, n.one} {
		open = (len(alternatives) == 0 || anyOpen(alternatives)) && open
	}
	anyOpen(n.conditional) // for their names
	s.open[query] = open
	return open
}

func (s *memberSearch) visitProperties(n *node, path []string) (open bool) {
	if len(path) == 0 {
		for name := range n.properties {
			s.names[name] = true
		}
	} else if property := n.properties[path[0]]; property != nil {
		return s.visit(property, path[1:])
	}
	return n.additional.types != 0 || len(n.patterns) > 0
}
