// Package columns wraps command output to the width of the terminal. Output to a file or pipe is left unchanged.
package columns

import (
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Of returns the width of w in columns, or 0 if w is not a terminal.
func Of(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
		return columns
	}
	return 80
}

// ANSI is Of for output with escape sequences: it returns 0 for a terminal that does not interpret them, too.
func ANSI(w io.Writer) int {
	if os.Getenv("TERM") == "dumb" {
		return 0
	}
	return Of(w)
}

// minWidth is the narrowest width to wrap to. Below it, wrapping is left to the terminal.
const minWidth = 24

// Tables wraps the last column of each table in text, and the paragraphs between the tables.
func Tables(text string, columns int) string {
	return wrapBlocks(text, columns, func(block []string) []string {
		if all := strings.Join(block, " "); block[0][0] != ' ' && !strings.Contains(all, "  ") {
			return fill(all, columns)
		}
		return table(block, columns)
	})
}

// wrapBlocks splits text into blocks of indented or unindented lines and calls wrap for each. It uses the result only
// for blocks with an overlong line.
func wrapBlocks(text string, columns int, wrap func([]string) []string) string {
	if columns < minWidth {
		return text
	}
	var out []string
	lines := strings.Split(text, "\n")
	for len(lines) > 0 {
		n, long := 0, false
		for n < len(lines) && lines[n] != "" && (lines[n][0] == ' ') == (lines[0][0] == ' ') {
			long = long || len([]rune(lines[n])) > columns
			n++
		}
		if n == 0 {
			out, lines = append(out, ""), lines[1:]
			continue
		}
		if block := wrap(lines[:n]); long {
			out = append(out, block...)
		} else {
			out = append(out, lines[:n]...)
		}
		lines = lines[n:]
	}
	return strings.Join(out, "\n")
}

// fill wraps text at spaces.
func fill(text string, columns int) (lines []string) {
	line, length := "", 0
	for word := range strings.FieldsSeq(text) {
		n := Width(word)
		if line != "" && length+1+n > columns {
			lines = append(lines, line)
			line, length = "", 0
		}
		if line != "" {
			line += " "
			length++
		}
		line, length = line+word, length+n
	}
	return append(lines, line)
}

// table parses lines that are laid out in columns, and renders them as a Table of names and descriptions. At least one
// line must separate the description by two spaces.
func table(block []string, columns int) []string {
	start := 0 // of the descriptions, in runes
	for _, l := range block {
		if i := strings.LastIndex(l, gap); i >= indentOf(l) {
			start = max(start, len([]rune(l[:i+len(gap)])))
		}
	}
	t := Table{WrapLast: true}
	for _, l := range block {
		switch r := []rune(l); {
		case start == 0 || len(r) <= start || r[start-1] != ' ':
			t.Add(l)
		case indentOf(l) == start && len(t.Rows) > 0 && len(t.Rows[len(t.Rows)-1]) == 2: // the description continues
			t.Rows[len(t.Rows)-1][1] += " " + l[start:]
		default:
			t.Add(strings.TrimRight(string(r[:start]), " "), string(r[start:]))
		}
	}
	return strings.Split(strings.TrimSuffix(t.Render(columns), "\n"), "\n")
}
