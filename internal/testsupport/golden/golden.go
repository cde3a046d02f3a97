// Package golden compares terminal output with files in testdata. It is for tests only.
package golden

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/internal/columns"
)

// Terminal checks that the output at 80 and 120 columns, and at any other widths, fits and equals
// testdata/NAME-WIDTH.golden. A width of 0 is a pipe. With rewrite, it writes those files first.
func Terminal(t *testing.T, name string, rewrite bool, render func(width int) string, others ...int) {
	t.Helper()
	for _, width := range append([]int{80, 120}, others...) {
		got, path := render(width), fmt.Sprintf("testdata/%s-%d.golden", name, width)
		Fits(t, path, got, width)
		if rewrite {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("%s differs; run with -rewrite if this is wanted:\n%s", path, diff)
		}
	}
}

// Fits checks that no line of text is wider than width, unless that is 0.
func Fits(t *testing.T, name, text string, width int) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		if width > 0 && columns.Width(line) > width {
			t.Errorf("%s: wider than %d columns: %s", name, width, line)
		}
	}
}
