package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var link = regexp.MustCompile(`\]\(([^)\s]+)\)`)

// TestLinks checks that every relative link has a target, including its heading.
func TestLinks(t *testing.T) {
	seen := 0
	for _, f := range pages(t) {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			to, heading, _ := strings.Cut(m[1], "#")
			if strings.Contains(to, "://") {
				continue // external
			}
			seen++
			target := filepath.Join(filepath.Dir(f), to)
			if to == "" {
				target = f
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", f, err)
			} else if heading != "" && !headings(t, target)[heading] {
				t.Errorf("%s: %s has no heading #%s", f, target, heading)
			}
		}
	}
	if seen < 20 {
		t.Errorf("only %d links were found", seen)
	}
}

var (
	heading = regexp.MustCompile("(?m)^#+ (.*)$")
	dropped = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// headings returns a page's anchors, as GitHub generates them.
func headings(t *testing.T, file string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(string(text), -1) {
		all[strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return all
}

// TestIndex checks that the index links to every page of the manual.
func TestIndex(t *testing.T) {
	index, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages(t) {
		if page != "README.md" && !strings.HasPrefix(page, "../") && !strings.Contains(string(index), "]("+page+")") {
			t.Errorf("docs/README.md does not link to %s", page)
		}
	}
}

var sourcePath = regexp.MustCompile("`((?:bench|broker|deploy|engine|internal|loadscript|scripts|tools|wire)/[\\w./-]+)`")

// TestSourcePaths checks that the files and packages named in code spans exist, so that a rename updates the manual.
func TestSourcePaths(t *testing.T) {
	seen := 0
	for _, page := range pages(t) {
		if strings.HasPrefix(page, "reference/") {
			continue // generated, with example paths
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range sourcePath.FindAllStringSubmatch(string(text), -1) {
			seen++
			if _, err := os.Stat(filepath.Join("..", m[1])); err != nil {
				t.Errorf("%s names %s, which does not exist", page, m[1])
			}
		}
	}
	if seen < 20 {
		t.Errorf("only %d paths were found", seen)
	}
}
