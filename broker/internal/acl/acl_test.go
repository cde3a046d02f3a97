package acl

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// model decides the slow way, sentence by sentence as Kafka describes its rules.
type model struct {
	rules        []Rule
	super        []string
	allowUnruled bool
}

func (m model) about(t Type, name string) (found []Rule) {
	for _, r := range m.rules {
		if r.Type == t && (r.Pattern == Literal && (r.Name == "*" || r.Name == name) || r.Pattern == Prefixed && strings.HasPrefix(name, r.Name)) {
			found = append(found, r)
		}
	}
	return found
}

func covered(ruleHost string, client netip.Addr) bool {
	if network, err := netip.ParsePrefix(ruleHost); err == nil {
		return network.Contains(client.Unmap())
	}
	addr, err := netip.ParseAddr(ruleHost)
	return ruleHost == "*" || err == nil && addr.Unmap() == client.Unmap()
}

func (m model) may(principal string, host netip.Addr, o Op, t Type, name string) bool {
	if slices.Contains(m.super, principal) {
		return true
	}
	about := m.about(t, name)
	if len(about) == 0 {
		return m.allowUnruled
	}
	allowed := false
	for _, r := range about {
		if r.Principal != principal && r.Principal != "User:*" || !covered(r.Host, host) {
			continue
		}
		if r.Permission == Deny && (r.Op == o || r.Op == All) {
			return false
		}
		follows := o == Describe && slices.Contains([]Op{Read, Write, Delete, Alter}, r.Op) || o == DescribeConfigs && r.Op == AlterConfigs
		if r.Permission == Allow && (r.Op == o || r.Op == All || follows) {
			allowed = true
		}
	}
	return allowed
}

// any follows Kafka's authorizeByResourceType.
func (m model) any(principal string, host netip.Addr, o Op, t Type) bool {
	if m.may(principal, host, o, t, "hardcode") {
		return true
	}
	var allow, deny []Rule
	for _, r := range m.rules {
		switch {
		case r.Type != t || r.Principal != principal && r.Principal != "User:*" || !covered(r.Host, host) || r.Op != o && r.Op != All:
		case r.Permission == Allow:
			allow = append(allow, r)
		case r.Pattern == Literal && r.Name == "*":
			return false
		default:
			deny = append(deny, r)
		}
	}
	return slices.ContainsFunc(allow, func(a Rule) bool {
		return a.Pattern == Literal && a.Name == "*" || !slices.ContainsFunc(deny, func(d Rule) bool {
			return d.Pattern == Prefixed && strings.HasPrefix(a.Name, d.Name) || a.Pattern == Literal && d.Pattern == Literal && a.Name == d.Name
		})
	})
}

