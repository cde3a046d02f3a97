package acl

import (
	"fmt"
	"net/netip"
)

// Decision is an authorization outcome and its reason.
type Decision struct {
	Allowed    bool
	Super      bool   // the principal is a super user
	SuperGroup string // the principal of the group that makes it one, if any
	NoACL      bool   // the resource has no rule, and AllowIfNoACL is set
	Rule       *Rule  // the deciding rule, if any
}

func (v Decision) String() string {
	switch {
	case v.SuperGroup != "":
		return "allowed: the principal is a member of " + v.SuperGroup + ", which is in super.users"
	case v.Super:
		return "allowed: the principal is a super user"
	case v.NoACL:
		return "allowed: the resource has no ACL, and allow.everyone.if.no.acl.found is set"
	case v.Allowed:
		return fmt.Sprint("allowed by: ", *v.Rule)
	case v.Rule != nil:
		return fmt.Sprint("denied by: ", *v.Rule)
	}
	return "denied: no ACL allows it"
}

// Explain returns the same outcome as a View, with the deciding rule. Of several, it picks the first by Compare.
func (s *Set) Explain(principal string, host netip.Addr, o Op, t Type, name string, groups ...string) Decision {
	if s.super[principal] {
		return Decision{Allowed: true, Super: true}
	}
	for group := range s.principalsOf(groups) {
		if s.super[group] {
			return Decision{Allowed: true, Super: true, SuperGroup: group}
		}
	}
	if s.withACL != nil && !s.withACL.covers(t, name) {
		return Decision{Allowed: true, NoACL: true}
	}
	var v Decision
	network := s.index.networks.narrowest(host)
	for r := range s.rulesFor(principal, groups) {
		if r.Type != t || !r.covers(name) || !r.applies(network) {
			continue
		}
		m := maskOf(r)
		allows := m.allow.Has(o)
		if !allows && !m.deny.Has(o) || v.Rule != nil && allows && !v.Allowed {
			continue
		}
		if v.Rule == nil || v.Allowed && !allows || Compare(r, *v.Rule) < 0 {
			v = Decision{Allowed: allows, Rule: &r}
		}
	}
	return v
}
