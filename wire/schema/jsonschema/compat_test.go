package jsonschema

import (
	"encoding/json"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/schema/compat"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "seed of TestCompatibleMeansValid")
	pairsFlag = flag.Int("pairs", testenv.Rounds(500, 50_000), "pairs of schemas in TestCompatibleMeansValid")
)

// generator draws schemas and documents from a small vocabulary, so that they often meet.
type generator struct{ *rand.Rand }

func pick[T any](g generator, options ...T) T { return options[g.IntN(len(options))] }

func (g generator) name() string { return pick(g, "a", "b", "ab", "c") }

func (g generator) document(depth int) any {
	switch kind := g.IntN(4); {
	case kind == 0 && depth > 0:
		list := []any{}
		for range g.IntN(4) {
			list = append(list, g.document(depth-1))
		}
		return list
	case kind <= 2 && depth > 0 && g.IntN(4) > 0:
		o := object{}
		for range g.IntN(4) {
			o[pick(g, g.name(), g.name(), "z", "az")] = g.document(depth - 1)
		}
		return o
	}
	return pick[any](g, nil, true, false, -1, 0, 1, 2, 3, 4, 0.5, 1.5, "", "a", "b", "ab", "abc", object{}, []any{})
}

func (g generator) schema(depth int) any {
	if g.IntN(12) == 0 {
		return g.IntN(2) == 0
	}
	o := object{}
	for range 1 + g.IntN(3) {
		g.addKeyword(o, depth)
	}
	return o
}

func (g generator) addKeyword(o object, depth int) {
	kind := func() any {
		return pick(g, "null", "boolean", "integer", "number", "string", "array", "object", "object")
	}
	sub := func() any { return g.schema(depth - 1) }
	options := 9
	if depth > 0 {
		options = 22
	}
	switch g.IntN(options) {
	case 0, 1:
		o["type"] = pick(g, kind(), kind(), any([]any{"null", pick(g, "integer", "string", "object")}))
	case 2:
		o["enum"] = pick(g, []any{1, "a"}, []any{1, 2, 0.5}, []any{"a", "ab", nil}, []any{true, false}, []any{object{}, "b"})
	case 3:
		o["const"] = g.document(0)
	case 4:
		o[pick(g, "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum")] = pick[any](g, -1, 0, 0.5, 1, 2)
	case 5:
		o[pick(g, "min", "max")+pick(g, "Length", "Items", "Properties", "Contains")] = g.IntN(3)
	case 6:
		o["multipleOf"], o["uniqueItems"] = pick[any](g, 0.5, 1, 2), g.IntN(2) == 0
	case 7:
		o["pattern"] = pick(g, "^a", "b$")
	case 8:
		o["required"] = []any{g.name()}
	case 9, 10, 11:
		o["properties"] = object{g.name(): sub(), g.name(): sub()}
	case 12:
		o["additionalProperties"] = pick(g, false, sub())
	case 13:
		o["patternProperties"] = object{pick(g, "^a", "b$", "z"): sub()}
	case 14:
		o["items"] = pick(g, sub(), any(object{"$ref": "#"}))
	case 15:
		o["prefixItems"] = []any{sub()}
	case 16, 17:
		o[pick(g, "allOf", "anyOf", "oneOf", "oneOf")] = []any{sub(), sub()}
	case 18:
		o[pick(g, "not", "not", "contains", "propertyNames", "unevaluatedProperties", "unevaluatedItems")] = sub()
	case 19:
		o["if"], o[pick(g, "then", "else")] = sub(), sub()
	case 20:
		o["dependentRequired"], o["dependentSchemas"] = object{g.name(): []any{g.name()}}, object{g.name(): sub()}
	case 21:
		o["properties"] = object{g.name(): object{"$ref": "#"}, g.name(): sub()}
	}
}

// mutate returns a copy of a schema with one keyword added, replaced or removed, at any depth.
func (g generator) mutate(v any) any {
	o, ok := v.(object)
	if !ok || len(o) == 0 || o["$ref"] != nil { // contrary to draft 7, the validator applies a const beside a $ref
		return g.schema(1)
	}
	o = maps.Clone(o)
	key := pick(g, slices.Sorted(maps.Keys(o))...)
	switch child := o[key]; {
	case g.IntN(4) == 0:
		delete(o, key)
	case key == "properties" || key == "patternProperties":
		members := maps.Clone(child.(object))
		name := pick(g, slices.Sorted(maps.Keys(members))...)
		members[name], o[key] = g.mutate(members[name]), members
	case key == "allOf" || key == "anyOf" || key == "oneOf":
		branches := slices.Clone(child.([]any))
		branches[0], o[key] = g.mutate(branches[0]), branches
	case key == "items" || key == "not" || key == "additionalProperties" || key == "contains" || key == "then" ||
		key == "propertyNames" || key == "unevaluatedProperties":
		o[key] = g.mutate(child)
	default:
		g.addKeyword(o, 1)
	}
	return o
}

// Whenever the check finds a reader compatible, an independent validator agrees on every sample document.
func TestCompatibleMeansValid(t *testing.T) {
	seed := testenv.Seed(*seedFlag)
	t.Logf("-seed=%d", seed)
	g := generator{rand.New(rand.NewPCG(seed, 0))}
	parse := func(v any, draft string) *Schema {
		if o, ok := v.(object); ok {
			o["$schema"] = draft
		}
		text, _ := json.Marshal(v)
		s, err := Parse(text, nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return s
	}
	compatible, accepted := 0, 0
	for range *pairsFlag {
		first := g.schema(2)
		draft := func() string {
			return pick(g, "http://json-schema.org/draft-07/schema#", "https://json-schema.org/draft/2020-12/schema")
		}
		a := draft()
		writer, reader := parse(first, a), parse(pick(g, g.mutate(first), g.mutate(g.mutate(first)), g.schema(1)), pick(g, a, a, draft()))
		if g.IntN(2) == 0 {
			writer, reader = reader, writer
		}
		if reader.Reads(&compat.Check{}, writer) != nil {
			continue
		}
		compatible++
		writes, err1 := writer.NewEncoder()
		reads, err2 := reader.NewEncoder()
		if err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}
		for range 60 {
			document := g.document(2)
			text, _ := json.Marshal(document)
			if _, err := writes.Append(nil, text); err != nil {
				continue
			}
			accepted++
			if _, err := reads.Append(nil, text); err != nil {
				t.Fatalf("reader %s\nis compatible with writer %s\nbut rejects %s: %v", reader.Canonical(), writer.Canonical(), text, err)
			}
		}
	}
	t.Logf("%d of %d pairs are compatible, with %d documents", compatible, *pairsFlag, accepted)
	if compatible < *pairsFlag/4 || accepted < 10*compatible {
		t.Error("too few for the test to mean much")
	}
}