var (
	principals = []string{"User:a", "User:b", "User:*", "User:root"}
	hosts      = []string{"*", "10.0.0.1", "::ffff:10.0.0.1", "0:0:0:0:0:0:0:1", "a.host", "10.0.0.0/8", "10.0.0.2/31", "0.0.0.0/0", "::/0"}
	from       = []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("::ffff:10.0.0.1"), netip.MustParseAddr("::1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("11.0.0.1"), {}}
	kinds      = []Type{Topic, Group}
	some       = []Op{Read, Write, Delete, Describe, AlterConfigs, DescribeConfigs}
)

func randomRule(t *rapid.T) Rule {
	return Rule{
		Type: rapid.SampledFrom(kinds).Draw(t, "type"), Pattern: rapid.SampledFrom([]Pattern{Literal, Literal, Prefixed}).Draw(t, "pattern"),
		Name:      rapid.SampledFrom([]string{"*", "x", "xy", "xyz", "y", "hard"}).Draw(t, "name"),
		Principal: rapid.SampledFrom(principals).Draw(t, "principal"), Host: rapid.SampledFrom(hosts).Draw(t, "host"),
		Op:         rapid.SampledFrom(append([]Op{All}, some...)).Draw(t, "op"),
		Permission: rapid.SampledFrom([]Permission{Allow, Allow, Deny}).Draw(t, "permission"),
	}
}

// TestDecisions compares every decision about a random set of rules with the model's (R1, R2, R3), and the reasons with both.
func TestDecisions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := model{rules: rapid.SliceOfN(rapid.Custom(randomRule), 0, 12).Draw(t, "rules"), super: []string{"User:root"}, allowUnruled: rapid.Bool().Draw(t, "allow unruled")}
		s := New(slices.Values(m.rules), Options{Super: m.super, AllowUnruled: m.allowUnruled})
		for _, p := range []string{"User:a", "User:b", "User:c", "User:root"} {
			for _, host := range from {
				v := s.View(p, host)
				for _, kind := range kinds {
					for _, o := range some {
						if got, want := v.Any(kind, o), m.any(p, host, o, kind); got != want && o != Describe && o != DescribeConfigs {
							t.Fatalf("%s from %s: %v on any %v: %t, want %t", p, host, o, kind, got, want)
						}
						for _, name := range []string{"x", "xy", "xyzz", "y", "*", "none", "hardcode"} {
							want := m.may(p, host, o, kind, name)
							if got := v.May(o, kind, name); got != want {
								t.Fatalf("%s from %s: %v on %v %s: %t, want %t", p, host, o, kind, name, got, want)
							}
							why := s.Why(p, host, o, kind, name)
							if why.Allowed != want || why.Rule != nil && !slices.Contains(m.rules, *why.Rule) || want && !why.Super && !why.Unruled && why.Rule == nil {
								t.Fatalf("%s from %s: %v on %v %s: %v, want %t", p, host, o, kind, name, why, want)
							}
						}
					}
				}
			}
		}
	})
}

func TestFilter(t *testing.T) {
	text := func(s string) *string { return &s }
	rule := Rule{Topic, Literal, "orders", "User:a", "*", Read, Allow}
	all, prefix := rule, rule
	all.Name, prefix.Pattern, prefix.Name = "*", Prefixed, "ord"
	whatever := Filter{Type: Any, Pattern: Any, Op: Any, Permission: Any}
	for _, c := range []struct {
		change func(*Filter)
		fits   []Rule
	}{
		{func(*Filter) {}, []Rule{rule, all, prefix}},
		{func(f *Filter) { f.Name = text("orders") }, []Rule{rule}},
		{func(f *Filter) { f.Name, f.Pattern = text("orders"), Match }, []Rule{rule, all, prefix}},
		{func(f *Filter) { f.Name, f.Pattern = text("order"), Match }, []Rule{all, prefix}},
		{func(f *Filter) { f.Name, f.Pattern = text("or"), Match }, []Rule{all}},
		{func(f *Filter) { f.Name, f.Pattern = text("ord"), Prefixed }, []Rule{prefix}},
		{func(f *Filter) { f.Name, f.Pattern = text("ord"), Literal }, nil},
		{func(f *Filter) { f.Pattern = Literal }, []Rule{rule, all}},
		{func(f *Filter) { f.Principal = text("User:*") }, nil},
		{func(f *Filter) { f.Host = text("10.0.0.1") }, nil},
		{func(f *Filter) { f.Op = Describe }, nil}, // what follows is no rule
		{func(f *Filter) { f.Permission = Deny }, nil},
		{func(f *Filter) { f.Type = Group }, nil},
	} {
		f := whatever
		c.change(&f)
		if err := f.Check(); err != nil {
			t.Error(err)
		}
		for _, r := range []Rule{rule, all, prefix} {
			if got, want := f.Fits(r), slices.Contains(c.fits, r); got != want {
				t.Errorf("%+v fits %v: %t", f, r, got)
			}
		}
	}
	one := Filter{rule.Type, rule.Pattern, &rule.Name, &rule.Principal, &rule.Host, rule.Op, rule.Permission}
	if r, ok := one.One(); !ok || r != rule || !one.Fits(rule) {
		t.Errorf("%v, %t", r, ok)
	}
	one.Pattern = Match
	if _, ok := one.One(); ok {
		t.Error("a filter for all that would apply has one rule")
	}
	for _, f := range []Filter{{}, {Type: Any}, {Type: Any, Pattern: Any, Op: Any}, {Type: -1, Pattern: Any, Op: Any, Permission: Any}} {
		if err := f.Check(); !errors.Is(err, ErrRule) {
			t.Errorf("%+v: %v", f, err)
		}
	}
}

