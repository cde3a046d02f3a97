package avro

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
)

// Canonical returns JSON that is the same for all spellings of a schema. Unlike the specification's Parsing Canonical
// Form, it keeps defaults, docs, aliases, logical types and other properties.
func (s *Schema) Canonical() []byte {
	c := canonical{s, map[*node]bool{}}
	return jsontext.AppendCanonical(nil, c.value(s.root))
}

type canonical struct {
	schema  *Schema
	written map[*node]bool
}

func (c canonical) value(t *node) any {
	if t.name != "" && (c.written[t] || t.owner != c.schema) {
		return t.name
	}
	c.written[t] = true
	if t.kind == "union" {
		return list(t.branches, c.value)
	}
	v := object(t.attributes, t.name, t.aliases, t.kind)
	switch t.kind {
	case "record":
		v["fields"] = list(t.fields, func(f field) any { return object(f.attributes, f.name, f.aliases, c.value(f.of)) })
	case "enum":
		v["symbols"] = list(t.symbols, text)
	case "array":
		v["items"] = c.value(t.items)
	case "map":
		v["values"] = c.value(t.items)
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
