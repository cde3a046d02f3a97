package docgen

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/loadscript/internal/script"
)

var update = flag.Bool("update", false, "rewrite docs/reference/loadscript.md")

// docs/reference/loadscript.md matches the built-in tables; -update rewrites it, as `make docs` does.
func TestPage(t *testing.T) {
	const name = "../../../../docs/reference/loadscript.md"
	var got bytes.Buffer
	Page(&got)
	want, err := os.ReadFile(name)
	if err == nil && bytes.Equal(want, got.Bytes()) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date (run `make docs`): %v\n%s", name, err, cmp.Diff(string(want), got.String()))
	}
	if err := os.WriteFile(name, got.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The page documents every built-in once, with all its arguments, and its opening example is valid.
func TestPageIsComplete(t *testing.T) {
	if _, err := script.Load(t.Context(), script.Options{Path: "x.star", Source: []byte(pageScript)}); err != nil {
		t.Error(err)
	}
	var page strings.Builder
	Page(&page)
	for _, b := range language.Builtins {
		if slices.Contains(language.Distributions, b) || slices.Contains(language.Invariants, b) {
			if strings.Count(page.String(), "`"+signature(b)+"`") != 1 || strings.Count(page.String(), "| "+b.Doc+" |") != 1 {
				t.Errorf("%s or its description is not in exactly one row", b.Name)
			}
			continue
		}
		if n := strings.Count(page.String(), "### `"+b.Name+"`\n"); n != 1 {
			t.Errorf("%s appears on the page %d times", b.Name, n)
		}
		if !strings.Contains(page.String(), "](#"+anchor(b.Name)+")") {
			t.Errorf("no link to %s", b.Name)
		}
		_, section, _ := strings.Cut(page.String(), "### `"+b.Name+"`\n")
		section, _, _ = strings.Cut(section, "\n##")
		for i, p := range b.Params {
			if !strings.Contains(section, "`"+p.Name) || !strings.Contains(page.String(), argumentRow(b, i)) {
				t.Errorf("the page lacks the argument %s of %s", p.Name, b.Name)
			}
		}
	}
}

func TestEveryNameIsDocumented(t *testing.T) {
	for _, name := range append(Names(), "") {
		var out strings.Builder
		if !Doc(&out, name) || out.Len() == 0 {
			t.Errorf("no documentation of %q", name)
		}
	}
	if Doc(&strings.Builder{}, "nonsense") {
		t.Error("there is documentation of nonsense")
	}
}
