package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestRunHelpOpensWithTenFlagsAndGroupsTheRest(t *testing.T) {
	t.Parallel()
	var help strings.Builder
	execute(t.Context(), []string{"run", "--help"}, &help, io.Discard)
	listed := func(text string) (names []string) {
		for _, m := range regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([a-z-]+)`).FindAllStringSubmatch(text, -1) {
			names = append(names, m[1])
		}
		return names
	}
	lines := strings.SplitAfter(help.String(), "\n")
	first := listed(strings.Join(lines[:20], ""))
	if len(first) != 10 || first[0] != "brokers" {
		t.Errorf("the first screen has %q", first)
	}

	// Each flag is in exactly one group, and each name in a group is a flag.
	_, groups, _ := strings.Cut(help.String(), otherFlagGroups[0].title)
	got := append(first, listed(groups)...)
	want := append(flagNames(newRun(io.Discard, io.Discard).Flags()), flagNames(settingFlags(false))...)
	named := strings.Fields(commonFlags.names)
	for _, g := range otherFlagGroups {
		named = append(named, strings.Fields(g.names)...)
	}
	slices.Sort(want)
	if !slices.Equal(got, named) || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("the help lists\n%q\nthe groups name\n%q\nand run has\n%q", got, named, want)
	}
}
