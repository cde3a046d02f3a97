package script

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A generator is drawn once per record if gen.shared made it, or if the record uses one of its fields. The latter is
// known only when the record is complete, so values carry their origin until their flow links them. If only the items
// of a list use such a generator, each item draws it once.

func buildShared(c *call) (any, error) {
	v := arg[plan.Value](c, "value")
	if v.Kind == plan.ValueEncoded {
		c.reject("value", "share the generator that the schema encodes instead", "", `gen.avro("order.avsc", gen.shared(order))`)
	}
	b := &built{table: c.table, pos: c.pos, args: c.given, value: v}
	g := c.s.newGenerator(b)
	g.shared = true
	return g, nil
}

// link completes the generators of a flow's records.
func (c *call) link(p *plan.Produce) {
	p.Headers = slices.Clone(p.Headers)
	record := p.Generators()
	for _, list := range c.s.share(record) {
		c.s.note(c.s.generators[list.Origin-1].pos, "all items of this list get the same row, because the record also uses that row "+
			"outside the list: give the items a gen.file(…) or a choice of their own, or wrap the row in gen.shared(…) to confirm that")
	}
	c.s.markLinks(p)
	c.noteIndependentUses(record)
	c.noteStrayPlaceholders(record)
	all := sharedUses(record...)
	for _, root := range record {
		root.Walk(func(v *plan.Value) {
			switch {
			case v.Kind == plan.ValueEncoded:
				c.chooseEncoding(v, all, v != root)
			case v.Shared != 0 && picksEncoded(*v):
				c.reject("value", "a gen.pick of encoded values cannot be shared: share the fields that they have in common", "",
					`id = gen.shared(gen.uuid())`)
			}
		})
	}
	p.Walk(func(v *plan.Value) { v.Origin = 0 })
	p.Key = bareKey(p.Key)
}

// markLinks gives each gen.shared of a flow, and the shared values inside it, an identity that holds across flows.
func (s *session) markLinks(p *plan.Produce) {
	p.Walk(func(v *plan.Value) {
		if v.Origin == 0 || !s.generators[v.Origin-1].shared {
			return
		}
		// What a list draws for each item needs no link, because it takes its random numbers from the linked value around it.
		var perItem []int
		v.Walk(func(v *plan.Value) {
			perItem = append(perItem, v.PerItem...)
			if v.Shared != 0 && !slices.Contains(perItem, v.Shared) {
				v.Link = s.generators[v.Origin-1].link
			}
		})
	})
}

// pruneLinks keeps only the links that several produce flows have in common: within a scenario, or in scenarios that
// name the same seed.
func (s *session) pruneLinks() {
	type link struct{ stream, id int }
	first, common := map[link]*plan.Produce{}, map[link]bool{}
	for _, sc := range s.scenarios {
		for i := range sc.Produce {
			flow := &sc.Produce[i]
			flow.Walk(func(v *plan.Value) {
				if pos, pooled := s.pooledLinks[v.Link]; pooled && v.Link != 0 {
					s.note(pos, "values from a pool do not follow a gen.shared(…) that another flow uses: remove pool")
				}
				l := link{sc.Stream, v.Link}
				first[l] = cmp.Or(first[l], flow)
				common[l] = first[l] != flow
			})
		}
	}
	for _, sc := range s.scenarios {
		for _, root := range sc.Generators() {
			root.Walk(func(v *plan.Value) {
				if !common[link{sc.Stream, v.Link}] {
					v.Link = 0
				}
			})
		}
	}
}

// chooseEncoding replaces an encoded value by its cheapest form, unless it shares values with the rest of its record.
func (c *call) chooseEncoding(v *plan.Value, recordUses map[int]int, needsJSON bool) {
	e, alone := c.s.generators[v.Origin-1].encoding, true
	for number, n := range sharedUses(v) {
		alone = alone && n == recordUses[number]
	}
	alone = alone && !v.UsesEntity()
	if e.limit == 0 {
		// Another flow may use a gen.shared too, which a pool of samples would not follow.
		v.Walk(func(v *plan.Value) { alone = alone && v.Link == 0 })
	} else if alone {
		v.Walk(func(v *plan.Value) { c.s.pooledLinks[v.Link] = c.pos })
	}
	if alone {
		*v = e.cheapest(*v, needsJSON)
	} else if e.limit > 0 && !v.Contains(plan.ValueNow) {
		c.reject("value", "values from a pool cannot be shared with the rest of the record: remove pool", "", "")
	}
}

func picksEncoded(v plan.Value) bool {
	return v.Kind == plan.ValuePick && slices.ContainsFunc(v.List, func(e plan.Value) bool { return e.Kind == plan.ValueEncoded || picksEncoded(e) })
}

