package platforms

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var platformBlock = regexp.MustCompile("(?s)<!-- test: platform (\\S+) -->\n```sh\n(.*?)```")

// guideBlocks returns the shell blocks of the manual that need a platform, by name.
func guideBlocks(t *testing.T) map[string]string {
	t.Helper()
	blocks := map[string]string{}
	for _, m := range platformBlock.FindAllStringSubmatch(readAll(t, "../../docs/*.md", "../../docs/*/*.md"), -1) {
		if blocks[m[1]] != "" {
			t.Fatalf("two blocks are named %s", m[1])
		}
		blocks[m[1]] = m[2]
	}
	return blocks
}

// readAll concatenates the files that match the patterns.
func readAll(t *testing.T, patterns ...string) string {
	t.Helper()
	var all strings.Builder
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		if len(files) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			all.Write(text)
		}
	}
	return all.String()
}

// The tests of the manual skip a platform's blocks, so each must have a case here.
func TestEveryGuideBlockHasACase(t *testing.T) {
	blocks := guideBlocks(t)
	used := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\s*guide (\S+)`).FindAllStringSubmatch(readAll(t, "testdata/*/*.sh"), -1) {
		used[m[1]] = true
		if blocks[m[1]] == "" {
			t.Errorf("the manual has no block %s", m[1])
		}
	}
	for name := range blocks {
		if !used[name] {
			t.Errorf("no script runs the block %s", name)
		}
	}
}
