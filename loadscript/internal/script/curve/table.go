package curve

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
)

// maxRows limits a file; a month at one row per minute has 43,200.
const maxRows = 100_000

type table struct {
	delimiter rune
	header    row // the last row before the data; it has no cells if there is none
	rows      []row
}

type row struct {
	line  int
	cells []string // trimmed, and without empty ones at the end
}

func (r row) cell(i int) string {
	if i < len(r.cells) {
		return r.cells[i]
	}
	return ""
}

func (r row) errorf(column int, format string, a ...any) error {
	return fmt.Errorf("row %d, %q: %s", r.line, diag.Clip(r.cell(column), 40), fmt.Sprintf(format, a...))
}

// readTable splits the text into cells. It skips comments, empty rows, and titles above the header.
func readTable(text []byte) (*table, error) {
	body, delimiter := inputfile.CutSeparatorLine(text)
	skipped := bytes.Count(text[:len(text)-len(body)], []byte("\n"))
	if delimiter == 0 {
		delimiter = guessDelimiter(body)
	}
	reader := csv.NewReader(bytes.NewReader(body))
	reader.Comma, reader.Comment, reader.FieldsPerRecord, reader.TrimLeadingSpace = delimiter, '#', -1, delimiter != '\t'
	t := &table{delimiter: delimiter}
	for {
		cells, err := reader.Read()
		if err == io.EOF {
			return t, nil
		}
		if err != nil {
			return nil, fmt.Errorf("is not valid CSV: %w", err)
		}
		for i := range cells {
			cells[i] = strings.Join(strings.Fields(cells[i]), " ") // also replaces no-break spaces
		}
		for len(cells) > 0 && cells[len(cells)-1] == "" {
			cells = cells[:len(cells)-1]
		}
		line, _ := reader.FieldPos(0)
		switch r := (row{line + skipped, cells}); {
		case len(cells) == 0:
		case len(t.rows) == 0 && !startsData(r):
			t.header = r
		case len(t.rows) == maxRows:
			return nil, fmt.Errorf("has more than %d rows", maxRows)
		default:
			t.rows = append(t.rows, r)
		}
	}
}

var startsWithNumber = regexp.MustCompile(`^[-+.]?\d`)

// startsData reports whether a row looks like data. It need not be valid: a mistyped first row is an error, not a header.
func startsData(r row) bool {
	_, isDate := parseDate(r.cell(0), monthFirst)
	return isDate || startsWithNumber.MatchString(r.cell(0))
}

// guessDelimiter prefers any delimiter that most lines have to the comma, which may be a decimal mark.
func guessDelimiter(text []byte) rune {
	for _, delimiter := range "\t;|" {
		with, all := 0, 0
		for line := range bytes.Lines(text) {
			if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '#' {
				all++
				if i := bytes.IndexRune(line, delimiter); i >= 0 && !bytes.HasSuffix(line[:i], []byte(",")) {
					with++
				}
			}
		}
		if 2*with > all {
			return delimiter
		}
	}
	return ','
}

var (
	indexHeader = regexp.MustCompile(`(?i)^(|unnamed: 0|index|id|row|no\.?|nr\.?)$`)
	timeHeader  = regexp.MustCompile(`(?i)time|date|sec|minute|hour|day|epoch|elapsed|^(t|ts|s|ms|min|t_s)$`)
	timeName    = regexp.MustCompile(`(?i)^(time|timestamp|date|datetime|seconds)$`)
	digitsOnly  = regexp.MustCompile(`^\d+$`)
)

// putTimeFirst swaps the columns of a table whose header names a rate and then a time.
func (t *table) putTimeFirst() {
	h := t.header.cells
	if len(h) != 2 || !timeName.MatchString(h[1]) || indexHeader.MatchString(h[0]) || timeName.MatchString(h[0]) {
		return
	}
	h[0], h[1] = h[1], h[0]
	for i, r := range t.rows {
		t.rows[i].cells = append([]string{r.cell(1), r.cell(0)}, r.cells[min(2, len(r.cells)):]...)
	}
}

// timeColumn returns 0, or 1 if the first column holds row numbers, as pandas writes them. chosen means that the caller
// has named the rate column.
func (t *table) timeColumn(chosen bool) (int, error) {
	if len(t.rows) == 0 || len(t.header.cells) < 2 || !indexHeader.MatchString(t.header.cell(0)) ||
		slices.ContainsFunc(t.rows, func(r row) bool { return !digitsOnly.MatchString(r.cell(0)) }) {
		return 0, nil
	}
	_, err := strconv.ParseFloat(t.rows[0].cell(1), 64)
	if len(t.header.cells) > 2 && (timeHeader.MatchString(t.header.cell(1)) || err != nil) {
		return 1, nil
	}
	if chosen || len(t.rows) < 2 || t.rows[0].cell(0) != "0" || t.rows[1].cell(0) != "1" {
		return 0, nil
	}
	return 0, errors.New(`the first column holds row numbers, and the second is not named as a time: name the time column "time" or "seconds"`)
}

// rateColumn returns the column that name selects or, by default, the one after the time.
func (t *table) rateColumn(timeColumn int, name string) (column int, note string, err error) {
	column = timeColumn + 1
	if name != "" {
		if column = slices.Index(t.header.cells, name); column < 0 && digitsOnly.MatchString(name) {
			column, _ = strconv.Atoi(name) // an overflow gives a column that no row has
			column--
		}
		if column <= timeColumn {
			return 0, "", fmt.Errorf("has no rate column %q: its header is %s", name, diag.Clip(fmt.Sprintf("%q", t.header.cells), 200))
		}
	}
	if len(t.rows) > 0 && !slices.ContainsFunc(t.rows, func(r row) bool { return column < len(r.cells) }) {
		which := "second column"
		if column != 1 {
			which = fmt.Sprintf("column %d", column+1)
		}
		return 0, "", fmt.Errorf("row %d has no %s: want a time and a rate, such as 00:05,1200", t.rows[0].line, which)
	}
	named := len(t.header.cells) > column
	var unused []string
	for _, r := range t.rows {
		for i := column + 1; i < len(r.cells); i++ {
			switch other := t.header.cell(i); {
			case !startsWithNumber.MatchString(r.cells[i]):
			case named && i >= len(t.header.cells), !named && name == "":
				return 0, "", fmt.Errorf("row %d, %q: column %d has a number but no header: write rates without commas, "+
					"or add a header and choose the rate with column = …", r.line,
					diag.Clip(strings.Join(r.cells, string(t.delimiter)), 60), i+1)
			case name == "" && len(unused) < 5 && !slices.Contains(unused, other):
				unused = append(unused, other)
			}
		}
	}
	if len(unused) > 0 {
		note = fmt.Sprintf("the rates are those of column %q, not of %q", t.header.cell(column), unused)
	}
	return column, note, nil
}
