package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestWorkflowsDependOnNeitherTheHostNorTheDate(t *testing.T) {
	files, _ := filepath.Glob("../.github/workflows/*.yml")
	var workflows string
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		workflows += string(text)
	}
	for line := range strings.Lines(workflows) {
		if regexp.MustCompile(`[@-]latest\b[^:]`).MatchString(line) {
			t.Errorf("a version is not pinned: %s", line)
		}
		if strings.Contains(line, "bin/preflight") && !strings.Contains(line, "|| test $? = 1") {
			t.Errorf("a failed check of the host stops a workflow: %s", line)
		}
	}

	// Dependabot updates only the workflows, so the manual's example must follow them.
	manual, err := os.ReadFile("loadscript/results-and-ci.md")
	actions := regexp.MustCompile(`uses: ([\w-]+/[\w-]+)\S*(@\S+)`).FindAllStringSubmatch(string(manual), -1)
	if err != nil || len(actions) == 0 {
		t.Fatalf("the manual has no workflow (%v)", err)
	}
	for _, m := range actions {
		if !strings.Contains(workflows, m[1]+m[2]) {
			t.Errorf("the manual has %q, but no workflow uses that version", m[0])
		}
	}
}
