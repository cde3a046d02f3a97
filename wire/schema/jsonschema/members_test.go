package jsonschema

import (
	"slices"
	"strings"
	"testing"
)

func TestMembers(t *testing.T) {
	const a, b = `{"properties": {"a": {}}, "additionalProperties": false}`, `{"properties": {"b": {}}, "additionalProperties": false}`
	for _, c := range []struct {
		schema, path, names string
		open                bool
	}{
		{a, "", "a", false},
		{a, "a", "", true},
		{`{"properties": {"a": {}}}`, "", "a", true},
		{`{"properties": {"x": {"type": "array", "items": ` + a + `}}}`, "x", "a", false},
		{`{"properties": {"a": {}}, "patternProperties": {"^x": {}}, "additionalProperties": false}`, "", "a", true},
		{`{"oneOf": [` + a + `, ` + b + `, {"type": "null"}]}`, "", "a b", false},
		{`{"anyOf": [` + a + `, {"type": "object"}]}`, "", "a", true},
		{`{"$ref": "#/definitions/a", "definitions": {"a": ` + a + `}}`, "", "a", false},
		{`{"properties": {"next": {"$ref": "#"}}, "additionalProperties": false}`, "next next", "next", false},
		{`{"type": "array", "items": {"$ref": "#"}}`, "", "", true},
	} {
		s, err := Parse([]byte(c.schema), nil)
		if err != nil {
			t.Fatal(err)
		}
		members, open := s.Members(strings.Fields(c.path))
		var names []string
		for _, m := range members {
			names = append(names, m.Name)
		}
		slices.Sort(names)
		if strings.Join(names, " ") != c.names || open != c.open {
			t.Errorf("%s at %q: %v, open %t; want %q, %t", c.schema, c.path, names, open, c.names, c.open)
		}
	}
}
