package authn

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// secret matches the names of values that must not leak through timing.
var secret = regexp.MustCompile(`(?i)key$|password|proof|proved|stored|signature|salted|digest|mac$|^sum$`)

// compares finds comparisons of secrets that are not constant-time.
func compares(fset *token.FileSet, f *ast.File) (at []string) {
	named := func(e ast.Expr) (found bool) {
		ast.Inspect(e, func(n ast.Node) bool {
			id, ok := n.(*ast.Ident)
			found = found || ok && secret.MatchString(id.Name)
			_, call := n.(*ast.CallExpr)
			return !call // a function's result, such as a length, is not a secret
		})
		return found
	}
	constant := func(e ast.Expr) bool {
		_, literal := e.(*ast.BasicLit)
		id, ok := e.(*ast.Ident)
		return literal || ok && id.Name == "nil"
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if (n.Op == token.EQL || n.Op == token.NEQ) && !constant(n.X) && !constant(n.Y) && (named(n.X) || named(n.Y)) {
				at = append(at, fset.Position(n.Pos()).String())
			}
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "bytes" && (n.Sel.Name == "Equal" || n.Sel.Name == "Compare") {
				at = append(at, fset.Position(n.Pos()).String())
			}
		}
		return true
	})
	return at
}

// Timing measurements would be unreliable, so this test inspects the source (P3, CVE-2021-38153).
func TestSecretsAreComparedInConstantTime(t *testing.T) {
	parse := func(name string, text any) []string {
		t.Helper()
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		return compares(fset, f)
	}
	for code, want := range map[string]int{
		"v.StoredKey == string(stored)": 1, "bytes.Equal(a, b)": 1, "password != other": 1,
		`password == ""`: 0, "hmac.Equal(stored, key)": 0, "len(proof) != len(key)": 0, "f.nonce != s.nonce": 0,
	} {
		if got := parse("x.go", "package x\nvar _ = "+code); len(got) != want {
			t.Errorf("%s: %d findings, want %d", code, len(got), want)
		}
	}
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) < 10 {
		t.Fatal(files, err)
	}
	for _, name := range append(files, "../../base/httpd/guard.go", "../../../../wire/scram/scram.go") {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, at := range parse(name, nil) {
			t.Errorf("%s: compare secrets with hmac.Equal", at)
		}
	}
}
