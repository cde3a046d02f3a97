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
	line, rows := 0, 0
	_ = t.each(func(at int, cells []string) error { // the function returns no error
		last, line, rows = append(last[:0], cells...), at, rows+1
		return nil
	})
	label := slices.IndexFunc(last, func(cell string) bool { return strings.TrimSpace(cell) != "" })
	if rows < 3 || !totalLabel.MatchString(last[label]) {
		return
	}

	sums, row := make([][2]float64, len(last)), 0 // of each column, in both readings
	_ = t.each(func(_ int, cells []string) error {
		row++
		if row == 1 || row == rows { // the header may have numbers too
			return nil
		}
		for i, text := range cells[:min(len(cells), len(sums))] {
			for j, n := range readings(text) {
				sums[i][j] += n
			}
		}
		return nil
	})

	// A label among numbers is no data, and neither is the sum of a column.
	isTotal := sums[label] != [2]float64{}
	for i, text := range last {
		for j, n := range readings(text) {
			isTotal = isTotal || (n != 0 && math.Abs(n-sums[i][j]) <= 0.005+1e-9*math.Abs(n))
		}
	}
	if !isTotal {
		t.Notes = append(t.Notes, fmt.Sprintf("line %d starts with %q but is sent as a record, because it has no column's sum: "+
			"remove it if it is not data", line, last[label]))
		return
	}
	t.text = bytes.Join(bytes.SplitAfter(t.text, []byte("\n"))[:line-1-t.above], nil)
	t.Notes = append(t.Notes, fmt.Sprintf("line %d is skipped, because it is the total of the rows above it", line))
}

// readings returns a cell's number as JSON writes it, and with a decimal comma: 1.234 is a fraction in the first, and over a
// thousand in the second. A reading that does not fit the cell is 0.
func readings(cell string) (n [2]float64) {
	for i, text := range []string{strings.TrimSpace(cell), withDecimalPoint(cell)} {
		if isNumber(text) {
			n[i], _ = strconv.ParseFloat(text, 64) // fails only on overflow
		}
	}
	return n
}
