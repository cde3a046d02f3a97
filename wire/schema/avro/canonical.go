package avro

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
)

// Canonical returns the schema with sorted keys and full names, and with each type defined at its first use. Unlike the
// specification's Parsing Canonical Form, it keeps defaults, docs, aliases, logical types and other properties.
func (s *Schema) Canonical() []byte {
	c := canonical{s, map[*node]bool{}}
	return jsontext.AppendCanonical(nil, c.value(s.root, ""))
}

type canonical struct {
	schema  *Schema
	written map[*node]bool
}

func (c canonical) value(t *node, namespace string) any {
	if t.name != "" && (c.written[t] || t.owner != c.schema) {
		return t.name
	}
	c.written[t] = true
	v := object(t.attributes, t.name, t.aliases, t.kind)
	if t.name != "" {
		if namespace != "" && namespaceOf(t.name) == "" {
			v["namespace"] = ""
		}
		namespace = namespaceOf(t.name)
	}
	inner := func(t *node) any { return c.value(t, namespace) }
	return t.complete(v, inner, func(f field) any { return object(f.attributes, f.name, f.aliases, inner(f.of)) })
}

// complete adds what is inside t to the object v, and returns the shortest JSON form of the result.
func (t *node) complete(v map[string]any, inner func(*node) any, member func(field) any) any {
	switch t.kind {
	case "union":
		return list(t.branches, inner)
	case "record":
		v["fields"] = list(t.fields, member)
	case "enum":
		v["symbols"] = list(t.symbols, text)
	case "array":
		v["items"] = inner(t.items)
	case "map":
		v["values"] = inner(t.items)
	}
	if len(v) == 1 {
		return t.kind
	}
	return v
}

func object(attributes map[string]any, name string, aliases map[string]bool, of any) map[string]any {
	v := map[string]any{"type": of}
	maps.Copy(v, attributes)
	if name != "" {
		v["name"] = name
	}
	if len(aliases) > 0 {
		v["aliases"] = list(slices.Sorted(maps.Keys(aliases)), text)
	}
	return v
}

func text(s string) any { return s }

func list[T any](items []T, convert func(T) any) []any {
	out := make([]any, len(items))
	for i, item := range items {
		out[i] = convert(item)
	}
	return out
}
