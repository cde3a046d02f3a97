package meta

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/security/acl"
)

func rulesOf(n int) []acl.Rule {
	rules := make([]acl.Rule, n)
	for i := range rules {
		rules[i] = acl.Rule{
			Type: acl.Topic, Pattern: acl.Literal, Name: fmt.Sprint("a-topic-with-a-name-", i),
			Principal: fmt.Sprint("User:", i%100), Host: "*",
			Op: acl.Read, Permission: acl.Allow,
		}
	}
	return rules
}

// TestACLsOutliveASnapshot checks 10,000 rules across a restart, a snapshot, and another restart.
func TestACLsOutliveASnapshot(t *testing.T) {
	j := &memJournal{}
	s := open(t, j)
	rules := rulesOf(10_000)
	if err := s.CreateACLs(t.Context(), rules); err != nil {
		t.Fatal(err)
	}
	if n := len(j.batches); n > 10 {
		t.Errorf("%d batches for one request", n)
	}
	want := s.Image().ACLs.all()
	check := func(when string) {
		if got := s.Image().ACLs.all(); len(got) != len(rules) || !slices.Equal(got, want) {
			t.Fatalf("%s: %d rules", when, len(got))
		}
	}
	s = open(t, j)
	check("after a restart")
	s.log.since = snapshotEvery
	if err := s.SetGroup(t.Context(), "g", nil); err != nil || j.batches[0].BaseOffset() == 0 {
		t.Fatalf("no snapshot: %v", err)
	}
	s = open(t, j)
	check("after a snapshot")
}

func TestAlterACLs(t *testing.T) {
	j := &memJournal{}
	s := open(t, j)
	rules := rulesOf(3)
	if err := s.CreateACLs(t.Context(), append(rules, rules...)); err != nil || len(s.Image().ACLs.all()) != 3 {
		t.Fatal(err, s.Image().ACLs)
	}
	before, batches := s.Image().ACLs, len(j.batches)
	if err := s.CreateACLs(t.Context(), rules[:1]); err != nil || s.Image().ACLs != before || len(j.batches) != batches {
		t.Errorf("an existing rule was created again: %v", err)
	}
	every := acl.Filter{Type: acl.Any, Pattern: acl.Any, Op: acl.Any, Permission: acl.Any}
	named := every
	named.Name = &rules[1].Name
	found, err := s.DeleteACLs(t.Context(), []acl.Filter{named, named})
	if err != nil || !slices.Equal(found[0], rules[1:2]) || !slices.Equal(found[1], rules[1:2]) {
		t.Errorf("%v, %v", found, err)
	}
	if s = open(t, j); !slices.Equal(s.Image().ACLs.Find(every), []acl.Rule{rules[0], rules[2]}) {
		t.Errorf("remaining rules: %v", s.Image().ACLs.Find(every))
	}
	if _, err = s.DeleteACLs(t.Context(), []acl.Filter{every}); err != nil || s.Image().ACLs != nil {
		t.Errorf("%v, %v", err, s.Image().ACLs)
	}
}

func TestACLsOfAnySize(t *testing.T) {
	s := open(t, &memJournal{})
	long := strings.Repeat("x", 1<<15-6)
	var rules []acl.Rule
	for i := range 20 {
		rules = append(rules, acl.Rule{Type: acl.Topic, Pattern: acl.Literal, Name: fmt.Sprint(i, long),
			Principal: "User:" + long, Host: long, Op: acl.Read, Permission: acl.Deny})
	}
	if err := s.CreateACLs(t.Context(), rules); err != nil || len(s.Image().ACLs.all()) != len(rules) {
		t.Errorf("%v, %d rules", err, len(s.Image().ACLs.all()))
	}
}

func TestFiltersThatOverlap(t *testing.T) {
	s := open(t, &memJournal{})
	if err := s.CreateACLs(t.Context(), rulesOf(6000)); err != nil {
		t.Fatal(err)
	}
	before := s.Image()
	every := acl.Filter{Type: acl.Any, Pattern: acl.Any, Op: acl.Any, Permission: acl.Any}
	if _, err := s.DeleteACLs(t.Context(), []acl.Filter{every, every, every}); !errors.Is(err, ErrOverlap) || s.Image() != before {
		t.Error(err)
	}
	if found, err := s.DeleteACLs(t.Context(), []acl.Filter{every, every}); err != nil || len(found[1]) != 6000 {
		t.Error(err)
	}
}

// TestStoredRule pins the stored encoding of a rule, which existing data directories contain.
func TestStoredRule(t *testing.T) {
	rule := acl.Rule{Type: acl.Group, Pattern: acl.Prefixed, Name: "g", Principal: "User:a", Host: "*", Op: acl.Read, Permission: acl.Deny}
	for k, want := range map[kind]string{
		aclsCreated: "\x12\x00\x00\x01\x03\x04\x00\x01g\x00\x06User:a\x00\x01*\x03\x02",
		aclsDeleted: "\x13\x00\x00\x01\x03\x04\x00\x01g\x00\x06User:a\x00\x01*\x03\x02",
	} {
		if got := string((record{kind: k, acls: []acl.Rule{rule}}).append(nil)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
		if r, err := decodeRecord([]byte(want)); err != nil || !slices.Equal(r.acls, []acl.Rule{rule}) {
			t.Errorf("%+v, %v", r, err)
		}
	}
}
