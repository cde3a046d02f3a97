package script

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// docs/LOADSCRIPT.md matches the built-in tables; -update rewrites it, as `make docs` does.
func TestPage(t *testing.T) {
	const name = "../../../docs/LOADSCRIPT.md"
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

// The page documents every built-in once, and its opening example is valid.
func TestPageIsWhole(t *testing.T) {
	load(t, pageScript)
	var page strings.Builder
	Page(&page)
	for _, b := range builtins {
		if n := strings.Count(page.String(), "### `"+b.Name+"`\n"); n != 1 {
			t.Errorf("%s appears on the page %d times", b.Name, n)
		}
		if !strings.Contains(page.String(), "](#"+anchor(b.Name)+")") {
			t.Errorf("no link to %s", b.Name)
		}
	}
}
