package problem

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// The manual lists every constant of codes.go, in the table that gives its effect on readiness, and no other code.
func TestManualListsTheCodes(t *testing.T) {
	read := func(name string) string {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	matches := func(pattern, text string) (all []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			all = append(all, m[1])
		}
		return all
	}
	if declared := matches(`= "(\w+)"`, read("codes.go")); !slices.Equal(declared, Codes) {
		t.Errorf("the constants are %v, but Codes has %v", declared, Codes)
	}
	tables := matches(`(?s)\| Reason \| Condition \|\n(.*?)\n\n`, read(filepath.Join(testenv.Root(), "docs/reference/health.md")))
	if len(tables) != 2 {
		t.Fatalf("health.md has %d tables of reasons", len(tables))
	}
	for i, unready := range []bool{true, false} {
		got := matches("`(\\w+)`", strings.Join(matches(`(?m)^\|([^|]*)\|`, tables[i]), ""))
		want := slices.DeleteFunc(slices.Clone(Codes), func(code string) bool { return Problem{Code: code}.Unready() != unready })
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("with unready %t, health.md lists %v, want %v", unready, got, want)
		}
	}
}
