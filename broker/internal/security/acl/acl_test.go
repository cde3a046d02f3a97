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

// model is a slow, literal implementation of Kafka's documented ACL semantics.
type model struct {
	rules        []Rule
	super        []string
	allowIfNoACL bool
}

func (m model) matching(t Type, name string) (found []Rule) {
	for _, r := range m.rules {
		if r.Type == t && (r.Pattern == Literal && (r.Name == "*" || r.Name == name) ||
			r.Pattern == Prefixed && strings.HasPrefix(name, r.Name)) {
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
	about := m.matching(t, name)
	if len(about) == 0 {
		return m.allowIfNoACL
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
			return d.Pattern == Prefixed && strings.HasPrefix(a.Name, d.Name) ||
				a.Pattern == Literal && d.Pattern == Literal && a.Name == d.Name
		})
	})
}

var (
	principals = []string{"User:a", "User:b", "User:*", "User:root"}
	hosts      = []string{"*", "10.0.0.1", "::ffff:10.0.0.1", "0:0:0:0:0:0:0:1", "a.host", "10.0.0.0/8", "10.0.0.2/31", "0.0.0.0/0", "::/0"}
	from       = []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("::ffff:10.0.0.1"),
		netip.MustParseAddr("::1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("11.0.0.1"), {}}
	kinds = []Type{Topic, Group}
	some  = []Op{Read, Write, Delete, Describe, AlterConfigs, DescribeConfigs}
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

// TestDecisions compares every decision and its explanation with the model, for random rules (R1, R2, R3).
func TestDecisions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := model{rules: rapid.SliceOfN(rapid.Custom(randomRule), 0, 12).Draw(t, "rules"), super: []string{"User:root"},
			allowIfNoACL: rapid.Bool().Draw(t, "allow if no ACL")}
		s := New(slices.Values(m.rules), Options{Super: m.super, AllowIfNoACL: m.allowIfNoACL})
		for _, p := range []string{"User:a", "User:b", "User:c", "User:root"} {
			for _, host := range from {
				v := s.View(p, host)
				for _, kind := range kinds {
					for _, o := range some {
						if got, want := v.AllowsAny(kind, o), m.any(p, host, o, kind); got != want && o != Describe && o != DescribeConfigs {
							t.Fatalf("%s from %s: %v on any %v: %t, want %t", p, host, o, kind, got, want)
						}
						for _, name := range []string{"x", "xy", "xyzz", "y", "*", "none", "hardcode"} {
							want := m.may(p, host, o, kind, name)
							if got := v.Allows(o, kind, name); got != want {
								t.Fatalf("%s from %s: %v on %v %s: %t, want %t", p, host, o, kind, name, got, want)
							}
							why := s.Explain(p, host, o, kind, name)
							if why.Allowed != want || why.Rule != nil && !slices.Contains(m.rules, *why.Rule) ||
								want && !why.Super && !why.NoACL && why.Rule == nil {
								t.Fatalf("%s from %s: %v on %v %s: %v, want %t", p, host, o, kind, name, why, want)
							}
						}
					}
				}
			}
		}
	})
}

// R5: a client gets the decisions of a user who has all rules of its groups.
func TestGroups(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rules := rapid.SliceOfN(rapid.Custom(randomRule), 0, 12).Draw(t, "rules")
		groups := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "g", "h", "none", "*", "", "root"}), 0, 3).Draw(t, "groups")
		o := Options{Super: []string{"Group:root"}, AllowIfNoACL: rapid.Bool().Draw(t, "allow if no ACL")}
		member := func(group string) bool { return group != "*" && slices.Contains(groups, group) }
		m := model{allowIfNoACL: o.AllowIfNoACL}
		if member("root") {
			m.super = []string{"User:a"}
		}
		for i := range rules {
			r := rules[i]
			if group := rapid.SampledFrom([]string{"", "a", "g", "h", "*"}).Draw(t, "group"); group != "" {
				rules[i].Principal, r.Principal = GroupPrefix+group, "User:other"
				if member(group) {
					r.Principal = "User:a"
				}
			}
			m.rules = append(m.rules, r)
		}
		s, host := New(slices.Values(rules), o), rapid.SampledFrom(from).Draw(t, "host")
		v := s.View("User:a", host, groups...)
		s.View("User:a", host, "h", "g", "a") // must not change v
		for _, kind := range kinds {
			if got, want := v.AllowsAny(kind, Write), m.any("User:a", host, Write, kind); got != want {
				t.Fatalf("write on any %v: %t, want %t", kind, got, want)
			}
			for _, op := range some {
				for _, name := range []string{"x", "xy", "xyzz", "y", "none"} {
					want, why := m.may("User:a", host, op, kind, name), s.Explain("User:a", host, op, kind, name, groups...)
					if got := v.Allows(op, kind, name); got != want || why.Allowed != want || (why.SuperGroup != "") != member("root") {
						t.Fatalf("%v on %v %s: %t (%v), want %t", op, kind, name, got, why, want)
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
		{func(f *Filter) { f.Op = Describe }, nil}, // implied operations do not match
		{func(f *Filter) { f.Permission = Deny }, nil},
		{func(f *Filter) { f.Type = Group }, nil},
	} {
		f := whatever
		c.change(&f)
		if err := f.Check(); err != nil {
			t.Error(err)
		}
		for _, r := range []Rule{rule, all, prefix} {
			if got, want := f.Matches(r), slices.Contains(c.fits, r); got != want {
				t.Errorf("%+v matches %v: %t", f, r, got)
			}
		}
	}
	one := Filter{rule.Type, rule.Pattern, &rule.Name, &rule.Principal, &rule.Host, rule.Op, rule.Permission}
	if r, ok := one.Exact(); !ok || r != rule || !one.Matches(rule) {
		t.Errorf("%v, %t", r, ok)
	}
	one.Pattern = Match
	if _, ok := one.Exact(); ok {
		t.Error("a Match filter is treated as exact")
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
		func(r *Rule) { r.Type = Cluster }, func(r *Rule) { r.Principal = "alice" }, func(r *Rule) { r.Principal = "" },
		func(r *Rule) { r.Name = strings.Repeat("n", maxText+1) },
	} {
		r := good
		change(&r)
		if err := r.Check(); !errors.Is(err, ErrRule) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// Principals and addresses to which the same rules apply share one View.
func TestViewsAreShared(t *testing.T) {
	s := New(slices.Values([]Rule{{Topic, Literal, "t", "User:a", "10.0.0.1", Read, Allow}}), Options{})
	if s.View("User:b", from[0]) != s.View("User:c", from[1]) || s.View("User:a", from[2]) != s.View("User:a",
		from[3]) || s.View("User:a", from[0]) == s.View("User:a", from[3]) {
		t.Error("views are not shared as they should be")
	}
}

// many returns n rules, a fifth of them prefixed, spread over the principals.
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
	if n := testing.AllocsPerRun(100, func() { v.Allows(Read, Topic, "team-3-topic-1070") }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkRules_Decision authorizes names, half of which have a rule, with 10 and 10,000 rules of one principal.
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
				v.Allows(Read, Topic, names[i%len(names)])
			}
		})
	}
}

// BenchmarkRules_Set measures a new Set and the View of one principal in a hundred.
func BenchmarkRules_Set(b *testing.B) {
	rules := many(10_000, 100)
	b.ReportAllocs()
	for b.Loop() {
		New(slices.Values(rules), Options{}).View("User:0", from[0])
	}
}
