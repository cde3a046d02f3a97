package main

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
)

// noValue is the cell of an empty or unknown value.
const noValue = "-"

// column is one field of all rows.
type column struct {
	style
	cells    []string
	hasValue bool
}

// renderRows returns a slice of structs as a table for a terminal of the given width. No cell is empty or holds a control
// character. A width of 0 is a pipe, which gets all columns; each cell but the last is then one word, so that a group
// named "a b" does not shift the columns for awk.
func renderRows(slice any, width int) string {
	rows := reflect.ValueOf(slice)
	kind := rows.Type().Elem()
	all := make([]column, kind.NumField())
	for i := range all {
		name, _, _ := strings.Cut(kind.Field(i).Tag.Get("json"), ",")
		c := column{style: styles[kind][name]}
		c.heading = cmp.Or(c.heading, strings.ToUpper(strings.ReplaceAll(name, "_", "-")))
		quote := quoteWord
		if width > 0 {
			quote = quoteWrappable
		} else if i == len(all)-1 {
			quote = quotePhrase
		}
		for _, row := range rows.Seq2() {
			c.add(row.Field(i), quote, width > 0)
		}
		all[i] = c
	}
	if width == 0 || fitsIn(all, width) {
		return tableOf(all).Render(width)
	}
	if rows.Len() == 0 {
		return columns.Lines(tableOf(all).Render(0), width)
	}
	return renderNarrow(all, width)
}

// quoteWrappable is quotePhrase for a cell that may be wrapped, which would merge consecutive spaces.
func quoteWrappable(s string) string { return strings.ReplaceAll(quotePhrase(s), "  ", `\x20\x20`) }

func (c *column) add(v reflect.Value, quote func(string) string, terminal bool) {
	var cell string
	switch {
	case (v.CanInt() && v.Int() == -1) || (v.CanFloat() && v.Float() == -1):
		cell = noValue
	case c.bytes && terminal:
		cell = humanize.Bytes(v.Int())
	case c.text != nil:
		cell = quote(c.text(v.Interface()))
	default:
		cell = cellOf(v, quote)
	}
	c.cells = append(c.cells, cell)
	if cell != noValue && (!c.omitZero || !v.IsZero()) {
		c.hasValue = true
	}
}

// renderNarrow hides the minor columns that are empty, and moves repeated values above the table. It then omits more
// minor columns and says so, unless the table would still be too wide. An empty LEADER or ISR matters, and stays.
func renderNarrow(all []column, width int) string {
	all = slices.DeleteFunc(all, func(c column) bool { return !c.hasValue && (c.omitZero || c.omit > 0) })
	if fitsIn(all, width) {
		return tableOf(all).Render(width)
	}
	var captions columns.Table
	var rest []column
	for _, c := range all {
		if c.caption && !slices.ContainsFunc(c.cells, func(cell string) bool { return cell != c.cells[0] }) {
			captions.Add(c.heading, c.cells[0])
		} else {
			rest = append(rest, c)
		}
	}
	above := captions.Render(width)
	if above != "" {
		above += "\n"
	}
	shown := slices.Clone(rest)
	var omitted []string
	for _, minor := range slices.SortedFunc(slices.Values(rest), func(a, b column) int { return a.omit - b.omit }) {
		if minor.omit > 0 && !fitsIn(shown, width) {
			omitted = append(omitted, minor.heading)
			shown = slices.DeleteFunc(shown, func(c column) bool { return c.heading == minor.heading })
		}
	}
	if len(omitted) == 0 || !fitsIn(shown, width) {
		return above + tableOf(rest).Render(width)
	}
	return above + tableOf(shown).Render(width) +
		columns.Lines("(For "+strings.Join(omitted, ", ")+": widen the terminal, or add `| cat`.)\n", width)
}

// fitsIn reports whether the columns fit without wrapping.
func fitsIn(all []column, width int) bool {
	lines := strings.Split(tableOf(all).Render(0), "\n")
	return !slices.ContainsFunc(lines, func(l string) bool { return columns.Width(l) > width })
}

func tableOf(all []column) (t columns.Table) {
	for _, c := range all {
		t.Header = append(t.Header, c.heading)
		for i, cell := range c.cells {
			if i == len(t.Rows) {
				t.Add()
			}
			t.Rows[i] = append(t.Rows[i], cell)
		}
	}
	return t
}
