// Package columns makes texts of commands fit the terminal that shows them. What goes to a file or a pipe stays as it is.
package columns

import (
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"
)

// Of is how many columns a terminal has; 0: w is none.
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

// narrowest is how many columns text wants. Where there are fewer the terminal breaks the lines.
const narrowest = 24

// Help folds a command's help to so many columns; 0: there is no limit. Paragraphs are filled anew, and what is said of flags and commands stays in
// its column. Examples keep their lines, so that they can be copied.
func Help(text string, columns int) string {
	heading := ""
	return each(text, columns, func(block []string) []string {
		before := heading
		heading = block[len(block)-1]
		switch flat := block[0][0] != ' '; {
		case flat && slices.ContainsFunc(block, func(l string) bool { return len(l) > 1 && strings.ContainsAny(l[:1], "*-#") && l[1] == ' ' }): // a list
			return block
		case flat:
			return fill(strings.Join(block, " "), columns)
		case before == "Available Commands:" || strings.HasPrefix(strings.TrimSpace(block[0]), "-"):
			return table(block, columns)
		}
		return block
	})
}

// Tables folds the last column of tables, and what stands between them.
func Tables(text string, columns int) string {
	return each(text, columns, func(block []string) []string {
		if all := strings.Join(block, " "); block[0][0] != ' ' && !strings.Contains(all, "  ") {
			return fill(all, columns)
		}
		return table(block, columns)
	})
}

// each has fold look at each run of lines that are all indented or all not, if one of them is too long.
func each(text string, columns int, fold func([]string) []string) string {
	if columns < narrowest {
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
		if block := fold(lines[:n]); long {
			out = append(out, block...)
		} else {
			out = append(out, lines[:n]...)
		}
		lines = lines[n:]
	}
	return strings.Join(out, "\n")
}

// fill breaks text at blanks.
func fill(text string, columns int) (lines []string) {
	line, length := "", 0
	for word := range strings.FieldsSeq(text) {
		n := len([]rune(word))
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

// table folds the last column of a table, which two blanks set off in one line at least.
func table(block []string, columns int) (lines []string) {
	last := 0
	for _, l := range block {
		text := strings.TrimLeft(l, " ")
		if i := strings.LastIndex(text, "  "); i >= 0 {
			last = max(last, len([]rune(l[:len(l)-len(text)+i+2])))
		}
	}
	for _, l := range block {
		r := []rune(l)
		if len(r) <= columns || last == 0 || columns-last < narrowest || r[last-1] != ' ' {
			lines = append(lines, l)
			continue
		}
		for i, part := range fill(string(r[last:]), columns-last) {
			if i == 0 {
				lines = append(lines, string(r[:last])+part)
			} else {
				lines = append(lines, strings.Repeat(" ", last)+part)
			}
		}
	}
	return lines
}
