package jsonschema

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"

	"github.com/streambus/streambus/wire/schema/compat"
)

// Reads returns why s may reject a document that writer accepts. The check is structural and errs on the side of
// refusing: a change that it cannot decide is a reason.
//
// A relaxed check assumes that "format" is an annotation, that a missing property with a default is no error, that the
// branches of a oneOf do not overlap, that a property which any branch declares counts as evaluated, and that Kafka
// Connect reads all its spellings of bytes. A lenient check also assumes that a writer writes only the properties that
// it declares.
func (s *Schema) Reads(c *compat.Check, writer *Schema) []compat.Reason {
	k := &checker{Check: c, ids: map[*node]int{}, patterns: map[string]*compiledPattern{}, regions: map[region]*node{},
		literals: map[string]*node{}}
	return k.accepts(s.root, k.writer(writer.root))
}

func (k *checker) relaxed() bool { return k.Relaxed || k.Lenient }

type checker struct {
	*compat.Check
	accepted assumptions[claim]
	equal    assumptions[[2]*node]
	ids      map[*node]int
	patterns map[string]*compiledPattern
	regions  map[region]*node
	literals map[string]*node
}

// claim says that a reader accepts all that a writer, given by its key, can write.
type claim struct {
	reader *node
	writer string
}

// assumptions caches the results of a recursive proof. A claim counts as true while it is being proved, so what was
// proved in the meantime is forgotten if it turns out false.
type assumptions[K comparable] struct {
	results map[K][]compat.Reason
	trail   []K // the claims that count as true
}

func (a *assumptions[K]) prove(key K, proof func() []compat.Reason) []compat.Reason {
	if reasons, known := a.results[key]; known {
		return reasons
	}
	if a.results == nil {
		a.results = map[K][]compat.Reason{}
	}
	mark := len(a.trail)
	a.results[key], a.trail = nil, append(a.trail, key)
	reasons := proof()
	if len(reasons) > 0 {
		for _, dependent := range a.trail[mark:] {
			delete(a.results, dependent)
		}
		a.results[key], a.trail = reasons, a.trail[:mark]
	}
	return reasons
}

// writer is what is known about the values that a writer can write at one place: they satisfy every node, and have one
// of the types.
type writer struct {
	nodes []*node
	types types
	taken []branch // the cases that are being considered
}

// branch is one case of a node's anyOf or oneOf.
type branch struct {
	of    *node
	oneOf bool
	index int
}

func (k *checker) writer(nodes ...*node) writer { return k.and(writer{types: allTypes}, nodes...) }

// and returns w with the constraints of further nodes.
func (k *checker) and(w writer, nodes ...*node) writer {
	w.nodes = slices.Clip(w.nodes)
	for pending := slices.Clone(nodes); len(pending) > 0 && k.Spend(1+len(w.nodes)/4); pending = pending[1:] {
		if n := pending[0]; n != anything && !slices.Contains(w.nodes, n) {
			w.nodes, w.types, pending = append(w.nodes, n), w.types&n.types, append(pending, n.all...)
			k.Spend(len(n.all))
		}
	}
	return w
}

func (k *checker) key(w writer) string {
	id := func(n *node) uint64 {
		if k.ids[n] == 0 {
			k.ids[n] = len(k.ids) + 1
		}
		return uint64(k.ids[n])
	}
	key := []byte{byte(w.types)}
	for _, n := range w.nodes {
		key = binary.AppendUvarint(key, id(n))
	}
	for _, b := range w.taken {
		kind := byte(0)
		if b.oneOf {
			kind = 1
		}
		key = binary.AppendUvarint(binary.AppendUvarint(append(key, 0, kind), id(b.of)), uint64(b.index))
	}
	return string(key)
}

// cases splits w by its first anyOf or oneOf that is still open. It returns nil if there is none.
func (k *checker) cases(w writer) (cases []writer) {
	for _, n := range w.nodes {
		for kind, branches := range [2][]*node{n.any, n.one} {
			taken := func(b branch) bool { return b.of == n && b.oneOf == (kind == 1) }
			if len(branches) == 0 || !k.Spend(len(w.taken)) || slices.ContainsFunc(w.taken, taken) {
				continue
			}
			for i, b := range branches {
				if !k.Spend(4 + len(w.taken) + len(w.nodes)) {
					break
				}
				c := k.and(w, b)
				c.taken = append(slices.Clip(w.taken), branch{n, kind == 1, i})
				cases = append(cases, c)
			}
			return cases
		}
	}
	return nil
}

// values returns the values that w is limited to, or nil. Some may violate its other constraints.
func (w writer) values() (fewest map[string]any) {
	for _, n := range w.nodes {
		if n.values != nil && (fewest == nil || len(n.values) < len(fewest)) {
			fewest = n.values
		}
	}
	return fewest
}

