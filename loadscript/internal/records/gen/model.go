package gen

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// node is a compiled shape.
type node struct {
	shape.Shape
	leaf     part      // generates the whole value; nil for an array, object or choice
	children []*node   // an array's prefix, an object's fields or a choice's choices
	names    []literal // of an object's fields, as JSON with the colon
	items    *node
	keys     *node

	cost   int // about the bytes of its smallest value; impossible: it has none
	active int // values of this node that are being drawn, one inside the other
}

// impossible is the cost of a node without values. It also limits the smallest value of any other.
const impossible = 1 << 22

// sampler compiles a generator of random documents for a schema, with the value's overrides.
func (c compiler) sampler(v plan.Value) (*sampler, error) {
	if v.Schema == nil {
		return nil, errors.New("gen: a sampled value needs a schema")
	}
	s, err := shapeOf(v.Schema)
	if err != nil {
		return nil, fmt.Errorf("gen: %w", err)
	}
	root := nodes{}.of(s)
	for _, f := range v.Fields {
		o := override{compiler: c, value: f.Value, visiting: map[*node]bool{}}
		root = o.apply(root, f.Name, false)
		if o.err != nil {
			return nil, o.err
		}
		if root == nil {
			return nil, &UnknownFieldError{f.Name, o.missing, o.among}
		}
	}
	all := reachable(root)
	computeCosts(all)
	if root.cost == impossible {
		return nil, fmt.Errorf("gen: cannot generate %s", root.explain(nil, map[*node]bool{}))
	}
	p := &sampler{root: root}
	for _, n := range all {
		if n.Kind == shape.Unsupported && !slices.Contains(p.omitted, n.Reason) {
			p.omitted = append(p.omitted, n.Reason)
		}
	}
	return p, nil
}

// Omitted returns why a sampled value never has some of the optional parts of its schema.
func Omitted(v plan.Value) ([]string, error) {
	c := newCompiler(SampleSeed, 0, 1, newScope())
	c.encoders = new([]*encoded)
	p, err := c.sampler(v)
	if err != nil {
		return nil, err
	}
	return p.omitted, nil
}

type nodes map[*shape.Shape]*node

func (known nodes) of(s *shape.Shape) *node {
	if s == nil || known[s] != nil {
		return known[s]
	}
	n := &node{Shape: *s}
	known[s] = n
	var err error
	switch s.Kind {
	case shape.Literal:
		var choices pick
		for _, text := range s.Literals {
			choices = append(choices, literal(text))
		}
		n.leaf = choices
	case shape.Number:
		n.leaf = number{s.Min, uint64(s.Max - s.Min), s.Step, s.Decimals}
	case shape.Text:
		least := max(s.Min, min(4, s.Max))
		n.leaf = word{int(least), int(min(s.Max-least, 8))}
	case shape.Pattern:
		n.leaf, err = compilePattern(s.Format, int(s.Min), int(s.Max))
	case shape.Time:
		var inner part
		inner, err = compileTime(s.Format)
		n.leaf = list{literal(`"`), inner, literal(`"`)}
	}
	if err != nil {
		*n = node{Shape: shape.Shape{Kind: shape.Unsupported, Reason: err.Error()}}
	}
	for _, child := range slices.Concat(s.Prefix, s.Choices) {
		n.children = append(n.children, known.of(child))
	}
	for _, f := range s.Fields {
		n.children, n.names = append(n.children, known.of(f.Shape)), append(n.names, memberName(f.Name))
	}
	n.items, n.keys = known.of(s.Items), known.of(s.Keys)
	return n
}

func memberName(name string) literal { return append(Quote([]byte(name)), ':') }

// reachable returns the nodes below root, each after its children unless they form a cycle.
func reachable(root *node) (all []*node) {
	seen := map[*node]bool{nil: true}
	var visit func(n *node)
	visit = func(n *node) {
		if seen[n] {
			return
		}
		seen[n] = true
		for _, child := range n.children {
			visit(child)
		}
		visit(n.items)
		visit(n.keys)
		all = append(all, n)
	}
	visit(root)
	return all
}

// computeCosts lowers the costs to their fixed point. A cycle without a way out stays impossible.
func computeCosts(all []*node) {
	for _, n := range all {
		n.cost = impossible
	}
	for changed := true; changed; {
		changed = false
		for _, n := range all {
			if cost := n.leastCost(); cost < n.cost {
				n.cost, changed = cost, true
			}
		}
	}
}

func (n *node) leastCost() int {
	least := int(min(n.Min, impossible))
	switch n.Kind {
	case shape.Impossible, shape.Unsupported:
		return impossible
	case shape.Text, shape.Pattern:
		return 1 + least
	case shape.Choice:
		cost := impossible
		for _, child := range n.children {
			cost = min(cost, 1+child.cost)
		}
		return cost
	case shape.Array, shape.Object:
		cost := 2
		n.eachRequired(func(_ string, child *node, times int) { cost += times * child.cost })
		return cost
	}
	return 1
}

// eachRequired visits the children that every value of an array or object has, with the names of those that are fields.
func (n *node) eachRequired(visit func(name string, child *node, times int)) {
	others := int(min(n.Min, impossible))
	for i, child := range n.children {
		if n.Kind == shape.Array && others > 0 {
			others--
			visit("", child, 1)
		} else if n.Kind == shape.Object && !n.Fields[i].Optional {
			visit(n.Fields[i].Name, child, 1)
		}
	}
	for _, child := range []*node{n.keys, n.items} {
		if child != nil && others > 0 {
			visit("", child, others)
		}
	}
}

