package acl

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
)

// View holds the permissions of one principal, with its groups, from one address. It is safe for concurrent use.
type View struct {
	names   []*masksByName // of each scope that applies to the client
	withACL *resources     // resources that have a rule for any principal; nil unless AllowIfNoACL
	super   bool
}

// AllowAll is the View of a super user.
var AllowAll = &View{super: true}

// masks are the allowed operations, including implied ones (R3), and the denied ones.
type masks struct{ allow, deny Ops }

func (m *masks) add(o masks) { m.allow |= o.allow; m.deny |= o.deny }

// ruleMasks holds the masks of each rule of a resource, sorted, so that one can be removed again.
type ruleMasks []masks

func (all ruleMasks) sum() (m masks) {
	for _, one := range all {
		m.add(one)
	}
	return m
}

// count returns a copy with one more m if delta is positive, and otherwise with one less.
func (all ruleMasks) count(m masks, delta int) ruleMasks {
	at, _ := slices.BinarySearchFunc(all, m, func(a, b masks) int { return cmp.Or(cmp.Compare(a.allow, b.allow), cmp.Compare(a.deny, b.deny)) })
	if delta > 0 {
		return slices.Concat(all[:at], ruleMasks{m}, all[at:])
	}
	return slices.Concat(all[:at], all[at+1:])
}

// masksByName indexes the masks of one scope by resource name. It is immutable.
type masksByName struct {
	kind     Type
	all      ruleMasks // of the literal *
	literal  immutable.Map[string, ruleMasks]
	prefixes immutable.Map[string, ruleMasks]
	prefixLengths
}

// maskOf returns what a rule allows or denies.
func maskOf(r Rule) masks {
	of := bits(r.Op)
	if r.Op == All {
		of = allOps
	}
	if r.Permission != Allow {
		return masks{deny: of}
	}
	if of&bits(Read, Write, Delete, Alter) != 0 {
		of |= bits(Describe)
	}
	if of.Has(AlterConfigs) {
		of |= bits(DescribeConfigs)
	}
	return masks{allow: of}
}

// count returns a copy with a rule added (delta 1) or removed (-1). nil is the index without rules.
func (n *masksByName) count(r Rule, delta int) *masksByName {
	next := masksByName{kind: r.Type}
	if n != nil {
		next = *n
	}
	named := func(of immutable.Map[string, ruleMasks]) immutable.Map[string, ruleMasks] {
		if all := of.Get(r.Name).count(maskOf(r), delta); len(all) > 0 {
			return of.With(r.Name, all)
		}
		return of.Without(r.Name)
	}
	switch {
	case r.Pattern == Prefixed:
		next.prefixes, next.prefixLengths = named(next.prefixes), next.countLength(len(r.Name), delta)
	case r.Name == Wildcard:
		next.all = next.all.count(maskOf(r), delta)
	default:
		next.literal = named(next.literal)
	}
	if len(next.all)+next.literal.Len()+next.prefixes.Len() == 0 {
		return nil
	}
	return &next
}

// of returns the masks of a resource, with one lookup for its name and one per prefix length.
func (n *masksByName) of(name string) masks {
	m := n.byPrefix(name)
	m.add(n.all.sum())
	m.add(n.literal.Get(name).sum())
	return m
}

// byPrefix returns the masks of the prefixed rules that cover a name.
func (n *masksByName) byPrefix(name string) (m masks) {
	for _, l := range n.lengths {
		if l > len(name) {
			break
		}
		m.add(n.prefixes.Get(name[:l]).sum())
	}
	return m
}

// sum adds up what f returns for the indexes of a resource type.
func (v *View) sum(t Type, f func(*masksByName) masks) (m masks) {
	for _, names := range v.names {
		if names.kind == t {
			m.add(f(names))
		}
	}
	return m
}

// Ops returns the operations allowed on a resource.
func (v *View) Ops(t Type, name string) Ops {
	if v.super {
		return allOps
	}
	if v.withACL != nil && !v.withACL.covers(t, name) {
		return allOps
	}
	m := v.sum(t, func(n *masksByName) masks { return n.of(name) })
	return m.allow &^ m.deny
}

// Allows reports whether an operation is allowed on a resource.
func (v *View) Allows(o Op, t Type, name string) bool { return v.Ops(t, name).Has(o) }

// AllowsAny reports whether o is allowed on some resource of this type, like Kafka's authorizeByResourceType: an
// allowed name or prefix counts unless all of it is denied. Kafka asks this only for Write, which no operation implies.
func (v *View) AllowsAny(t Type, o Op) bool {
	if v.Allows(o, t, "hardcode") { // Kafka's probe name; covers super users and AllowIfNoACL
		return true
	}
	all := v.sum(t, func(n *masksByName) masks { return n.all.sum() })
	if all.deny.Has(o) || all.allow.Has(o) {
		return !all.deny.Has(o)
	}
	for _, names := range v.names {
		if names.kind != t {
			continue
		}
		for name, m := range names.literal.All() {
			if m.sum().allow.Has(o) && v.Allows(o, t, name) {
				return true
			}
		}
		for name, m := range names.prefixes.All() {
			if m.sum().allow.Has(o) && !v.deniedByPrefix(t, o, name) {
				return true
			}
		}
	}
	return false
}

// deniedByPrefix reports whether a prefixed rule denies o on name.
func (v *View) deniedByPrefix(t Type, o Op, name string) bool {
	return v.sum(t, func(n *masksByName) masks { return n.byPrefix(name) }).deny.Has(o)
}
