package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The limit is on the total, generated pages included, so that moving text to another page does not satisfy it.
func TestManualStaysShort(t *testing.T) {
	const maxWords = 122_000
	words := 0
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		text, err := os.ReadFile(path)
		words += len(strings.Fields(string(text)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if words > maxWords {
		t.Errorf("the manual has %d words, want at most %d: delete what only transcribes the code", words, maxWords)
	}
}

func TestReadmeStaysShort(t *testing.T) {
	const maxWords = 999
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	if words := len(strings.Fields(string(text))); words > maxWords {
		t.Errorf("README.md has %d words, want at most %d", words, maxWords)
	}
}
