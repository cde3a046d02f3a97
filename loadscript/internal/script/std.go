package script

import (
	"embed"
	"fmt"
	"path"
	"strings"

	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// The embedded @std library holds common helpers that do not need to be built-ins.

//go:embed std/*.star
var stdFiles embed.FS

const stdPrefix = "@std/"

// readStd is the text of a file of the library.
func readStd(label string) ([]byte, error) {
	return stdFiles.ReadFile("std/" + strings.TrimPrefix(label, stdPrefix))
}

// StdLabels are the files of the library, as load() names them.
func StdLabels() []string {
	entries, _ := stdFiles.ReadDir("std") // embedded, so it cannot fail
	var labels []string
	for _, e := range entries {
		labels = append(labels, stdPrefix+e.Name())
	}
	return labels
}

// StdFunction is a function of the library.
type StdFunction struct {
	Signature string
	Doc       string
}

// StdFunctions returns a library file's docstring and functions.
func StdFunctions(label string) (doc string, functions []StdFunction) {
	text, err := readStd(label)
	if err != nil {
		return "", nil
	}
	file, err := dialect.Parse(label, text, 0)
	if err != nil {
		panic(fmt.Sprintf("script: parse %s: %v", label, err)) // a test loads them all
	}
	for _, st := range file.Stmts {
		def, ok := st.(*syntax.DefStmt)
		if !ok {
			continue
		}
		line := strings.Split(string(text), "\n")[def.Def.Line-1]
		f := StdFunction{Signature: strings.TrimSuffix(strings.TrimPrefix(line, "def "), ":")}
		f.Doc = (&source{file: &syntax.File{Stmts: def.Body}}).docstring()
		functions = append(functions, f)
	}
	return (&source{file: file}).docstring(), functions
}

// isStd reports whether a label or display name belongs to the library.
func isStd(label string) bool { return strings.HasPrefix(label, stdPrefix) }

// stdPath checks a label.
func stdPath(label string) (string, *Diagnostic) {
	if _, err := readStd(label); err == nil && path.Clean(label) == label {
		return label, nil
	}
	d := &Diagnostic{Message: fmt.Sprintf("load(%q): no such file in the @std library", diag.Clip(label, 80)),
		Notes:   []string{"available: " + strings.Join(StdLabels(), ", ")},
		Example: `load("@std/payloads.star", "order_event")`}
	if n := diag.Nearest(label, StdLabels()); n != "" {
		d.Suggest = fmt.Sprintf("%q", n)
	}
	return "", d
}
