package acl

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// After any additions and removals, an index equals one built from the remaining rules.
func TestIndexForgetsRemovedRules(t *testing.T) {
	rule := rapid.Custom(func(t *rapid.T) Rule {
		pick := func(of ...string) string { return rapid.SampledFrom(of).Draw(t, "") }
		return Rule{
			Topic, rapid.SampledFrom([]Pattern{Literal, Prefixed}).Draw(t, ""), pick("a", "ab", "*"),
			pick("User:a", AllUsers), pick("*", "10.0.0.1", "10.0.0.1/32", "10.0.0.0/8"),
			rapid.SampledFrom([]Op{Read, Write}).Draw(t, ""), Allow,
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		var got, want Index
		left := map[Rule]bool{}
		for _, r := range rapid.SliceOf(rule).Draw(t, "added") {
			got, left[r] = got.With(r), true
		}
		for _, r := range rapid.SliceOfN(rule, 10, 100).Draw(t, "removed") {
			got = got.Without(r)
			delete(left, r)
		}
		for r := range left {
			want = want.With(r)
		}
		if !reflect.DeepEqual(got, want) || !slices.Equal(slices.SortedFunc(got.All(), Compare),
			slices.SortedFunc(maps.Keys(left), Compare)) {
			t.Fatalf("has %v, want %v", slices.Collect(got.All()), left)
		}
	})
}
