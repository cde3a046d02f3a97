package main

import (
	"slices"
	"strings"
	"testing"
)

func TestJudge(t *testing.T) {
	const control = "- ./engine.(*Log).Control: changed from func() " + module + "internal/enginectl.Log to func() " + module
	for _, c := range []struct {
		change                  string
		breaks08, breaksTheLast bool
	}{
		{"- ./engine.Open: removed", true, true},
		{"- ./engine/batch.(*Builder).Add: removed", true, true},
		{"- package " + module + "wire: removed", true, true},
		{"- ./engine/enginectl.Removal: removed", true, false},
		{"- ./wire/client.Load: removed", true, false},
		{"- package " + module + "tools/pages: removed", true, false},
		{control + "engine/enginectl.Log", false, false},
		{control + "engine/enginectl.Engine", true, true},
		{"- ./engine.Options: changed from Options to Options", true, true},
		{"- ./tools/checks.Fatal: changed from func([]Result) bool to func([]Result) bool", false, false},
		{"- ./tools/checks.Fatal: changed from func([]Result) bool to func(Result) bool", true, false},
		{"- ./tools/checks.Fatal: removed", true, false},
		{"a line in an unknown format", true, true},
	} {
		report := "Incompatible changes:\n" + c.change + "\n"
		if broken, _ := judge(report, ""); (len(broken) > 0) != c.breaks08 {
			t.Errorf("since 0.8, %q breaks %q; want a break: %v", c.change, broken, c.breaks08)
		}
		if broken, _ := judge("", report); (len(broken) > 0) != c.breaksTheLast {
			t.Errorf("since the last release, %q breaks %q; want a break: %v", c.change, broken, c.breaksTheLast)
		}
	}
}

func TestOnlyListedPackagesExtendThePromise(t *testing.T) {
	const report = "Compatible changes:\n- ./engine.New: added\n- ./engine/codec.New: added\n"
	broken, added := judge(report, report)
	if want := []string{"- ./engine.New: added"}; len(broken) > 0 || !slices.Equal(added, want) {
		t.Errorf("broken %q and added %q, want only %q added", broken, added, want)
	}
}

func TestManualListsTheSamePackages(t *testing.T) {
	_, row, _ := strings.Cut(read("../../../docs/reference/compatibility.md"), "promised only in ")
	row, _, _ = strings.Cut(row, ".")
	named := strings.Fields(strings.NewReplacer("`", "", ",", "", " and ", " ").Replace(row))
	if !slices.Equal(named, listed) {
		t.Errorf("the manual lists %v, but the check lists %v", named, listed)
	}
}
