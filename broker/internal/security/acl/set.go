package acl

import (
	"iter"
	"net/netip"
	"slices"
	"sync"
)

// Options are the authorizer's settings.
type Options struct {
	Super        []string // super users and their groups, which bypass all rules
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

// View returns the permissions of a principal that connects from host, and is a member of the named groups. It caches
// one View per principal and group, but not their combinations, whose number has no bound.
func (s *Set) View(principal string, host netip.Addr, groups ...string) *View {
	if s.super[principal] {
		return AllowAll
	}
	network := s.index.networks.narrowest(host)
	own := s.cachedView(principal, network)
	names := own.names
	for group := range s.principalsOf(groups) {
		if s.super[group] {
			return AllowAll
		}
		if s.hasRules(group) {
			names = append(names, s.cachedView(group, network).names...)
		}
	}
	if len(names) == len(own.names) {
		return own
	}
	return &View{names: names, withACL: s.withACL}
}

func (s *Set) cachedView(principal string, network netip.Prefix) *View {
	key := viewKey{principal, network}
	if !s.hasRules(principal) {
		key.principal = AllUsers // principals without rules share a View, which bounds the cache
	}
	if v, ok := s.views.Load(key); ok {
		return v.(*View)
	}
	var names []*masksByName
	for _, network := range s.index.networks.containing(key.host) {
		for _, p := range slices.Compact([]string{key.principal, AllUsers}) {
			for t := range Type(types) {
				if of := s.index.masks.Get(scope{p, network, t}); of != nil {
					names = append(names, of)
				}
			}
		}
	}
	// The slice has no spare capacity, so appending to it copies it.
	kept, _ := s.views.LoadOrStore(key, &View{names: slices.Clip(names), withACL: s.withACL})
	return kept.(*View)
}

func (s *Set) hasRules(principal string) bool { return s.index.byPrincipal.Get(principal).Len() > 0 }

// principalsOf iterates over the principals of the groups that count. Group:* is none: its author meant a wildcard.
func (s *Set) principalsOf(groups []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, name := range groups {
			if name != "" && name != Wildcard && !yield(GroupPrefix+name) {
				return
			}
		}
	}
}

// rulesFor iterates over the rules of a principal, of its groups and of AllUsers.
func (s *Set) rulesFor(principal string, groups []string) iter.Seq[Rule] {
	principals := slices.AppendSeq(slices.Compact([]string{principal, AllUsers}), s.principalsOf(groups))
	return func(yield func(Rule) bool) {
		for _, p := range principals {
			for r := range s.index.byPrincipal.Get(p).Keys() {
				if !yield(r) {
					return
				}
			}
		}
	}
}
