package inputfile

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Table is the text of a CSV or TSV file, without the titles above its first row.
type Table struct {
	Notes []string // the guesses made so far that the user should check

	text      []byte
	above     int // lines of the file above text
	delimiter rune

	// A Stream passes a table through text in chunks. It keeps the header's names, and sets continued after the first chunk.
	names     []string
	continued bool
	// found is what the cells so far say about each column.
	found []inference
}

// FindHeader makes NewTable look for the header below title rows.
const FindHeader = -1

// Limits of the search for the delimiter and the header, in rows.
const (
	sampleRows = 200
	maxTitles  = 20
)

// NewTable returns the table in text, which starts after skip lines or, with FindHeader, at its header. The delimiter
// is a comma, semicolon, tab or bar.
func NewTable(text []byte, skip int) *Table {
	t := &Table{text: text}
	body, delimiter := CutSeparatorLine(text)
	t.drop(max(skip, bytes.Count(text[:len(text)-len(body)], []byte("\n"))))
	t.delimiter = delimiter
	if delimiter == 0 {
		t.guessDelimiter()
	}
	if skip == FindHeader {
		if line := t.headerLine(); line > 0 {
			t.drop(line - 1 - t.above)
			t.Notes = append(t.Notes, fmt.Sprintf(
				"the header is taken to be line %d, and the lines above it are skipped; skip = %d confirms that", line, line-1))
		}
	}
	return t
}

// drop removes the first lines.
func (t *Table) drop(lines int) {
	for ; lines > 0 && len(t.text) > 0; lines-- {
		_, t.text, _ = bytes.Cut(t.text, []byte("\n"))
		t.above++
	}
}

// Rows returns the text of each row, including the header.
func (t *Table) Rows() ([][]byte, error) { return rows(t.text, t.above) }

// each calls visit with the line and the cells of each row that has content, until visit returns an error. The cells
// are valid only during the call.
func (t *Table) each(visit func(line int, cells []string) error) error {
	var cells []string
	text, line := string(t.text), t.above+1
	for text != "" {
		rest, more := text, true
		for cells = cells[:0]; more; {
			var cell string
			cell, rest, more = cutCell(rest, t.delimiter)
			cells = append(cells, cell)
		}
		if width(cells) > 0 {
			if err := visit(line, cells); err != nil {
				return err
			}
		}
		line, text = line+strings.Count(text[:len(text)-len(rest)], "\n"), rest
	}
	return nil
}

// cutCell returns the first cell of text, and whether its row has more. Quotes that enclose a whole cell are removed.
// Others, as in `"Big" Joe`, are text; encoding/csv would reject that cell, or take the following rows into it.
func cutCell(text string, delimiter rune) (cell, rest string, more bool) {
	if delimiter != '\t' {
		text = strings.TrimLeft(text, " \t")
	}
	quoted := quotedPrefix(text)
	cell = text
	if i := cellEnd(text[quoted:], byte(delimiter)); i >= 0 {
		cell, rest, more = text[:quoted+i], text[quoted+i+1:], text[quoted+i] != '\n'
	}
	if quoted > 0 && strings.TrimSpace(cell[quoted:]) == "" {
		if cell = cell[1 : quoted-1]; strings.ContainsAny(cell, "\"\r") {
			cell = unquote.Replace(cell)
		}
		return cell, rest, more
	}
	return strings.TrimRight(cell, "\r"), rest, more
}

// cellEnd returns the index of the first delimiter or newline, or -1.
func cellEnd(text string, delimiter byte) int {
	for i := range len(text) {
		if text[i] == delimiter || text[i] == '\n' {
			return i
		}
	}
	return -1
}

var unquote = strings.NewReplacer(`""`, `"`, "\r\n", "\n")

// quotedPrefix returns the length of the quoted string that text starts with, or 0. Two quotes in it stand for one.
func quotedPrefix(text string) (n int) {
	for strings.HasPrefix(text[n:], `"`) {
		i := strings.IndexByte(text[n+1:], '"')
		if i < 0 {
			return 0
		}
		n += i + 2
	}
	return n
}

