package inputfile

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// totalLabel matches what spreadsheets write in a row of totals, in some common languages.
var totalLabel = regexp.MustCompile(`(?i)^\s*(grand |sub)?(totals?|sum|summe|gesamt|gesamtergebnis|ergebnis|totale|totaal|total général|合計|合计):?\s*$`)

// DropTotal removes a last row that is labelled as the total, unless the numbers contradict that. Either way it notes
// the row.
func (t *Table) DropTotal() {
	var last []string
	var sums []float64 // of each column, above last
	line, rows := 0, 0
	_ = t.each(func(at int, cells []string) error { // the function returns no error
		for i, text := range last {
			if i == len(sums) {
				sums = append(sums, 0)
			}
			if n, ok := looseNumber(text); ok && rows > 1 { // the header may have numbers too
				sums[i] += n
			}
		}
		last, line, rows = append(last[:0], cells...), at, rows+1
		return nil
	})
	label := slices.IndexFunc(last, func(cell string) bool { return strings.TrimSpace(cell) != "" })
	if rows < 3 || !totalLabel.MatchString(last[label]) {
		return
	}
	// A label among numbers is no data, and neither is the sum of a column.
	isTotal := label < len(sums) && sums[label] != 0
	for i, text := range last[:min(len(last), len(sums))] {
		n, ok := looseNumber(text)
		isTotal = isTotal || (ok && n != 0 && math.Abs(n-sums[i]) <= 0.005+1e-9*math.Abs(n))
	}
	if !isTotal {
		t.Notes = append(t.Notes, fmt.Sprintf("line %d starts with %q but is sent as a record, because it has no column's sum: "+
			"remove it if it is not data", line, last[label]))
		return
	}
	t.text = bytes.Join(bytes.SplitAfter(t.text, []byte("\n"))[:line-1-t.above], nil)
	t.Notes = append(t.Notes, fmt.Sprintf("line %d is skipped, because it is the total of the rows above it", line))
}

// looseNumber reads a number as JSON writes it, or with a decimal comma.
func looseNumber(cell string) (float64, bool) {
	if strings.Contains(cell, ",") {
		cell = withDecimalPoint(cell)
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(cell), 64)
	return n, err == nil && isNumber(cell)
}
