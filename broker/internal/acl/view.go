package acl

import "slices"

// View is what one principal may do from one address. Any goroutine may use it.
type View struct {
	names names
	ruled *resources // what rules of anybody are about; nil where that makes no difference
	super bool
}

// Everything is the View of who may do everything.
var Everything = &View{super: true}

// masks are the operations that rules allow, with those that follow (R3), and deny.
type masks struct{ allow, deny Ops }

func (m *masks) add(o masks) { m.allow |= o.allow; m.deny |= o.deny }

// names are rules by what they are about.
type names [types]struct {
	all      masks // of the literal *
	literal  map[string]masks
	prefixes map[string]masks
	lengths  []int // of prefixes, each once, the shortest first
}

// maskOf is what a rule allows or denies.
func maskOf(r Rule) masks {
	of := bits(r.Op)
	if r.Op == All {
		of = every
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

// add takes a rule in.
func (n *names) add(r Rule) {
	if r.Type < 0 || r.Type >= types {
		return
	}
	m := maskOf(r)
	of := &n[r.Type]
	if r.Pattern != Prefixed && r.Name == Wildcard {
		of.all.add(m)
		return
	}
	to := &of.literal
	if r.Pattern == Prefixed {
		to = &of.prefixes
		if at, there := slices.BinarySearch(of.lengths, len(r.Name)); !there {
			of.lengths = slices.Insert(of.lengths, at, len(r.Name))
		}
	}
	if *to == nil {
		*to = map[string]masks{}
	}
	old := (*to)[r.Name]
	old.add(m)
	(*to)[r.Name] = old
}

// of is all that rules say of a thing: one look-up for its name, and one for each length that a prefix has.
func (n *names) of(t Type, name string) masks {
	if t < 0 || t >= types {
		return masks{}
	}
	of := &n[t]
	m := of.all
	m.add(of.literal[name])
	for _, l := range of.lengths {
		if l > len(name) {
			break
		}
		m.add(of.prefixes[name[:l]])
	}
	return m
}

// Ops are the operations that are allowed on a thing.
func (v *View) Ops(t Type, name string) Ops {
	if v.super {
		return every
	}
	if v.ruled != nil && !v.ruled.covers(t, name) {
		return every
	}
	m := v.names.of(t, name)
	return m.allow &^ m.deny
}

// May says whether one operation is allowed on a thing.
func (v *View) May(o Op, t Type, name string) bool { return v.Ops(t, name).Has(o) }

// Any says whether there is a name of this type on which o is allowed, as Kafka's authorizeByResourceType does: a rule that allows a name
// or a prefix counts unless all of that is denied. (Kafka asks it of Write alone, which follows from nothing.)
func (v *View) Any(t Type, o Op) bool {
	if v.May(o, t, "hardcode") { // Kafka's word: super users, and where there are no rules
		return true
	}
	of := &v.names[t]
	if of.all.deny.Has(o) {
		return false
	}
	if of.all.allow.Has(o) {
		return true
	}
	for name, m := range of.literal {
		if m.allow.Has(o) && !m.deny.Has(o) && !v.deniedFrom(t, o, name) {
			return true
		}
	}
	for name, m := range of.prefixes {
		if m.allow.Has(o) && !v.deniedFrom(t, o, name) {
			return true
		}
	}
	return false
}

// deniedFrom says whether a prefix of name denies o.
func (v *View) deniedFrom(t Type, o Op, name string) bool {
	of := &v.names[t]
	for _, l := range of.lengths {
		if l > len(name) {
			return false
		}
		if of.prefixes[name[:l]].deny.Has(o) {
			return true
		}
	}
	return false
}
