package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

const (
	maxSlowest = 10  // entries in each list
	minSlow    = 1.0 // seconds; faster packages and tests are not listed
)

// printSlowest prints the slowest packages and test functions.
func (r *report) printSlowest(module string) {
	var packages, tests []test
	for _, id := range slices.SortedFunc(maps.Keys(r.elapsed), func(a, b test) int {
		return cmp.Or(cmp.Compare(r.elapsed[b], r.elapsed[a]), cmp.Compare(a.name(module), b.name(module)))
	}) {
		switch {
		case r.elapsed[id] < minSlow:
		case id.Test == "":
			packages = append(packages, id)
		default:
			tests = append(tests, id)
		}
	}
	list := func(what string, ids []test) {
		if len(ids) > 0 {
			fmt.Fprintf(r.out, "\nSlowest %s:\n", what)
		}
		for _, id := range ids[:min(len(ids), maxSlowest)] {
			fmt.Fprintf(r.out, "  %6.1fs  %s\n", r.elapsed[id], id.name(module))
		}
	}
	list("packages", packages)
	list("tests", tests)
}
