package output

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
)

// Printf prints a message, and wraps its lines if w is a terminal. It ignores errors, because a closed terminal must not
// abort a measurement.
func Printf(w io.Writer, format string, a ...any) {
	_, _ = io.WriteString(w, WrapLines(fmt.Sprintf(format, a...), columns.Of(w)))
}

// WrapLines wraps each line that is wider than width, and indents its continuation. A width of 0 means no limit.
func WrapLines(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		indent := len(line) - len(strings.TrimLeft(line, " "))
		lines[i] = columns.Hang(line, indent+2, width)
	}
	return strings.Join(lines, "\n")
}

type paint bool

func (p paint) good(s string) string { return p.with("32;1", s) }
func (p paint) bad(s string) string  { return p.with("31;1", s) }
func (p paint) warn(s string) string { return p.with("33;1", s) }
func (p paint) dim(s string) string  { return p.with("2", s) }
func (p paint) bold(s string) string { return p.with("1", s) }

func (p paint) with(code, s string) string {
	if !p {
		return s
	}
	return "\x1b[" + code + "m" + s + "\x1b[0m"
}

func (p paint) verdict(pass bool, s string) string {
	if pass {
		return p.good(s)
	}
	return p.bad(s)
}

// textWriter builds the summary.
type textWriter struct {
	b     strings.Builder
	paint paint
	width int // of the terminal; 0: no limit
}

// wrap prints a paragraph without breaking a line inside a quantity.
func (t *textWriter) wrap(label, text string) {
	const noBreak = "\x00"
	text = joinQuantities(text, noBreak)
	t.b.WriteString(strings.ReplaceAll(columns.Wrap(label, text, t.width), noBreak, " "))
}

// blank ends a paragraph, unless it is empty.
func (t *textWriter) blank() {
	if !strings.HasSuffix(t.b.String(), "\n\n") {
		t.b.WriteByte('\n')
	}
}

// table prints a header and rows of a name and figures. While the table is too wide even with its names wrapped, it omits
// the optional columns, in the order given. The HTML report has them all.
func (t *textWriter) table(rows [][]string, optional ...string) {
	for i, heading := range slices.Backward(slices.Clone(rows[0])) {
		if i > 0 && !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[i] != "-" }) {
			rows = withoutColumn(rows, heading) // for example, a percentile with too few samples in every row
		}
	}
	tooWide := func(line string) bool { return t.width > 0 && columns.Width(line) > t.width }
	table := columns.Table{Indent: "  ", Rows: rows} // without a Header, Render keeps the columns even if they overflow
	for _, name := range optional {
		if slices.ContainsFunc(strings.Split(table.Render(t.width), "\n"), tooWide) {
			table.Rows = withoutColumn(table.Rows, name)
		}
	}
	table.Header, table.Rows = table.Rows[0], table.Rows[1:]
	for i := 1; i < len(table.Header); i++ {
		table.Right = append(table.Right, i)
	}
	t.b.WriteString(table.Render(t.width))
	t.blank()
}

// withoutColumn removes the column with the given heading, if there is one. It modifies rows.
func withoutColumn(rows [][]string, heading string) [][]string {
	if column := slices.Index(rows[0], heading); column >= 0 {
		for i := range rows {
			rows[i] = slices.Delete(rows[i], column, column+1)
		}
	}
	return rows
}
