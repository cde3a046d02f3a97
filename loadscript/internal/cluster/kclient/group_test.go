package kclient

import "testing"

func TestGroupBalanced(t *testing.T) {
	for name, c := range map[string]struct {
		assignment map[string][]int32
		consumers  int
		want       bool
	}{
		"balanced":                     {map[string][]int32{"a": {0, 2}, "b": {1}}, 2, true},
		"more members than partitions": {map[string][]int32{"a": {0}, "b": {1}, "c": {2}, "d": nil}, 4, true},
		"a partition was added":        {map[string][]int32{"a": {0, 2}, "b": {1, 3}}, 2, true},
		"nothing assigned":             {map[string][]int32{"a": nil, "b": nil}, 2, false},
		"between cooperative rounds":   {map[string][]int32{"a": {0, 2}, "b": nil}, 2, false},
		"one member still has all":     {map[string][]int32{"a": {0, 1, 2}, "b": nil}, 2, false},
		"two owners":                   {map[string][]int32{"a": {0, 1}, "b": {1, 2}}, 2, false},
	} {
		if got := (Group{Assignment: c.assignment}).Balanced(3, c.consumers); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}
