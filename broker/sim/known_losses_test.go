package sim

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

//go:embed testdata/losses.txt
var knownLosses string

// TestKnownLosses checks that each entry of losses.txt names existing tests, or gives a reason why it needs none.
func TestKnownLosses(t *testing.T) {
	source := map[string]string{} // the test source, by package
	read := func(dir string) string {
		if text, ok := source[dir]; ok {
			return text
		}
		names, err := filepath.Glob(filepath.Join("../..", dir, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		for _, name := range names {
			b, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			text.Write(b)
		}
		source[dir] = text.String()
		return source[dir]
	}
	const all = 63
	listed, references := 0, 1
	for line := range strings.Lines(knownLosses) {
		line = strings.TrimRight(line, "\n")
		entry, indented := strings.CutPrefix(line, "\t")
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
		case !indented:
			listed++
			if !strings.HasPrefix(line, fmt.Sprint(listed, " ")) {
				t.Errorf("%q should have number %d", line, listed)
			}
			if references == 0 {
				t.Errorf("the entry before %q has neither a test nor a reason", line)
			}
			references = 0
		case strings.HasPrefix(entry, "- "):
			references++
		default:
			references++
			dir, test, _ := strings.Cut(entry, " ")
			name, part, parts := strings.Cut(test, "/")
			if text := read(dir); !strings.Contains(text, "\nfunc "+name+"(") || parts && !strings.Contains(text, fmt.Sprintf("%q", part)) {
				t.Errorf("test %s does not exist in %s", test, dir)
			}
		}
	}
	if listed != all || references == 0 {
		t.Errorf("%d entries, want %d, each with a test or a reason", listed, all)
	}
}
