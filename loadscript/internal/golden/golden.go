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

// Terminal checks that the output at 80 and 120 columns fits, and equals testdata/NAME-WIDTH.txt. With REWRITE=1 in the
// environment, it writes those files first.
func Terminal(t *testing.T, name string, render func(width int) string) {
	t.Helper()
	for _, width := range []int{80, 120} {
		got, path := render(width), fmt.Sprintf("testdata/%s-%d.txt", name, width)
		for line := range strings.SplitSeq(got, "\n") {
			if n := columns.Width(line); n > width {
				t.Errorf("%s: a line has %d columns: %s", path, n, line)
			}
		}
		if os.Getenv("REWRITE") != "" {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("%s differs; run with REWRITE=1 if this is wanted:\n%s", path, diff)
		}
	}
}
