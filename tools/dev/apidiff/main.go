// Apidiff prints the incompatible API changes between two trees of a module, and exits with 0 whatever it finds.
//
//	apidiff OLD NEW
//
// It type-checks both trees from source. The command golang.org/x/exp/cmd/apidiff compiles them, which takes minutes with
// an empty build cache.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"slices"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: apidiff OLD NEW, with the root directories of two trees")
	}
	var modules [2]*apidiff.Module
	for i, dir := range os.Args[1:] {
		m, err := load(dir)
		if err != nil {
			log.Fatalf("apidiff: %s: %v", dir, err)
		}
		modules[i] = m
	}
	if err := apidiff.ModuleChanges(modules[0], modules[1]).TextIncompatible(os.Stdout, false); err != nil {
		log.Fatal("apidiff: ", err)
	}
}

func load(dir string) (*apidiff.Module, error) {
	// With NeedDeps, go/packages reads source instead of the compiler's export data.
	const mode = packages.NeedName | packages.NeedModule | packages.NeedTypes | packages.NeedImports | packages.NeedDeps
	config := &packages.Config{Dir: dir, Mode: mode, Env: append(os.Environ(), "CGO_ENABLED=0"), ParseFile: parseDeclarations}
	all, err := packages.Load(config, "./...")
	if err != nil {
		return nil, err
	}
	// Without their bodies, functions and unused imports cause soft errors, which leave the types intact.
	for p := range packages.Postorder(all) {
		if !slices.ContainsFunc(p.TypeErrors, func(e types.Error) bool { return !e.Soft }) {
			p.Errors = slices.DeleteFunc(p.Errors, func(e packages.Error) bool { return e.Kind == packages.TypeError })
		}
	}
	if n := packages.PrintErrors(all); n > 0 || len(all) == 0 {
		return nil, fmt.Errorf("found %d packages with %d errors", len(all), n)
	}
	m := &apidiff.Module{Path: all[0].Module.Path}
	for _, p := range all {
		m.Packages = append(m.Packages, p.Types)
	}
	return m, nil
}

// parseDeclarations omits the bodies of functions, which take most of the type checker's time and are no part of an API.
func parseDeclarations(positions *token.FileSet, name string, src []byte) (*ast.File, error) {
	file, err := parser.ParseFile(positions, name, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
	return file, nil
}