func (w writer) some(f func(*node) bool) bool { return slices.ContainsFunc(w.nodes, f) }

func (w writer) requires(name string) bool {
	return w.some(func(n *node) bool { return n.required[name] })
}

// size returns the least and greatest of one of the sizes.
func (w writer) size(i int) (least, most int64) {
	most = math.MaxInt64
	for _, n := range w.nodes {
		least, most = max(least, n.sizes[i][0]), min(most, n.sizes[i][1])
	}
	return least, most
}

// accepts returns why r may reject a value of w.
func (k *checker) accepts(r *node, w writer) []compat.Reason {
	if r == anything || w.types == 0 || !k.Enter(8+len(w.nodes)+len(w.taken)) {
		return nil
	}
	defer k.Leave()
	return k.accepted.prove(claim{r, k.key(w)}, func() (reasons []compat.Reason) {
		k.Spend(compat.MemoSteps)
		if w.some(func(n *node) bool { return k.same(r, n) }) {
			return nil
		}
		cases := k.cases(w)
		if cases == nil {
			cases = k.literalCases(w)
		}
		if cases == nil {
			return k.constraints(r, w)
		}
		for _, c := range cases {
			for _, reason := range k.accepts(r, c) {
				if !slices.Contains(reasons, reason) {
					reasons = k.Add(reasons, "", []compat.Reason{reason})
				}
			}
		}
		return reasons
	})
}

// literalCases splits a writer with an enum into one for each value. It returns nil for any other.
func (k *checker) literalCases(w writer) (cases []writer) {
	values := w.values()
	for _, key := range sorted(k, values) {
		if k.literals[key] == nil {
			k.literals[key] = literal(key, values[key])
		}
		if len(values) == 1 && slices.Contains(w.nodes, k.literals[key]) || !k.Spend(4+len(w.nodes)) {
			return nil
		}
		cases = append(cases, k.and(w, k.literals[key]))
	}
	return cases
}

// sorted returns the keys of m in order, so that reasons have a stable order, and charges for them.
func sorted[V any](k *checker, m map[string]V) []string {
	if len(m) == 0 || k.Exhausted() {
		return nil
	}
	for key := range m {
		k.Spend(2 + len(key)/32)
	}
	return slices.Sorted(maps.Keys(m))
}

// narrowed reports a keyword that admits less in the reader than in the writer.
func (k *checker) narrowed(code, keyword string, reader, writer any) []compat.Reason {
	return k.Fail(code, k.Changed(keyword, reader, writer), k.Pick("keep it, or only relax it", "keep it, or only tighten it"))
}

func (k *checker) undecided(code, keyword string) []compat.Reason {
	return k.Fail(code, fmt.Sprintf("%q changed in a way that cannot be shown to be safe", keyword),
		"keep it as it was, and put the change in a new property")
}

// constraints checks each keyword of r against a writer that has no open cases.
func (k *checker) constraints(r *node, w writer) (reasons []compat.Reason) {
	add := func(found []compat.Reason) { reasons = k.Add(reasons, "", found) }
	values := sorted(k, w.values())
	if r.values != nil && len(values) == 1 {
		if _, ok := r.values[values[0]]; !ok {
			return k.Fail("ENUM_ARRAY_NARROWED",
				fmt.Sprintf(k.Pick("the value %.60s was removed", "the value %.60s is new"), values[0]),
				k.Pick("keep it in the enum", "use a new property for it, or a BACKWARD level"))
		}
	}
	if w.types&^r.types != 0 {
		if k.relaxed() && r.connectBytes && w.some(func(n *node) bool { return n.connectBytes }) {
			return nil
		}
		return k.Fail("TYPE_CHANGED", k.Changed("the type", r.types, w.types), "keep the type, and put the new type in a new property")
	}
	if r.values != nil && values == nil && !coversFinite(r, w.types) {
		add(k.narrowed("ENUM_ADDED", "the set of values", "an enum", "any"))
	}
	if w.types&numberType != 0 {
		add(k.number(r, w))
	}
	for i, size := range sizes {
		least, most := w.size(i)
		if w.types&size.applies != 0 && least < r.sizes[i][0] {
			add(k.narrowed("MINIMUM_INCREASED", "min"+size.name, r.sizes[i][0], least))
		}
		if w.types&size.applies != 0 && most > r.sizes[i][1] {
			was := any(most)
			if most == math.MaxInt64 {
				was = "none"
			}
			add(k.narrowed("MAXIMUM_DECREASED", "max"+size.name, r.sizes[i][1], was))
		}
	}
	if w.types&stringType != 0 && r.pattern != "" && !k.followsPattern(r.pattern, w) {
		add(k.undecided("PATTERN_CHANGED", "pattern"))
	}
	if w.types&arrayType != 0 {
		add(k.array(r, w))
	}
	if w.types&objectType != 0 {
		add(k.object(r, w))
	}
	for _, o := range r.opaque {
		if w.types&o.applies != 0 && !k.follows(o, w) {
			add(k.undecided("KEYWORD_CHANGED", o.keyword))
		}
	}
	add(k.combinators(r, w))
	return reasons
}

