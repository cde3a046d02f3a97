package script

import (
	"bytes"
	"fmt"

	"go.starlark.net/syntax"
)

// CheckSyntax parses a script without running it. The error is Errors.
func CheckSyntax(name string, text []byte) error {
	if _, err := dialect.Parse(name, text, 0); err != nil {
		s := newSession(Options{Path: name}, builtins)
		src := newSource(name, text)
		s.sources.add(src)
		s.diags.reportSyntax(src, err)
		return s.diags.found
	}
	return nil
}

// IndentWithSpaces replaces the tabs that indent a valid script by the spaces that they stand for. It keeps those in strings.
func IndentWithSpaces(text []byte) []byte {
	file, err := dialect.Parse("", text, 0)
	if err != nil {
		return text
	}
	inString := map[int]bool{} // by line number
	syntax.Walk(file, func(n syntax.Node) bool {
		if literal, ok := n.(*syntax.Literal); ok {
			start, end := literal.Span()
			for line := start.Line + 1; line <= end.Line; line++ {
				inString[int(line)] = true
			}
		}
		return true
	})

	const tabStop = 8 // as in the interpreter's scanner
	var out []byte
	for i, line := range bytes.SplitAfter(text, []byte("\n")) {
		width := 0
		for !inString[i+1] && len(line) > 0 && (line[0] == ' ' || line[0] == '\t') {
			if line[0] == '\t' {
				width += tabStop - 1 - width%tabStop
			}
			width, line = width+1, line[1:]
		}
		out = append(append(out, bytes.Repeat([]byte(" "), width)...), line...)
	}
	return out
}

// SameProgram reports whether the interpreter's parser reads both texts as the same program, apart from their layout,
// comments, redundant parentheses and the spelling of literals. If not, line is where the original first differs.
func SameProgram(original, changed []byte) (line int, same bool) {
	want, err := flatten(original)
	if err != nil {
		return 1, false
	}
	got, err := flatten(changed)
	if err != nil {
		return 1, false
	}
	for i, node := range want {
		if i >= len(got) || got[i].label != node.label {
			return node.line, false
		}
	}
	return 0, true
}

// flatNode is the start or the end of a node in a syntax tree.
type flatNode struct {
	label string
	line  int
}

// flatten lists the nodes of a program in depth-first order, each followed by its children and an empty label.
func flatten(text []byte) (nodes []flatNode, err error) {
	file, err := dialect.Parse("", text, 0)
	if err != nil {
		return nil, err
	}
	line := 1
	var visit func(syntax.Node) bool
	visit = func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.ParenExpr:
			syntax.Walk(n.X, visit)
			return false
		case nil:
			nodes = append(nodes, flatNode{"", line})
		default:
			line = max(line, int(syntax.Start(n).Line))
			nodes = append(nodes, flatNode{fmt.Sprintf("%T %#v", n, attributes(n)), line})
		}
		return true
	}
	syntax.Walk(file, visit)
	return nodes, nil
}

// attributes returns what distinguishes two nodes that have the same type and the same children.
func attributes(n syntax.Node) any {
	switch n := n.(type) {
	case *syntax.Ident:
		return n.Name
	case *syntax.Literal:
		return fmt.Sprint(n.Token, " ", n.Value)
	case *syntax.UnaryExpr:
		return n.Op
	case *syntax.BinaryExpr:
		return n.Op
	case *syntax.AssignStmt:
		return n.Op
	case *syntax.BranchStmt:
		return n.Token
	case *syntax.IfStmt:
		return len(n.True)
	case *syntax.SliceExpr:
		return [...]bool{n.Lo != nil, n.Hi != nil}
	case *syntax.Comprehension:
		return n.Curly
	}
	return nil
}