// share replaces the generators of a record by copies in which the shared values are numbered. It returns the lists whose
// items repeat a row of the record, although the script has not asked for that with gen.shared.
func (s *session) share(record []*plan.Value) (repeating []*plan.Value) {
	n := numbering{origins: map[int]bool{}, done: map[*plan.Value]bool{}}
	roots := slices.Clone(record)
	for _, v := range record {
		v.Walk(func(v *plan.Value) {
			v.Fields, v.List = slices.Clone(v.Fields), slices.Clone(v.List)
			if v.Kind == plan.ValueField {
				n.origins[v.List[0].Origin] = true
			}
			// A gen.shared belongs to the record, even inside a list.
			if v.Origin != 0 && s.generators[v.Origin-1].shared {
				roots = append(roots, v)
				n.origins[v.Origin] = n.origins[v.Origin] || v.Kind != plan.ValueField
			}
		})
	}
	ofRecord, lists := n.scope(roots, map[int]int{})

	for _, list := range lists {
		if s.usesRow(list.List[0], ofRecord) {
			repeating = append(repeating, list)
		}
	}
	return repeating
}

// usesRow reports whether v contains a row that has one of the Shared numbers, outside any gen.shared.
func (s *session) usesRow(v plan.Value, numbers []int) bool {
	if v.Origin != 0 && s.generators[v.Origin-1].shared {
		return false
	}
	return (v.Kind == plan.ValuePool && slices.Contains(numbers, v.Shared)) ||
		slices.ContainsFunc(v.Fields, func(f plan.Field) bool { return s.usesRow(f.Value, numbers) }) ||
		slices.ContainsFunc(v.List, func(e plan.Value) bool { return s.usesRow(e, numbers) })
}

// numbering sets plan.Value.Shared in one record. The record and the item of each list are nested scopes, and a shared
// value belongs to the outermost one that uses it.
type numbering struct {
	origins map[int]bool // of the shared values
	done    map[*plan.Value]bool
	count   int
}

// scope numbers the roots of a scope and all within them. numbers holds those of the enclosing scopes by origin, and is
// modified. It returns the scope's own numbers and lists.
func (n *numbering) scope(roots []*plan.Value, numbers map[int]int) (own []int, lists []*plan.Value) {
	var visit func(v *plan.Value)
	visit = func(v *plan.Value) {
		if n.done[v] {
			return
		}
		if v.Origin != 0 && n.origins[v.Origin] && numbers[v.Origin] == 0 {
			n.count++
			numbers[v.Origin], own = n.count, append(own, n.count)
		}
		v.Shared, n.done[v] = numbers[v.Origin], true
		if v.Kind == plan.ValueList {
			lists = append(lists, v)
			return
		}
		for i := range v.Fields {
			visit(&v.Fields[i].Value)
		}
		for i := range v.List {
			visit(&v.List[i])
		}
	}
	for _, v := range roots {
		visit(v)
	}
	for _, list := range lists {
		list.PerItem, _ = n.scope([]*plan.Value{&list.List[0]}, maps.Clone(numbers))
	}
	return own, lists
}

// withSharing returns v as it would be in a record of its own.
func (s *session) withSharing(v plan.Value) plan.Value {
	s.share([]*plan.Value{&v})
	return v
}

// sharedUses counts the uses of each shared value, by its number.
func sharedUses(values ...*plan.Value) map[int]int {
	uses := map[int]int{}
	for _, v := range values {
		v.Walk(func(v *plan.Value) { uses[v.Shared]++ })
	}
	delete(uses, 0)
	return uses
}

// noteIndependentUses warns about a random generator that a record uses twice, as if it were a variable that holds
// one value.
func (c *call) noteIndependentUses(record []*plan.Value) {
	uses := map[int]int{}
	for _, v := range record {
		addUses(uses, draws(*v), 1)
	}
	for _, origin := range slices.Sorted(maps.Keys(uses)) {
		if uses[origin] > 1 {
			g := c.s.generators[origin-1]
			c.s.note(g.pos, g.table.Name+"(…) is used in several places of a record, and each gets its own value: "+
				"wrap it in gen.shared(…) for one value, or call it once for each place")
		}
	}
}

// draws counts how often v draws each random generator, by origin. The items of an array are meant to differ, so
// they do not add up.
func draws(v plan.Value) map[int]int {
	uses := map[int]int{}
	if v.Shared != 0 {
		return uses
	}
	if v.Origin != 0 && v.Is(plan.Random) {
		uses[v.Origin] = 1
		return uses
	}
	for _, f := range v.Fields {
		addUses(uses, draws(f.Value), 1)
	}
	for i, e := range v.List {
		if v.Kind == plan.ValueTemplate {
			addUses(uses, draws(e), strings.Count(v.Text, plan.Placeholder(i)))
			continue
		}
		for origin, n := range draws(e) {
			uses[origin] = max(uses[origin], n)
		}
	}
	return uses
}

func addUses(sum, uses map[int]int, times int) {
	for origin, n := range uses {
		sum[origin] += n * times
	}
}
