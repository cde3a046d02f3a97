package acl

import (
	"iter"
	"net/netip"
	"strings"
	"sync"
)

// Options are what counts beside rules.
type Options struct {
	Super        []string // principals that may do everything, whatever rules say
	AllowUnruled bool     // Kafka's allow.everyone.if.no.acl.found: what no rule of anybody is about is everybody's
}

// Set is all rules. Any goroutine may use it.
type Set struct {
	index Index
	super map[string]bool
	ruled *resources // what rules are about; nil unless AllowUnruled

	views sync.Map // viewKey to *View: at most one for each principal and host that rules name, and one for all others
}

type viewKey struct {
	principal string
	host      netip.Prefix
}

// New makes a Set.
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
	if o.AllowUnruled {
		s.ruled = new(x.resources) // a copy, so that a View does not keep the whole index alive
	}
	return s
}

// View is what a principal may do who comes from host.
func (s *Set) View(principal string, host netip.Addr) *View {
	if s.super[principal] {
		return Everything
	}
	key := viewKey{principal, s.index.networks.narrowest(host)}
	if s.index.byPrincipal.Get(principal).Len() == 0 {
		key.principal = Everybody // of whom there are no rules of his own: there are more of them than of rules
	}
	if v, ok := s.views.Load(key); ok {
		return v.(*View)
	}
	v := &View{ruled: s.ruled}
	for r := range s.about(key.principal) {
		if r.applies(key.host) {
			v.names.add(r)
		}
	}
	kept, _ := s.views.LoadOrStore(key, v)
	return kept.(*View)
}

// about gives the rules of a principal, and those of all.
func (s *Set) about(principal string) iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for r := range s.index.byPrincipal.Get(principal).Keys() {
			if !yield(r) {
				return
			}
		}
		if principal == Everybody {
			return
		}
		for r := range s.index.byPrincipal.Get(Everybody).Keys() {
			if !yield(r) {
				return
			}
		}
	}
}

// Names says whether any rule is about a principal of this name, for those who ask whether he is known.
func (s *Set) Names(principal string) bool {
	return s.index.byPrincipal.Get(principal).Len() > 0 && !strings.HasSuffix(principal, ":*")
}
