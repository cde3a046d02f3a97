package jsonschema

import (
	"regexp"
	"slices"

	"github.com/streambus/streambus/internal/pattern"
	"github.com/streambus/streambus/wire/schema/compat"
)

const openRemedy = `set the compatibility policy LENIENT, or start from a schema with "additionalProperties": false`

func (k *checker) object(r *node, w writer) (reasons []compat.Reason) {
	for _, name := range sorted(k, r.required) {
		k.Spend(len(w.nodes))
		if !w.requires(name) && !(k.relaxed() && r.properties[name] != nil && r.properties[name].hasDefault) {
			reasons = k.Add(reasons, name, k.Fail("REQUIRED_ATTRIBUTE_ADDED",
				k.Pick("the property is now required", "the property is no longer required"),
				k.Pick(`remove it from "required"`, `keep it in "required"`)))
		}
	}
	names := map[string]bool{}
	for _, n := range append([]*node{r}, w.nodes...) {
		for _, name := range slices.Concat(sorted(k, n.properties), sorted(k, n.required)) {
			names[name] = true
		}
	}
	for _, name := range sorted(k, names) {
		reasons = k.Add(reasons, name, k.named(r, w, name))
	}
	for _, expression := range sorted(k, r.patterns) {
		reasons = k.Add(reasons, expression, k.accepts(r.patterns[expression], k.others(w, region{nil, r, expression, true})))
	}
	if others := k.others(w, region{reader: r}); r.additional == nothing && others.types != 0 {
		reasons = k.Add(reasons, "", k.narrowed("ADDITIONAL_PROPERTIES_REMOVED", "additionalProperties", false, true))
	} else {
		reasons = k.Add(reasons, "additionalProperties", k.accepts(r.additional, others))
	}
	for _, d := range r.dependencies {
		if k.property(w, d.property).types == 0 {
			continue
		}
		with := writer{w.nodes, objectType, w.taken}
		for _, n := range w.nodes {
			for i := 0; i < len(n.dependencies) && k.Spend(1+len(d.property)/64); i++ {
				if n.dependencies[i].property == d.property {
					with = k.and(with, n.dependencies[i].schema)
				}
			}
		}
		if len(k.accepts(d.schema, with)) > 0 {
			reasons = k.Add(reasons, d.property, k.undecided("DEPENDENCY_ADDED", "dependencies"))
		}
	}
	return reasons
}

// named checks a property that the reader or the writer names.
func (k *checker) named(r *node, w writer, name string) (reasons []compat.Reason) {
	value := k.property(w, name)
	for _, schema := range k.applicable(r, name, true) {
		reasons = k.Add(reasons, "", k.accepts(schema, value))
	}
	switch {
	case len(reasons) == 0:
	case len(value.nodes) == 0 && r.properties[name] != nil && !w.some(func(n *node) bool { return n.properties[name] != nil }):
		return k.Fail("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", k.Pick(
			"the property is new, and the earlier version allowed it to have any value",
			"the property was removed, so it can now have any value"), openRemedy)
	case r.properties[name] == nil && r.additional == nothing && len(r.patterns) == 0:
		return k.Fail("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", k.Pick(
			"the property was removed, and additional properties are not allowed",
			"the property is new, and the earlier version allows no additional properties"),
			k.Pick("keep the property as an optional one", "use a BACKWARD level"))
	}
	return reasons
}

// applicable returns the schemas of n that apply to a property. Those that only may apply, because a pattern cannot be
// evaluated, are included if possibly is set.
func (k *checker) applicable(n *node, name string, possibly bool) (schemas []*node) {
	k.Spend(1 + len(name)/64)
	declared, unknown := n.properties[name] != nil, false
	if declared {
		schemas = append(schemas, n.properties[name])
	}
	for _, expression := range sorted(k, n.patterns) {
		matched, known := k.match(expression, name)
		if matched || !known && possibly {
			schemas = append(schemas, n.patterns[expression])
		}
		declared, unknown = declared || matched, unknown || !known
	}
	if !declared && (possibly || !unknown) && n.additional != anything {
		schemas = append(schemas, n.additional)
	}
	return schemas
}

// property returns what w can write in a property.
func (k *checker) property(w writer, name string) writer {
	var schemas []*node
	declared := !k.Lenient || w.requires(name)
	for _, n := range w.nodes {
		schemas = append(schemas, k.applicable(n, name, false)...)
		declared = declared || len(k.applicable(n, name, true)) > 0
	}
	if !declared {
		return writer{}
	}
	return k.writer(schemas...)
}

// region is a set of the properties that nobody names: those that match one of the reader's patterns, or those that
// match none.
type region struct {
	writer, reader *node
	pattern        string
	matching       bool
}

