package main

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// quick is the longest duration, in seconds, of a test that -often repeats. Repetition finds flaky tests before CI
// does.
const quick = 0.1

// times holds the seconds that each test function took, plus those of its subtests: a parent's time excludes parallel
// subtests.
type times map[test]float64

func (t times) add(id test, seconds float64) {
	id.Test, _, _ = strings.Cut(id.Test, "/")
	t[id] += seconds
}

// repeats returns the go test arguments that run the quick tests n times, one list per package.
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
