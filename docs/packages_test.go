package docs

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

func TestEveryPackageHasAComment(t *testing.T) {
	comments := packageComments(t)
	if len(comments) == 0 {
		t.Fatal("found no packages")
	}
	for dir, comment := range comments {
		if comment == "" {
			t.Errorf("%s has no package comment", dir)
		}
	}
}

// packageComments returns the comment of every package in the repository, by directory. It ignores build tags.
func packageComments(t *testing.T) map[string]string {
	t.Helper()
	root, comments := os.DirFS(".."), map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case e.IsDir() && (e.Name()[0] == '.' || slices.Contains([]string{"bin", "node_modules", "testdata"}, e.Name())):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path.Join("..", name), nil, parser.PackageClauseOnly|parser.ParseComments)
		if err == nil && comments[path.Dir(name)] == "" {
			comments[path.Dir(name)] = f.Doc.Text()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return comments
}