// includes reports whether outer accepts every value of inner.
func (k *checker) includes(outer, inner *node) bool {
	return len(k.accepts(outer, k.writer(inner))) == 0
}

// follows reports whether the writer has a keyword that implies the reader's keyword o.
func (k *checker) follows(o opaque, w writer) bool {
	if o.keyword == "format" && k.relaxed() || o.keyword == "propertyNames" && o.children[0] == anything ||
		o.keyword == "contains" && o.counts == unbounded[0] {
		return true
	}
	implies := func(own opaque) bool {
		if !k.Spend(1) || own.keyword != o.keyword {
			return false
		}
		switch o.keyword {
		case "unevaluatedProperties", "unevaluatedItems": // what they apply to depends on all other keywords
			return k.relaxed() && k.includes(o.children[0], own.children[0])
		case "propertyNames":
			return k.includes(o.children[0], own.children[0])
		case "if":
			return k.same(o.children[0], own.children[0]) &&
				k.includes(o.children[1], own.children[1]) && k.includes(o.children[2], own.children[2])
		case "contains": // a wider schema matches more items, which only an upper bound forbids
			return own.counts[0] >= o.counts[0] && own.counts[1] <= o.counts[1] &&
				(k.same(o.children[0], own.children[0]) || o.counts[1] == math.MaxInt64 && k.includes(o.children[0], own.children[0]))
		}
		return k.sameOpaque(o, own)
	}
	return w.some(func(n *node) bool { return slices.ContainsFunc(n.opaque, implies) })
}

// coversFinite reports whether the types have so few values that r's enum lists them all.
func coversFinite(r *node, t types) bool {
	_, hasTrue := r.values["true"]
	_, hasFalse := r.values["false"]
	return t&^(nullType|booleanType) == 0 && (t&booleanType == 0 || hasTrue && hasFalse)
}

func (k *checker) number(r *node, w writer) (reasons []compat.Reason) {
	if r.min.value == nil && r.max.value == nil && r.multiple == nil || !k.Spend(16*len(w.nodes)) {
		return nil
	}
	var least, most bound
	integers := w.types&fractionType == 0
	multiple := r.multiple == nil || integers && new(big.Rat).Inv(r.multiple).IsInt()
	for _, n := range w.nodes {
		if n.min.implies(least, 1) {
			least = n.min
		}
		if n.max.implies(most, -1) {
			most = n.max
		}
		multiple = multiple || n.multiple != nil && new(big.Rat).Quo(n.multiple, r.multiple).IsInt()
	}
	if !least.implies(r.min, 1) && !(integers && least.integral(1).implies(r.min, 1)) {
		reasons = k.narrowed("MINIMUM_INCREASED", "minimum", r.min, least)
	}
	if !most.implies(r.max, -1) && !(integers && most.integral(-1).implies(r.max, -1)) {
		reasons = append(reasons, k.narrowed("MAXIMUM_DECREASED", "maximum", r.max, most)...)
	}
	if !multiple {
		reasons = append(reasons, k.Fail("MULTIPLE_OF_CHANGED",
			fmt.Sprintf(k.Pick("values must now be multiples of %s", "values need no longer be multiples of %s"), decimal(r.multiple)),
			`keep "multipleOf" as it was`)...)
	}
	return reasons
}

func (k *checker) followsPattern(expression string, w writer) bool {
	for _, v := range w.values() { // at most one
		s, _ := v.(string)
		if matched, known := k.match(expression, s); matched && known {
			return true
		}
	}
	return k.Spend(len(w.nodes)*len(expression)/256) && w.some(func(n *node) bool { return n.pattern == expression })
}

func (k *checker) array(r *node, w writer) (reasons []compat.Reason) {
	_, most := w.size(1)
	if r.unique && most > 1 && !w.some(func(n *node) bool { return n.unique }) {
		reasons = k.narrowed("UNIQUE_ITEMS_ADDED", "uniqueItems", true, false)
	}
	last := len(r.prefix)
	for _, n := range w.nodes {
		last = max(last, len(n.prefix))
	}
	for i := 0; i <= last && int64(i) < most && k.Spend(1+len(w.nodes)); i++ {
		items := make([]*node, len(w.nodes))
		for j, n := range w.nodes {
			items[j] = n.item(i)
		}
		step := "items"
		if i < last {
			step = fmt.Sprint(i)
		}
		reasons = k.Add(reasons, step, k.accepts(r.item(i), k.writer(items...)))
	}
	return reasons
}

