package docs

import (
	"flag"
	"fmt"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	generated "github.com/streambus/streambus/tools/pages"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the tables of internals/packages.md")

// packageTable matches a comment that names directories, and the table of their packages below it.
var packageTable = regexp.MustCompile(`(?m)^(<!-- packages: (.+) -->\n)\n?(?:\|.*\n)*`)

// TestPackageMap checks the tables of the package map against the package comments. Each package is listed once, in
// the table that names its closest directory.
func TestPackageMap(t *testing.T) {
	const page = "internals/packages.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	tableOf := map[string]string{} // by directory; a table is identified by its list of directories
	for _, m := range packageTable.FindAllStringSubmatch(string(text), -1) {
		for dir := range strings.FieldsSeq(m[2]) {
			tableOf[dir] = m[2]
		}
	}
	rows := map[string]string{}
	comments := packageComments(t)
	for _, pkg := range slices.Sorted(maps.Keys(comments)) {
		dir := pkg
		for dir != "." && tableOf[dir] == "" {
			dir = path.Dir(dir)
		}
		switch {
		case dir == ".":
			t.Errorf("%s has no table for %s: add its directory to a <!-- packages: --> comment", page, pkg)
		case comments[pkg] == "":
			t.Errorf("%s has no package comment", pkg)
		default:
			rows[tableOf[dir]] += fmt.Sprintf("| `%s` | %s |\n", pkg, summary(comments[pkg]))
		}
	}
	current := packageTable.ReplaceAllStringFunc(string(text), func(table string) string {
		m := packageTable.FindStringSubmatch(table)
		return m[1] + "\n| Package | Responsibility |\n|---|---|\n" + rows[m[2]]
	})
	generated.Same(t, page, []byte(current), *rewrite)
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

var (
	subject = regexp.MustCompile(`^(Package |Command )?\w+ (is )?`)
	leadIn  = regexp.MustCompile(`(,[^,]*)?:$`) // a clause that introduces a list or an example
)

// summary returns the first sentence of a package comment, without the package's name, as a table cell.
func summary(comment string) string {
	s := new(doc.Package).Synopsis(comment)
	s = leadIn.ReplaceAllString(subject.ReplaceAllString(s, ""), ".")
	if strings.Contains(comment, "\nDeprecated: ") {
		s += " Deprecated."
	}
	return strings.ToUpper(s[:1]) + strings.ReplaceAll(s[1:], "|", `\|`)
}
