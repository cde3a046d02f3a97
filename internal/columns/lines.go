package columns

import (
	"io"
	"strings"
)

// Lines wraps each overlong line of text; 0 columns means no limit. The rest of an indented line is indented further.
// Quoted text stays on one line if it fits, and a command in backticks always does, so that it can be copied.
func Lines(text string, columns int) string {
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		indent := indentOf(l)
		if indent > 0 {
			indent += len(gap)
		}
		lines[i] = Hang(l, indent, columns)
	}
	return strings.Join(lines, "\n")
}

// Hang wraps one line as Lines does, and indents all of its parts but the first.
func Hang(line string, indent, columns int) string {
	var out strings.Builder
	for columns-indent >= minWidth && Width(line) > columns {
		at := breakAt(line, columns, "\"`")
		if at < 0 || Width(line[:at]) > columns {
			at = breakAt(line, columns, "`")
		}
		if at < 0 {
			break
		}
		out.WriteString(strings.TrimRight(line[:at], " ") + "\n")
		line = strings.Repeat(" ", indent) + strings.TrimLeft(line[at:], " ")
	}
	return out.String() + line
}

// breakAt returns the index of the last space outside quotes that leaves at most columns before it, or else of the first
// one, or -1.
func breakAt(line string, columns int, quotes string) int {
	at, indent := -1, indentOf(line)
	var open rune
	escaped := false
	for i, r := range line {
		switch {
		case escaped:
			escaped = false
		case r == '\\':
			escaped = true
		case r == open:
			open = 0
		case open == 0 && strings.ContainsRune(quotes, r):
			open = r
		case open == 0 && r == ' ' && i > indent:
			if at >= 0 && Width(line[:i]) > columns {
				return at
			}
			at = i
		}
	}
	return at
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// Fit returns w or, if that is a terminal, a writer that applies Lines. Each write must start a line.
func Fit(w io.Writer) io.Writer {
	if columns := Of(w); columns > 0 {
		return lineWriter{w, columns}
	}
	return w
}

type lineWriter struct {
	to      io.Writer
	columns int
}

func (w lineWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.to, Lines(string(b), w.columns)); err != nil {
		return 0, err
	}
	return len(b), nil
}
