package docs

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFoldersHaveAShortReadme checks that each top-level code folder says what it holds, on one screen.
func TestFoldersHaveAShortReadme(t *testing.T) {
	const maxLines = 25
	folders := map[string]bool{}
	for pkg := range packageComments(t) {
		folder, _, _ := strings.Cut(pkg, "/")
		folders[folder] = true
	}
	delete(folders, "docs") // Its README is the index of the manual.
	if !folders["engine"] {
		t.Fatalf("found the code folders %v, which lack engine", folders)
	}

	for folder := range folders {
		text, err := os.ReadFile(filepath.Join("..", folder, "README.md"))
		if err != nil {
			t.Errorf("%s needs a README that says what is there, where to start reading and how to test it: %v", folder, err)
		}
		if lines := bytes.Count(text, []byte("\n")); lines > maxLines {
			t.Errorf("%s/README.md has %d lines, want at most %d", folder, lines, maxLines)
		}
	}
}