// others returns what w can write in the properties of a region.
func (k *checker) others(w writer, g region) writer {
	var schemas []*node
	for _, n := range w.nodes {
		k.Spend(1 + len(g.pattern)/64)
		if g.matching && n.patterns[g.pattern] != nil {
			schemas = append(schemas, n.patterns[g.pattern])
			continue
		}
		g.writer = n
		if k.regions[g] == nil {
			k.regions[g] = k.choice(g)
		}
		if k.regions[g] != anything {
			schemas = append(schemas, k.regions[g])
		}
	}
	if k.Lenient && len(schemas) == 0 {
		return writer{}
	}
	return k.writer(schemas...)
}

// choice returns a schema for any of the writer's schemas that can apply in a region.
func (k *checker) choice(g region) *node {
	var options []*node
	for _, expression := range sorted(k, g.writer.patterns) {
		if g.matching || g.reader.patterns[expression] == nil {
			options = append(options, g.writer.patterns[expression])
		}
	}
	if len(options) == 0 {
		return g.writer.additional
	}
	if !k.Lenient || g.writer.additional != anything {
		options = append(options, g.writer.additional)
	}
	n := newNode(allTypes)
	n.any = options
	return n
}

// compiledPattern is a regular expression; re is nil if it is too large, or uses features such as lookahead.
type compiledPattern struct {
	re   *regexp.Regexp
	size int
}

const maxPattern = 1000

func (k *checker) match(expression, s string) (matched, known bool) {
	if len(expression) > maxPattern || k.Exhausted() {
		return false, false
	}
	p := k.patterns[expression]
	if p == nil {
		p = &compiledPattern{}
		k.patterns[expression] = p
		parsed, err := pattern.Parse(expression, pattern.MaxBytes)
		if k.Spend(64*len(expression)+int(parsed.Bytes/16)) && err == nil {
			p.size = parsed.Instructions
			p.re, _ = parsed.Compile()
		}
	}
	if p.re == nil || !k.Spend(1+p.size*len(s)/16) {
		return false, false
	}
	return p.re.MatchString(s), true
}

var different = []compat.Reason{{}}

// same reports whether two schemas have the same constraints, whatever their annotations.
func (k *checker) same(a, b *node) bool {
	if a == b {
		return true
	}
	if a.types != b.types || a.sizes != b.sizes || a.unique != b.unique || len(a.properties) != len(b.properties) || !k.Enter(4) {
		return false
	}
	defer k.Leave()
	return nil == k.equal.prove([2]*node{a, b}, func() []compat.Reason {
		k.Spend(compat.MemoSteps)
		sameLists := func(a, b []*node) bool { return k.Spend(len(a)) && slices.EqualFunc(a, b, k.same) }
		sameBound := func(a, b bound) bool { return a.implies(b, 1) && b.implies(a, 1) }
		sameDependency := func(a, b dependency) bool {
			return k.Spend(1+len(a.property)/64) && a.property == b.property && k.same(a.schema, b.schema)
		}
		if k.Spend(len(a.pattern)/256) && a.pattern == b.pattern && (a.values == nil) == (b.values == nil) &&
			sameKeys(k, a.values, b.values) && sameKeys(k, a.required, b.required) &&
			sameBound(a.min, b.min) && sameBound(a.max, b.max) && sameBound(bound{value: a.multiple}, bound{value: b.multiple}) &&
			k.sameMaps(a.properties, b.properties) && k.sameMaps(a.patterns, b.patterns) && k.same(a.additional, b.additional) &&
			sameLists(a.prefix, b.prefix) && k.same(a.items, b.items) &&
			sameLists(a.all, b.all) && sameLists(a.any, b.any) && sameLists(a.one, b.one) && sameLists(a.not, b.not) &&
			slices.EqualFunc(a.dependencies, b.dependencies, sameDependency) && slices.EqualFunc(a.opaque, b.opaque, k.sameOpaque) {
			return nil
		}
		return different
	})
}

func sameKeys[V any](k *checker, a, b map[string]V) bool {
	return len(a) == len(b) && !slices.ContainsFunc(sorted(k, a), func(key string) bool { _, ok := b[key]; return !ok })
}

func (k *checker) sameMaps(a, b map[string]*node) bool {
	return len(a) == len(b) &&
		!slices.ContainsFunc(sorted(k, a), func(key string) bool { return b[key] == nil || !k.same(a[key], b[key]) })
}

func (k *checker) sameOpaque(a, b opaque) bool {
	return k.Spend(1+len(a.text)/256) && a.keyword == b.keyword && a.text == b.text && a.counts == b.counts &&
		slices.EqualFunc(a.children, b.children, k.same)
}
