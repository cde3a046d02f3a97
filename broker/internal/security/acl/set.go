package acl

import (
	"iter"
	"net/netip"
	"strings"
	"sync"
)

// Options are the authorizer's settings.
type Options struct {
	Super        []string // super users, who bypass all rules
	AllowIfNoACL bool     // allow.everyone.if.no.acl.found
}

// Set is a snapshot of all rules. It is safe for concurrent use.
type Set struct {
	index   Index
	super   map[string]bool
	withACL *resources // resources that have a rule; nil unless AllowIfNoACL

	views sync.Map // viewKey to *View: at most one for each principal and host that rules name, and one for all others
}

type viewKey struct {
	principal string
	host      netip.Prefix
}

// New builds a Set.
func New(rules iter.Seq[Rule], o Options) *Set {
	var x Index
	for r := range rules {
		x = x.With(r)
	}
	return x.Set(o)
}

// Set makes a Set of the rules. Its cost does not depend on their number.
func (x Index) Set(o Options) *Set {
	s := &Set{index: x, super: map[string]bool{}}
	for _, p := range o.Super {
		s.super[p] = true
	}
	if o.AllowIfNoACL {
		s.withACL = new(x.resources) // a copy, so that a View does not keep the whole index alive
	}
	return s
}

// View returns the permissions of a principal that connects from host.
func (s *Set) View(principal string, host netip.Addr) *View {
	if s.super[principal] {
		return AllowAll
	}
	key := viewKey{principal, s.index.networks.narrowest(host)}
	if s.index.byPrincipal.Get(principal).Len() == 0 {
		key.principal = AllUsers // principals without rules share a View, which bounds the cache
	}
	if v, ok := s.views.Load(key); ok {
		return v.(*View)
	}
	v := &View{withACL: s.withACL}
	for r := range s.rulesFor(key.principal) {
		if r.applies(key.host) {
			v.names.add(r)
		}
	}
	kept, _ := s.views.LoadOrStore(key, v)
	return kept.(*View)
}

// rulesFor iterates over the rules of a principal and of AllUsers.
func (s *Set) rulesFor(principal string) iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for r := range s.index.byPrincipal.Get(principal).Keys() {
			if !yield(r) {
				return
			}
		}
		if principal == AllUsers {
			return
		}
		for r := range s.index.byPrincipal.Get(AllUsers).Keys() {
			if !yield(r) {
				return
			}
		}
	}
}

// HasPrincipal reports whether any rule names this principal explicitly.
func (s *Set) HasPrincipal(principal string) bool {
	return s.index.byPrincipal.Get(principal).Len() > 0 && !strings.HasSuffix(principal, ":*")
}
