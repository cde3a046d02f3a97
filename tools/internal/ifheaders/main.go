// Ifheaders lists the if statements that hide a side effect in their header, and fails if there are any. `make lint`
// runs it:
//
//	ifheaders DIR...
//
// It only parses, so it also sees the files that build tags exclude.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
)

func main() {
	log.SetFlags(0)
	var found []token.Position
	for _, dir := range os.Args[1:] {
		more, err := find(dir)
		if err != nil {
			log.Fatal(err)
		}
		found = append(found, more...)
	}

	for _, at := range found {
		fmt.Printf("%s: this if header has a side effect; move it to a line of its own\n", at)
	}
	if len(found) > 0 {
		os.Exit(1)
	}
}

// find returns the positions of such statements in the Go files below dir, except in test data.
func find(dir string) (found []token.Position, err error) {
	files := token.NewFileSet()
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata":
			return fs.SkipDir
		case entry.IsDir() || filepath.Ext(path) != ".go":
			return nil
		}

		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.IfStmt); ok && hidesEffect(s) {
				found = append(found, files.Position(s.Pos()))
			}
		}
		return nil
	})
	return found, err
}

// hidesEffect reports whether the header does more than declare variables, or assign one result that the condition tests.
func hidesEffect(s *ast.IfStmt) bool {
	assign, ok := s.Init.(*ast.AssignStmt)
	if !ok {
		return s.Init != nil
	}
	if assign.Tok == token.DEFINE {
		return false
	}
	if len(assign.Rhs) > 1 {
		return true
	}

	var assigned []string
	for _, left := range assign.Lhs {
		assigned = append(assigned, types.ExprString(left))
	}
	for node := range ast.Preorder(s.Cond) {
		if e, ok := node.(ast.Expr); ok && slices.Contains(assigned, types.ExprString(e)) {
			return false
		}
	}
	return true
}
