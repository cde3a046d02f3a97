package main

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// quick is how many seconds a test may take to be repeated. Quick tests are seldom run by themselves, so one that fails every tenth time is first seen in CI.
const quick = 0.1

// times are how many seconds each test function took, with the tests inside it: what a parallel one takes is not in the time of its parent.
type times map[test]float64

func (t times) add(id test, seconds float64) {
	id.Test, _, _ = strings.Cut(id.Test, "/")
	t[id] += seconds
}

// repeats are the arguments of go test that run the quick tests n times, for one package after the other.
func (t times) repeats(n int) (runs [][]string) {
	names := map[string][]string{}
	for id, seconds := range t {
		if seconds <= quick {
			names[id.Package] = append(names[id.Package], id.Test)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[p])
		runs = append(runs, []string{"-count", strconv.Itoa(n), "-timeout", "1h", "-run", "^(" + strings.Join(names[p], "|") + ")$", p})
	}
	return runs
}
