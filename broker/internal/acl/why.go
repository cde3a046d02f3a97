package acl

import (
	"fmt"
	"net/netip"
)

// Verdict is a decision and what it rests on.
type Verdict struct {
	Allowed bool
	Super   bool  // because the principal is a super user
	Unruled bool  // because no rule is about the thing, and that is enough
	Rule    *Rule // that decides; nil: there is none
}

func (v Verdict) String() string {
	switch {
	case v.Super:
		return "allowed: a super user may do everything"
	case v.Unruled:
		return "allowed: no rule is about it, and allow.everyone.if.no.acl.found is set"
	case v.Allowed:
		return fmt.Sprint("allowed by: ", *v.Rule)
	case v.Rule != nil:
		return fmt.Sprint("denied by: ", *v.Rule)
	}
	return "denied: no rule allows it"
}

// Why gives the decision that a View gives, and the rule behind it: of several the first by Compare.
func (s *Set) Why(principal string, host netip.Addr, o Op, t Type, name string) Verdict {
	switch {
	case s.super[principal]:
		return Verdict{Allowed: true, Super: true}
	case s.ruled != nil && !s.ruled.covers(t, name):
		return Verdict{Allowed: true, Unruled: true}
	}
	var v Verdict
	network := s.index.networks.narrowest(host)
	for r := range s.about(principal) {
		if r.Type != t || !r.covers(name) || !r.applies(network) {
			continue
		}
		m := maskOf(r)
		allows := m.allow.Has(o)
		if !allows && !m.deny.Has(o) || v.Rule != nil && allows && !v.Allowed {
			continue
		}
		if v.Rule == nil || v.Allowed && !allows || Compare(r, *v.Rule) < 0 {
			v = Verdict{Allowed: allows, Rule: &r}
		}
	}
	return v
}
