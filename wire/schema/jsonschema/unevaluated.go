package jsonschema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// The keywords unevaluatedProperties and unevaluatedItems apply to what no other schema of the same value has evaluated.
// The parser lowers them to additionalProperties and items, beside a list of all that those schemas declare. That is
// exact unless a schema that applies only to some values evaluates something. The lowered node then accepts too much, and
// keeps the keyword as an opaque one.

// side tells the two keywords apart.
type side int

const (
	propertySide side = iota
	itemSide
)

var sides = [...]struct {
	keyword string
	applies types
}{{"unevaluatedProperties", objectType}, {"unevaluatedItems", arrayType}}

// rest is one such keyword.
type rest struct {
	of, schema *node
	side       side
}

func (k *keywords) readUnevaluated() {
	for i, s := range sides {
		if schema := k.schema(s.keyword); k.has(s.keyword) && !k.n.evaluatesRest[i] {
			k.n.evaluatesRest[i] = true
			k.p.rests = append(k.p.rests, rest{k.n, schema, side(i)})
		}
	}
}

// evaluation is what the schemas of one value may evaluate.
type evaluation struct {
	names, patterns []string
	prefix          int
	all             bool
	uncertain       bool   // some of it is evaluated only for some values
	outline         []byte // what tells two such evaluations apart, although their schemas accept the same values
}

// lowerUnevaluated lowers the keywords within a budget that is in proportion to the schema. The others stay opaque.
func (p *parser) lowerUnevaluated() {
	budget := 4096 + 4*len(p.queue)
	evaluations := make([]evaluation, len(p.rests))
	for i, r := range p.rests { // before any node changes
		evaluations[i] = r.evaluation(&budget)
	}
	for i, r := range p.rests {
		if r.schema != anything {
			r.lower(evaluations[i])
		}
	}
}

func (r rest) evaluation(budget *int) (e evaluation) {
	mayEvaluate := func(o opaque) bool { return o.keyword == "$ref" || o.keyword == "contains" && r.side == itemSide }
	seen := map[*node]bool{}
	certain, possible := []*node{r.of}, []*node(nil)
	for len(certain)+len(possible) > 0 {
		queue, isCertain := &possible, len(certain) > 0
		if isCertain {
			queue = &certain
		}
		n := (*queue)[0]
		*queue = (*queue)[1:]
		if seen[n] {
			continue
		}
		branches := slices.Concat(n.any, n.one, n.conditional)
		*budget -= 1 + len(n.all) + len(branches)
		if n != r.of {
			*budget -= len(n.properties) + len(n.patterns) + len(n.prefix)
		}
		if *budget < 0 {
			return evaluation{all: true, uncertain: true}
		}
		seen[n], *queue = true, append(*queue, n.all...)
		possible = append(possible, branches...)
		if n != r.of && e.add(n, r.side) && !isCertain {
			e.uncertain = true
		}
		if slices.ContainsFunc(n.opaque, mayEvaluate) {
			e.all, e.uncertain = true, true
		}
		e.outline = fmt.Append(e.outline, n.evaluatesRest[r.side])
	}
	return e
}

// add adds what n evaluates itself, and reports whether there is any.
func (e *evaluation) add(n *node, s side) bool {
	e.all = e.all || n.evaluatesRest[s]
	if s == itemSide {
		e.prefix = max(e.prefix, len(n.prefix))
		return n.evaluatesRest[s] || len(n.prefix) > 0
	}
	e.names, e.patterns = slices.AppendSeq(e.names, maps.Keys(n.properties)), slices.AppendSeq(e.patterns, maps.Keys(n.patterns))
	return n.evaluatesRest[s] || len(n.properties)+len(n.patterns) > 0
}

func (r rest) lower(e evaluation) {
	n := r.of
	if e.uncertain {
		n.opaque = append(n.opaque, opaque{keyword: sides[r.side].keyword, applies: sides[r.side].applies, text: string(e.outline),
			children: []*node{r.schema}})
	}
	switch {
	case e.all:
	case r.side == itemSide:
		for n.items = r.schema; len(n.prefix) < e.prefix; {
			n.prefix = append(n.prefix, anything)
		}
	default:
		n.additional, n.properties, n.patterns = r.schema, declare(n.properties, e.names), declare(n.patterns, e.patterns)
	}
}

// declare adds the missing keys to schemas, without constraints.
func declare(schemas map[string]*node, keys []string) map[string]*node {
	for _, key := range keys {
		if schemas == nil {
			schemas = map[string]*node{}
		}
		schemas[key] = cmp.Or(schemas[key], anything)
	}
	return schemas
}
