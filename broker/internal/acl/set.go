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
	of    map[string][]Rule // by principal
	super map[string]bool
	hosts networks
	ruled *names // what rules are about; nil unless AllowUnruled

	views sync.Map // viewKey to *View: at most one for each principal and host that rules name, and one for all others
}

type viewKey struct {
	principal string
	host      netip.Prefix
}

// New makes a Set.
func New(rules iter.Seq[Rule], o Options) *Set {
	s := &Set{of: map[string][]Rule{}, super: map[string]bool{}}
	for _, p := range o.Super {
		s.super[p] = true
	}
	if o.AllowUnruled {
		s.ruled = new(names)
	}
	for r := range rules {
		s.of[r.Principal] = append(s.of[r.Principal], r)
		s.hosts.add(r.Host)
		if s.ruled != nil {
			s.ruled.add(r, true)
		}
	}
	return s
}

// View is what a principal may do who comes from host.
func (s *Set) View(principal string, host netip.Addr) *View {
	if s.super[principal] {
		return Everything
	}
	key := viewKey{principal, s.hosts.narrowest(host)}
	if s.of[principal] == nil {
		key.principal = Everybody // of whom there are no rules of his own: there are more of them than of rules
	}
	if v, ok := s.views.Load(key); ok {
		return v.(*View)
	}
	v := &View{ruled: s.ruled}
	for r := range s.about(key.principal) {
		if r.applies(key.host) {
			v.names.add(r, false)
		}
	}
	kept, _ := s.views.LoadOrStore(key, v)
	return kept.(*View)
}

// about gives the rules of a principal, and those of all.
func (s *Set) about(principal string) iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for _, r := range s.of[principal] {
			if !yield(r) {
				return
			}
		}
		if principal == Everybody {
			return
		}
		for _, r := range s.of[Everybody] {
			if !yield(r) {
				return
			}
		}
	}
}

// Names says whether any rule is about a principal of this name, for those who ask whether he is known.
func (s *Set) Names(principal string) bool {
	return len(s.of[principal]) > 0 && !strings.HasSuffix(principal, ":*")
}
