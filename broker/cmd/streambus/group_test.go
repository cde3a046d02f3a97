package main

import "testing"

// TestScopeOf checks that a topic named without partitions selects all of them, in any flag order.
func TestScopeOf(t *testing.T) {
	for _, topics := range [][]string{{"a", "a:1"}, {"a:1", "a"}} {
		if scope, err := scopeOf(topics); err != nil || len(scope) != 1 || len(scope["a"]) != 0 {
			t.Errorf("%q: %v, %v", topics, scope, err)
		}
	}
	if scope, err := scopeOf([]string{"a:0", "a:1", "b"}); err != nil || len(scope["a"]) != 2 || len(scope) != 2 {
		t.Errorf("%v, %v", scope, err)
	}
}
