package script

import (
	"embed"
	"fmt"
	"io"
	"path"
	"strings"

	"go.starlark.net/syntax"
)

// The embedded @std library holds common helpers that do not need to be built-ins.

//go:embed std/*.star
var stdFiles embed.FS

const stdPrefix = "@std/"

// readStd is the text of a file of the library.
func readStd(label string) ([]byte, error) {
	return stdFiles.ReadFile("std/" + strings.TrimPrefix(label, stdPrefix))
}

// stdLabels are the files of the library, as load() names them.
func stdLabels() []string {
	entries, _ := stdFiles.ReadDir("std") // embedded, so it cannot fail
	var labels []string
	for _, e := range entries {
		labels = append(labels, stdPrefix+e.Name())
	}
	return labels
}

// stdFunction is a function of the library.
type stdFunction struct {
	signature string
	doc       string
}

// StdFunctions returns a library file's docstring and functions.
func stdFunctions(label string) (doc string, functions []stdFunction) {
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
		f := stdFunction{signature: strings.TrimSuffix(strings.TrimPrefix(line, "def "), ":")}
		f.doc = (&source{file: &syntax.File{Stmts: def.Body}}).docstring()
		functions = append(functions, f)
	}
	return (&source{file: file}).docstring(), functions
}

func printStd(w io.Writer) {
	fmt.Fprint(w, `These modules are embedded in loadscript:

  load("@std/payloads.star", "order_event")

`)
	for i, label := range stdLabels() {
		if i > 0 {
			fmt.Fprintln(w)
		}
		doc, functions := stdFunctions(label)
		fmt.Fprintf(w, "%s: %s\n\n", label, doc)
		for _, f := range functions {
			fmt.Fprintf(w, "  %s\n      %s\n", f.signature, wrap(f.doc, "      ", 94))
		}
	}
}

// isStd reports whether a label or display name belongs to the library.
func isStd(label string) bool { return strings.HasPrefix(label, stdPrefix) }

// stdPath checks a label.
func stdPath(label string) (string, *Diagnostic) {
	if _, err := readStd(label); err == nil && path.Clean(label) == label {
		return label, nil
	}
	d := &Diagnostic{Message: fmt.Sprintf("load(%q): no such file in the @std library", clip(label, 80)), Notes: []string{"available: " + strings.Join(stdLabels(), ", ")},
		Example: `load("@std/payloads.star", "order_event")`}
	if n := Nearest(label, stdLabels()); n != "" {
		d.Suggest = fmt.Sprintf("%q", n)
	}
	return "", d
}
