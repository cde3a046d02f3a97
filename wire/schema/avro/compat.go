package avro

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema/compat"
)

// Reads returns why s cannot read all data written with writer, by the specification's schema resolution. As in Apache
// Avro, logical types play no part, and a field's default counts even if it is invalid.
func (s *Schema) Reads(c *compat.Check, writer *Schema) []compat.Reason {
	r := resolver{c, map[[2]*node][]compat.Reason{}}
	return r.resolve(s.root, writer.root)
}

type resolver struct {
	*compat.Check
	results map[[2]*node][]compat.Reason // of pairs of records; a pair in progress counts as compatible
}

// promotions lists the other types that each primitive type can read.
var promotions = map[string][]string{
	"long": {"int"}, "float": {"int", "long"}, "double": {"int", "long", "float"}, "bytes": {"string"}, "string": {"bytes"},
}

func (r resolver) resolve(reader, writer *node) (reasons []compat.Reason) {
	if !r.Enter(1 + len(reader.name)/64) {
		return nil
	}
	defer r.Leave()
	switch {
	case writer.kind == "union":
		for _, b := range writer.branches {
			reasons = r.Add(reasons, "", r.resolve(reader, b))
		}
		return reasons
	case reader.kind == "union":
		return r.branch(reader, writer)
	case !matches(reader, writer) && reader.kind == writer.kind:
		return r.Fail("NAME_MISMATCH", r.Changed("the type's name", reader.name, writer.name),
			r.Pick(fmt.Sprintf(`keep the name, or add "aliases": [%.100q]`, writer.name), "keep the name"))
	case !matches(reader, writer):
		return r.Fail("TYPE_MISMATCH", r.Changed("the type", reader, writer),
			"keep the type, and put the new type in a new field with a default")
	}
	switch reader.kind {
	case "array":
		return r.Add(nil, "items", r.resolve(reader.items, writer.items))
	case "map":
		return r.Add(nil, "values", r.resolve(reader.items, writer.items))
	case "fixed":
		if reader.size != writer.size {
			return r.Fail("FIXED_SIZE_MISMATCH", r.Changed("the size", reader.size, writer.size), "keep the size")
		}
	case "enum":
		return r.enum(reader, writer)
	case "record":
		pair := [2]*node{reader, writer}
		if _, known := r.results[pair]; !known && r.Spend(compat.MemoSteps) {
			r.results[pair] = nil
			r.results[pair] = r.record(reader, writer)
		}
		return r.results[pair]
	}
	return nil
}

// matches reports whether two types other than unions correspond, without looking inside them.
func matches(reader, writer *node) bool {
	if reader.kind != writer.kind {
		return slices.Contains(promotions[reader.kind], writer.kind)
	}
	return shortName(reader.name) == shortName(writer.name) || reader.aliases[writer.name]
}

// branch looks for a branch of the reader's union that reads the writer. If a branch corresponds to the writer but
// conflicts with it, that conflict is the more useful reason.
func (r resolver) branch(reader, writer *node) (reasons []compat.Reason) {
	for _, b := range reader.branches {
		if !r.Spend(1 + (len(b.name)+len(writer.name))/64) {
			return nil
		}
		if b.kind == "union" || matches(b, writer) {
			if reasons = r.resolve(b, writer); len(reasons) == 0 {
				return nil
			}
		}
	}
	if len(reasons) > 0 {
		return reasons
	}
	return r.Fail("MISSING_UNION_BRANCH", fmt.Sprintf(r.Pick("the union no longer accepts %v", "%v is new here"), writer),
		r.Pick("keep that type in the union", "put the new type in a new field"))
}

func (r resolver) enum(reader, writer *node) []compat.Reason {
	if reader.hasDefaultSymbol() {
		return nil
	}
	var missing []string
	for _, symbol := range writer.symbols {
		if !r.Spend(1 + len(symbol)/64) {
			return nil
		}
		if _, ok := reader.index[symbol]; !ok && len(missing) < 10 {
			missing = append(missing, fmt.Sprintf("%.100s", symbol))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return r.Fail("MISSING_ENUM_SYMBOLS", r.Pick("the enum lost ", "the enum gained ")+strings.Join(missing, ", "),
		r.Pick(`keep the symbols, or give the enum a "default"`, `first register a version in which the enum has a "default"`))
}

func (r resolver) record(reader, writer *node) (reasons []compat.Reason) {
	for _, f := range reader.fields {
		if !r.Spend(1 + len(f.aliases) + len(f.name)/64) {
			return nil
		}
		var found []compat.Reason
		switch sources := writer.sources(f); {
		case len(sources) > 1:
			found = r.Fail("AMBIGUOUS_ALIAS", "the field's name and aliases match several fields",
				r.Pick("remove an alias", "use only one of these names"))
		case len(sources) == 1:
			found = r.resolve(f.of, sources[0])
		case f.fallback == nil:
			found = r.Fail("READER_FIELD_MISSING_DEFAULT_VALUE",
				r.Pick("the field is new and has no default", "the field was removed but had no default"),
				r.Pick(`add a "default", or if the field was renamed, list its old name in "aliases"`,
					`keep the field, or first register a version that gives it a "default"`))
		}
		reasons = r.Add(reasons, f.name, found)
	}
	return reasons
}

// sources returns the types of the record's fields that have the name or an alias of f.
func (t *node) sources(f field) (types []*node) {
	if i, ok := t.index[f.name]; ok {
		types = append(types, t.fields[i].of)
	}
	for alias := range f.aliases {
		if i, ok := t.index[alias]; ok && alias != f.name {
			types = append(types, t.fields[i].of)
		}
	}
	return types
}