func TestCheck(t *testing.T) {
	good := Rule{Topic, Literal, "orders", "User:a", "*", Read, Allow}
	if err := good.Check(); err != nil {
		t.Error(err)
	}
	for _, change := range []func(*Rule){
		func(r *Rule) { r.Type = Any }, func(r *Rule) { r.Type = 8 }, func(r *Rule) { r.Type = -1 }, func(r *Rule) { r.Pattern = Match },
		func(r *Rule) { r.Op = Any }, func(r *Rule) { r.Op = 16 }, func(r *Rule) { r.Permission = Any }, func(r *Rule) { r.Name = "" },
		func(r *Rule) { r.Type = Cluster }, func(r *Rule) { r.Principal = "alice" }, func(r *Rule) { r.Principal = "" }, func(r *Rule) { r.Name = strings.Repeat("n", maxText+1) },
	} {
		r := good
		change(&r)
		if err := r.Check(); !errors.Is(err, ErrRule) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// One View serves all who are about the same rules, however many principals and addresses come by.
func TestViewsAreShared(t *testing.T) {
	s := New(slices.Values([]Rule{{Topic, Literal, "t", "User:a", "10.0.0.1", Read, Allow}}), Options{})
	if s.View("User:b", from[0]) != s.View("User:c", from[1]) || s.View("User:a", from[2]) != s.View("User:a", from[3]) || s.View("User:a", from[0]) == s.View("User:a", from[3]) {
		t.Error("views are not shared as they should be")
	}
}

// many are n rules, a fifth of them prefixes, of principals in turn.
func many(n, principals int) []Rule {
	rules := make([]Rule, n)
	for i := range rules {
		rules[i] = Rule{Topic, Literal, fmt.Sprint("team-", i%97, "-topic-", i), fmt.Sprint("User:", i%principals), Wildcard, Read, Allow}
		if i%5 == 0 {
			rules[i].Pattern = Prefixed
		}
		if i%11 == 0 {
			rules[i].Permission = Deny
		}
	}
	return rules
}

func TestDecisionsAllocateNothing(t *testing.T) {
	v := New(slices.Values(many(10_000, 1)), Options{}).View("User:0", from[0])
	if n := testing.AllocsPerRun(100, func() { v.May(Read, Topic, "team-3-topic-1070") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkRules_Decision decides about names of which half are known, with 10,000 rules of one principal, and with 10.
func BenchmarkRules_Decision(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		b.Run(fmt.Sprint("rules=", n), func(b *testing.B) {
			v := New(slices.Values(many(n, 1)), Options{}).View("User:0", from[0])
			r := rand.New(rand.NewPCG(1, 1))
			names := make([]string, 1024)
			for i := range names {
				at := r.IntN(2 * n)
				names[i] = fmt.Sprint("team-", at%97, "-topic-", at)
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				v.May(Read, Topic, names[i%len(names)])
			}
		})
	}
}

// BenchmarkRules_Set is what a changed rule costs: a new Set, and the View of one principal in a hundred.
func BenchmarkRules_Set(b *testing.B) {
	rules := many(10_000, 100)
	b.ReportAllocs()
	for b.Loop() {
		New(slices.Values(rules), Options{}).View("User:0", from[0])
	}
}