func (n *node) item(i int) *node {
	if i < len(n.prefix) {
		return n.prefix[i]
	}
	return n.items
}

func (k *checker) combinators(r *node, w writer) (reasons []compat.Reason) {
	for _, part := range r.all {
		reasons = k.Add(reasons, "", k.accepts(part, w))
	}
	// The branches of the writer's anyOf may overlap, so the assumption does not cover turning it into a oneOf.
	exclusive := !k.relaxed()
	if last := len(w.taken) - 1; last >= 0 && !k.Lenient && !w.taken[last].oneOf && len(w.taken[last].of.any) > 1 {
		exclusive = true
	}
	for t := nullType; t <= objectType; t <<= 1 { // each type can go to another branch
		if part := (writer{w.nodes, w.types & t, w.taken}); part.types != 0 && len(reasons) == 0 {
			reasons = append(k.someBranch(r.any, part, false), k.someBranch(r.one, part, exclusive)...)
		}
	}
	excludesMore := func(n *node) bool { return len(n.not) > 0 && k.includes(n.not[0], r.not[0]) }
	if len(r.not) > 0 && !k.disjoint(r.not[0], w, 0) && !w.some(excludesMore) {
		reasons = k.Add(reasons, "", k.undecided("NOT_TYPE_EXTENDED", "not"))
	}
	return reasons
}

// someBranch looks for a branch that accepts w, and with exclusive, for proof that no other branch does. If there is
// none, it reports the conflicts with the branch that comes closest.
func (k *checker) someBranch(branches []*node, w writer, exclusive bool) (closest []compat.Reason) {
	if len(branches) == 0 {
		return nil
	}
	var candidates []*node
	for _, b := range branches {
		if !k.disjoint(b, w, 0) {
			candidates = append(candidates, b)
		}
	}
	for _, b := range candidates {
		switch reasons := k.accepts(b, w); {
		case len(reasons) == 0 && exclusive && len(candidates) > 1:
			return k.Fail("ONE_OF_OVERLAPS", `a value may match two branches of "oneOf"`,
				`use "anyOf", or give each branch a required property with a "const"`)
		case len(reasons) == 0:
			return nil
		case closest == nil || len(reasons) < len(closest):
			closest = reasons
		}
	}
	if closest != nil {
		return closest
	}
	return k.Fail("SUM_TYPE_NARROWED",
		fmt.Sprintf(k.Pick("an alternative of type %v was removed", "an alternative of type %v is new"), w.types),
		k.Pick("keep the alternative", "use a new property for it, or a BACKWARD level"))
}

// disjoint reports whether r is known to reject every value of w. It looks for the usual signs: other types, other
// constants, and a property that only one side allows.
func (k *checker) disjoint(r *node, w writer, depth int) bool {
	if w.types &= r.types; w.types == 0 {
		return true
	}
	if !k.Spend(1+len(w.nodes)) || depth > 6 {
		return false
	}
	if values := w.values(); values != nil && r.values != nil && w.types&(arrayType|objectType) == 0 &&
		!slices.ContainsFunc(sorted(k, values), func(key string) bool { _, ok := r.values[key]; return ok }) {
		return true
	}
	if k.excluded(r, w) {
		return true
	}
	rejects := func(n *node) bool { return k.disjoint(n, w, depth+1) }
	mayAccept := func(n *node) bool { return !rejects(n) }
	if slices.ContainsFunc(r.all, rejects) || len(r.any) > 0 && !slices.ContainsFunc(r.any, mayAccept) ||
		len(r.one) > 0 && !slices.ContainsFunc(r.one, mayAccept) {
		return true
	}
	if w.types != objectType {
		return false
	}
	conflicts := func(name string) bool {
		value, own := k.property(w, name), k.applicable(r, name, false)
		return value.types == 0 || slices.ContainsFunc(own, func(n *node) bool { return k.disjoint(n, value, depth+1) })
	}
	return slices.ContainsFunc(sorted(k, r.required), conflicts) ||
		w.some(func(n *node) bool { return slices.ContainsFunc(sorted(k, n.required), conflicts) })
}

// excluded reports whether w rules r out by name: as another branch of a oneOf, or with "not".
func (k *checker) excluded(r *node, w writer) bool {
	for _, b := range w.taken {
		for i := 0; b.oneOf && i < len(b.of.one) && k.Spend(1); i++ {
			if i != b.index && k.same(r, b.of.one[i]) {
				return true
			}
		}
	}
	return w.some(func(n *node) bool { return len(n.not) > 0 && k.same(r, n.not[0]) })
}
