package acl

import "slices"

// View holds the permissions of one principal, with its groups, from one address. It is safe for concurrent use.
type View struct {
	names   []*masksByName // of the principal, and of each of its groups that has rules
	withACL *resources     // resources that have a rule for any principal; nil unless AllowIfNoACL
	super   bool
}

// AllowAll is the View of a super user.
var AllowAll = &View{super: true}

// masks are the allowed operations, including implied ones (R3), and the denied ones.
type masks struct{ allow, deny Ops }

func (m *masks) add(o masks) { m.allow |= o.allow; m.deny |= o.deny }

// masksByName indexes masks by resource type and name.
type masksByName [types]struct {
	all      masks // of the literal *
	literal  map[string]masks
	prefixes map[string]masks
	lengths  []int // the distinct prefix lengths, ascending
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

// add merges a rule into the index.
func (n *masksByName) add(r Rule) {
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
		if at, found := slices.BinarySearch(of.lengths, len(r.Name)); !found {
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

// of returns the masks of a resource, with one lookup for its name and one per prefix length.
func (n *masksByName) of(t Type, name string) masks {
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

// Ops returns the operations allowed on a resource.
func (v *View) Ops(t Type, name string) Ops {
	if v.super {
		return allOps
	}
	if v.withACL != nil && !v.withACL.covers(t, name) {
		return allOps
	}
	var m masks
	for _, names := range v.names {
		m.add(names.of(t, name))
	}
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
	var all masks
	for _, names := range v.names {
		all.add(names[t].all)
	}
	if all.deny.Has(o) || all.allow.Has(o) {
		return !all.deny.Has(o)
	}
	for _, names := range v.names {
		for name, m := range names[t].literal {
			if m.allow.Has(o) && v.Allows(o, t, name) {
				return true
			}
		}
		for name, m := range names[t].prefixes {
			if m.allow.Has(o) && !v.deniedByPrefix(t, o, name) {
				return true
			}
		}
	}
	return false
}

// deniedByPrefix reports whether a prefixed rule denies o on name.
func (v *View) deniedByPrefix(t Type, o Op, name string) bool {
	for _, names := range v.names {
		of := &names[t]
		for _, l := range of.lengths {
			if l <= len(name) && of.prefixes[name[:l]].deny.Has(o) {
				return true
			}
		}
	}
	return false
}