// width returns the number of cells without the empty ones at the end, with which a spreadsheet pads a title.
func width(cells []string) int {
	n := len(cells)
	for n > 0 && strings.TrimSpace(cells[n-1]) == "" {
		n--
	}
	return n
}

// shape is what the search needs to know of a row.
type shape struct {
	line, cells, width int
	numbers            bool // a cell is a number
	document           bool // it starts like JSON or XML, whose commas are no delimiters
}

// sample returns the shapes of the first rows.
func (t *Table) sample() (list []shape) {
	_ = t.each(func(line int, cells []string) error { // the only error is the one that ends the sample
		list = append(list, shape{line, len(cells), width(cells), slices.ContainsFunc(cells, isNumber),
			strings.IndexAny(cells[0], "{[<") == 0})
		if len(list) == sampleRows {
			return io.EOF
		}
		return nil
	})
	return list
}

// longestRun returns the longest run of rows that have the same number of cells, and at least two.
func longestRun(rows []shape) (longest []shape) {
	for len(rows) > 0 {
		n := 1
		for n < len(rows) && rows[n].cells == rows[0].cells {
			n++
		}
		if rows[0].cells > 1 && n >= len(longest) {
			longest = rows[:n]
		}
		rows = rows[n:]
	}
	return longest
}

// guessDelimiter chooses the delimiter that gives the most consecutive rows the same number of cells. One that occurs
// only inside cells, such as a decimal comma, is missing from the header and so has a shorter run.
func (t *Table) guessDelimiter() {
	best, most := ',', 0
	for _, t.delimiter = range "\t;,|" {
		if n := len(longestRun(t.sample())); n > most {
			best, most = t.delimiter, n
		}
	}
	t.delimiter = best
}

// headerLine returns the line of a header that stands below titles, or 0. That is the first row that is as wide as the
// table, if most rows below it have several cells. It may have numbers, such as years, only below an empty row.
func (t *Table) headerLine() int {
	rows, full := t.sample(), 2
	for _, r := range longestRun(rows) {
		full = max(full, r.width)
	}
	i := slices.IndexFunc(rows, func(r shape) bool { return r.width >= full })
	if i <= 0 || i > maxTitles || rows[i].document || rows[i].numbers && rows[i].line == rows[i-1].line+1 {
		return 0
	}
	below := rows[i+1:]
	if split := slices.DeleteFunc(slices.Clone(below), func(r shape) bool { return r.cells < 2 }); 2*len(split) <= len(below) {
		return 0
	}
	return rows[i].line
}

// header returns the names of the columns. A column without a name is called "column" and its number.
func (t *Table) header() (names []string, err error) {
	if t.names != nil || t.continued {
		return t.names, nil
	}
	if _, err := t.Rows(); err != nil { // a quote is never closed
		return nil, err
	}
	err = t.each(func(_ int, cells []string) error {
		for i, name := range cells[:width(cells)] {
			if name = strings.TrimSpace(name); name == "" {
				name = "column" + strconv.Itoa(i+1)
			}
			names = append(names, name)
		}
		return io.EOF
	})
	if err == io.EOF {
		err = nil
	}
	return names, err
}

// eachBelow is like each, without the first row. A row with a cell beyond the header's is an error, because a delimiter
// in an unquoted cell has then shifted the columns.
func (t *Table) eachBelow(header []string, visit func(line int, cells []string) error) error {
	first := !t.continued
	return t.each(func(line int, cells []string) error {
		if first {
			first = false
			return nil
		}
		if width(cells) > len(header) {
			return fmt.Errorf("line %d has %d cells, but the header %.200q has %d: quote cells that contain %q, "+
				"or pass skip = N if the header is on line N+1", line, width(cells), header, len(header), t.delimiter)
		}
		return visit(line, cells)
	})
}

func cell(cells []string, i int) string {
	if i < len(cells) {
		return cells[i]
	}
	return ""
}

func errNoColumn(name string, header []string) error {
	return fmt.Errorf("has no column %.60q: its header is %.200q", name, header)
}