// explain says which field makes the node impossible, and why.
func (n *node) explain(path []string, seen map[*node]bool) string {
	if seen[n] {
		return fieldName(path) + ": it must contain itself, without end"
	}
	seen[n] = true
	var cause *node
	switch n.Kind {
	case shape.Impossible, shape.Unsupported:
		return fieldName(path) + ": " + n.Reason
	case shape.Choice:
		if len(n.children) == 0 {
			return fieldName(path) + ": " + n.Reason
		}
		cause = n.children[0]
	case shape.Array, shape.Object:
		n.eachRequired(func(name string, child *node, _ int) {
			if cause != nil || child.cost < impossible {
				return
			}
			cause = child
			if name != "" && !n.Wrapper {
				path = append(path, name)
			}
		})
	}
	if cause == nil {
		return fieldName(path) + ": its smallest value exceeds 4MiB"
	}
	return cause.explain(path, seen)
}

func fieldName(path []string) string {
	if len(path) == 0 {
		return "a value"
	}
	return fmt.Sprintf("the field %.200q", strings.Join(path, "."))
}

// UnknownFieldError reports an override of a field that the schema does not have.
type UnknownFieldError struct {
	Path    string
	Missing string   // the end of Path that was not found
	Among   []string // the fields at that place
}

// Error lists the fields that exist.
func (e *UnknownFieldError) Error() string {
	if len(e.Among) == 0 {
		return fmt.Sprintf("the schema has no field %.100q: there is no record or object at that place", e.Path)
	}
	return fmt.Sprintf("the schema has no field %.100q: the fields there are %.60q", e.Path, e.Among[:min(len(e.Among), 30)])
}

// override replaces the value at a dotted path, which leads through arrays and unions. Every document then has that
// field. Nodes are shared, so it copies those on the path.
type override struct {
	compiler
	value    plan.Value
	visiting map[*node]bool // arrays and choices since the last step of the path
	compiled part           // of value
	err      error
	missing  string
	among    []string
}

// apply returns the changed copy of n, or nil if n has no such field. repeated says that n is inside an array.
func (o *override) apply(n *node, path string, repeated bool) *node {
	if n == nil || o.visiting[n] || n.leaf != nil {
		return nil
	}
	o.visiting[n] = true
	defer delete(o.visiting, n)
	changed := *n
	changed.children = slices.Clone(n.children)
	switch {
	case n.Kind == shape.Array:
		changed.Min = max(n.Min, int64(len(n.children))+1)
		if changed.items = o.apply(n.items, path, true); changed.items == nil || changed.Min > n.Max {
			return nil
		}
	case n.Kind == shape.Choice || n.Wrapper:
		changed.children = nil
		for _, child := range n.children {
			if child := o.apply(child, path, repeated); child != nil {
				changed.children = append(changed.children, child)
			}
		}
		if changed.children == nil {
			return nil
		}
	case n.Kind != shape.Object || !o.applyToField(&changed, path, repeated):
		return nil
	}
	return &changed
}

func (o *override) applyToField(object *node, path string, repeated bool) bool {
	object.Fields, object.names = slices.Clone(object.Fields), slices.Clone(object.names)
	i, rest := findField(object.Fields, path)
	child := object.items
	switch {
	case i >= 0:
		child = object.children[i]
	case object.Max > 0: // a map, which takes any name
		name, after, _ := strings.Cut(path, ".")
		i, rest = len(object.Fields), after
		object.Fields = append(object.Fields, shape.Field{Name: name})
		object.children, object.names = append(object.children, nil), append(object.names, memberName(name))
	default:
		o.noteMissing(object, path)
		return false
	}
	if rest == "" {
		child = o.leaf(repeated)
	} else {
		outer := o.visiting
		o.visiting = map[*node]bool{}
		child = o.apply(child, rest, repeated)
		o.visiting = outer
	}
	group := object.Fields[i].OneOf
	for j, f := range object.Fields {
		if group > 0 && f.OneOf == group {
			object.children[j] = &node{Shape: shape.Shape{Reason: "another field of its oneof is set"}}
		}
	}
	object.children[i], object.Fields[i].Optional, object.Fields[i].OneOf = child, false, 0
	return child != nil
}

// findField returns the field with which a path starts, or -1, and the rest of the path. Names can contain dots.
func findField(fields []shape.Field, path string) (index int, rest string) {
	index, rest = -1, path
	for i, f := range fields {
		for _, name := range []string{f.Name, cmp.Or(f.Alias, f.Name)} {
			if after, ok := strings.CutPrefix(path+".", name+"."); ok && (index < 0 || len(after) <= len(rest)) {
				index, rest = i, strings.TrimSuffix(after, ".")
			}
		}
	}
	return index, rest
}

// noteMissing keeps the fields of the objects in which the path got furthest.
func (o *override) noteMissing(object *node, path string) {
	if o.missing == "" || len(path) < len(o.missing) {
		o.missing, o.among = path, nil
	}
	for _, f := range object.Fields {
		if path == o.missing && !slices.Contains(o.among, f.Name) {
			o.among = append(o.among, f.Name)
		}
	}
}

// leaf compiles the override's generator. Outside arrays it is drawn once per record, so that a rejected draw of the
// document does not skip numbers or rows.
func (o *override) leaf(repeated bool) *node {
	if o.compiled == nil {
		var err error
		if repeated {
			o.compiled, err = o.json(o.value)
		} else {
			o.compiled, err = o.use(o.value, asJSON)
		}
		o.err = cmp.Or(o.err, err)
	}
	return &node{Shape: shape.Shape{Kind: shape.Literal}, leaf: o.compiled}
}
