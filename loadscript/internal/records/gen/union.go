package gen

import (
	"bytes"
	"slices"

	"github.com/streambus/streambus/internal/shape"
)

// A sampled Avro union names some of its branches, as in {"long": 7}. The name is for the encoder, so a field of the
// document is read as if it were not there.

// branchNames returns the names that can wrap the root and the value after each step of a path, or nil if there are
// none.
func branchNames(root *node, path []string) [][]literal {
	names, found := make([][]literal, len(path)+1), false
	level := []*node{root}
	for step := range names {
		var next []*node
		for i := 0; i < len(level); i++ {
			switch n := level[i]; {
			case n.Wrapper:
				// A path can name the branch itself.
				if step == len(path) || path[step] != n.Fields[0].Name {
					names[step], found = append(names[step], n.names[0]), true
					level = appendNew(level, n.children...)
				} else {
					next = appendNew(next, n.children...)
				}
			case n.Kind == shape.Choice:
				level = appendNew(level, n.children...)
			case n.Kind == shape.Object && step < len(path):
				if f := slices.IndexFunc(n.Fields, func(f shape.Field) bool { return f.Name == path[step] }); f >= 0 {
					next = appendNew(next, n.children[f])
				}
			}
		}
		level = next
	}
	if !found {
		return nil
	}
	return names
}

func appendNew(list []*node, more ...*node) []*node {
	for _, n := range more {
		if !slices.Contains(list, n) {
			list = append(list, n)
		}
	}
	return list
}

// unionField is like rawField for a sampled document, with the result of branchNames.
func unionField(value []byte, path []string, names [][]literal) []byte {
	for i := range path {
		value = rawField(unwrap(value, names[i]), path[i:i+1])
	}
	return unwrap(value, names[len(path)])
}

// unwrap returns the value of an object's only member if that has one of the names, and otherwise value.
func unwrap(value []byte, names []literal) []byte {
	members, isObject := bytes.CutPrefix(value, []byte("{"))
	for _, name := range names {
		rest, named := bytes.CutPrefix(members, name)
		if isObject && named && len((&scanner{rest}).after()) == len("}") {
			return rest[:len(rest)-1]
		}
	}
	return value
}
