package acl

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// Decision is an authorization outcome and its reason.
type Decision struct {
	Allowed    bool
	Super      bool   // the principal is a super user
	SuperGroup string // the principal of the group that makes it one, if any
	NoACL      bool   // the resource has no rule, and AllowIfNoACL is set
	Rule       *Rule  // the deciding rule, if any

	Prerequisite bool // the operation is allowed, but Rule denies the Describe that precedes it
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
	case v.Prerequisite && v.Rule != nil:
		return fmt.Sprint("denied by: ", *v.Rule, "; a client must describe it first")
	case v.Rule != nil:
		return fmt.Sprint("denied by: ", *v.Rule)
	}
	return "denied: no ACL allows it"
}

// Explain returns the same outcome as a View, with the deciding rule. Of several, it picks the first by Compare.
func (s *Set) Explain(principal string, host netip.Addr, o Op, t Type, name string, groups ...string) Decision {
	return s.explain(principal, s.index.networks.narrowest(host), o, t, name, groups)
}

// Answer is a Decision for the clients at some addresses.
type Answer struct {
	Decision
	Host string // as in the deciding rule; Wildcard for all clients that no other Answer covers
}

// Check answers a person's question whether a client can perform an operation. It differs from Explain in two ways. A
// client describes a resource before it reads or writes it, so a denied Describe decides too. Without a host, there is
// one more Answer for each address or range whose own rule decides.
func (s *Set) Check(principal string, host netip.Addr, o Op, t Type, name string, groups ...string) []Answer {
	decide := func(network netip.Prefix) Decision {
		v := s.explain(principal, network, o, t, name, groups)
		if v.Allowed && (o == Read || o == Write) && t != Cluster {
			if describe := s.explain(principal, network, Describe, t, name, groups); !describe.Allowed {
				describe.Prerequisite = true
				return describe
			}
		}
		return v
	}
	if host.IsValid() {
		return []Answer{{decide(s.index.networks.narrowest(host)), host.String()}}
	}

	var all []Answer
	for r := range s.rulesFor(principal, groups) {
		network, ok := parseHost(r.Host)
		if !ok || r.Type != t || !r.covers(name) {
			continue
		}
		if v := decide(network); v.Rule != nil && *v.Rule == r {
			all = append(all, Answer{v, r.Host})
		}
	}
	slices.SortFunc(all, func(a, b Answer) int { return cmp.Compare(a.Host, b.Host) })
	all = slices.CompactFunc(all, func(a, b Answer) bool { return a.Host == b.Host })
	return append(all, Answer{decide(netip.Prefix{}), Wildcard})
}

// explain decides for the clients in a network, or for those that no rule names if it is the zero Prefix.
func (s *Set) explain(principal string, network netip.Prefix, o Op, t Type, name string, groups []string) Decision {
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
