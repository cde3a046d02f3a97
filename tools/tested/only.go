package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// testFunction matches the functions that "go test -run" selects.
var testFunction = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// only rewrites the arguments of go test so that it runs just the tests in files whose build constraint names tag.
// The package patterns are the trailing arguments that start with a dot.
//
// go test takes one -run pattern for all packages. So an untagged test runs too if its package has tagged tests and a
// tagged test of another package has the same name.
func only(tag string, args []string, errs io.Writer) ([]string, error) {
	n := len(args)
	for n > 0 && strings.HasPrefix(args[n-1], ".") {
		n--
	}
	flags, patterns := args[:n], args[n:]
	list := exec.Command("go", append([]string{"list", "-e", "-find", "-json"}, patterns...)...)
	list.Stderr = errs
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages, names []string
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p struct{ ImportPath, Dir string }
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		found, err := taggedTests(p.Dir, tag)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			packages, names = append(packages, p.ImportPath), append(names, found...)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no test in %s is tagged %s", strings.Join(patterns, " "), tag)
	}
	slices.Sort(names)
	return slices.Concat([]string{"-run", "^(" + strings.Join(slices.Compact(names), "|") + ")$"}, flags, packages), nil
}

// taggedTests returns the test functions of a directory's files whose build constraint names tag.
func taggedTests(dir, tag string) (names []string, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if !tagged(file, tag) {
			continue
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && f.Recv == nil && f.Name.Name != "TestMain" && testFunction.MatchString(f.Name.Name) {
				names = append(names, f.Name.Name)
			}
		}
	}
	return names, nil
}

func tagged(file *ast.File, tag string) (named bool) {
	for _, group := range file.Comments {
		for _, c := range group.List {
			if expr, err := constraint.Parse(c.Text); err == nil && c.Pos() < file.Package {
				expr.Eval(func(t string) bool { // Eval visits every tag
					named = named || t == tag
					return true
				})
			}
		}
	}
	return named
}
