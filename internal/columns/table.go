package columns

import (
	"slices"
	"strings"
)

// Table is rows of cells in aligned columns. A row may be shorter than the others.
type Table struct {
	Header []string // optional
	Rows   [][]string
	Right  []int  // the columns that are aligned to the right
	Indent string // before each line

	// WrapLast is for names with their descriptions. Only the description wraps, and it moves below its name if it has no room.
	WrapLast bool
}

const (
	gap = "  "
	// minCell is the width below which a cell is not wrapped, so that a figure stays with its unit.
	minCell = 16
)

// Add appends a row.
func (t *Table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

// Render returns the table's lines; 0 columns means no limit. If the table is too wide, Render wraps its widest columns at
// spaces. If that is not enough, it lists each row's cells beside their headings. It never drops text or splits a word.
func (t Table) Render(columns int) string {
	widths, fits := t.fit(columns)
	if !fits && t.WrapLast {
		return t.stack(columns)
	}
	if fits || t.Header == nil || len(t.Rows) == 0 {
		return t.layOut(widths)
	}
	var records []string
	for _, row := range t.Rows {
		record := Table{Indent: t.Indent}
		for i, cell := range row {
			heading := ""
			if i < len(t.Header) {
				heading = t.Header[i]
			}
			if cell != "" {
				record.Add(heading, cell)
			}
		}
		records = append(records, record.Render(columns))
	}
	return strings.Join(records, "\n")
}

// stack puts each description below its name.
func (t Table) stack(columns int) string {
	const indent = "          "
	if columns-len(t.Indent+indent) < minWidth {
		return t.Render(0)
	}
	var out strings.Builder
	for _, row := range t.Rows {
		out.WriteString(t.Indent + row[0] + "\n")
		for _, cell := range row[1:] {
			out.WriteString(Wrap(t.Indent+indent, cell, columns))
		}
	}
	return out.String()
}

func (t Table) all() [][]string {
	if t.Header == nil {
		return t.Rows
	}
	return append([][]string{t.Header}, t.Rows...)
}

// fit returns the width of each column, and whether they fit together.
func (t Table) fit(columns int) (widths []int, fits bool) {
	var least []int
	for _, row := range t.all() {
		for i, cell := range row {
			if i == len(widths) {
				widths, least = append(widths, 0), append(least, minCell)
			}
			widths[i] = max(widths[i], Width(cell))
			for word := range strings.FieldsSeq(cell) {
				least[i] = max(least[i], Width(word))
			}
		}
	}
	if last := len(widths) - 1; t.WrapLast && last >= 0 {
		copy(least, widths[:last])
		least[last] = minWidth
	}
	total := len(t.Indent) - len(gap)
	for _, w := range widths {
		total += len(gap) + w
	}
	for ; columns >= minWidth && total > columns; total-- {
		widest := -1
		for i, w := range widths {
			if w > least[i] && (widest < 0 || w >= widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return widths, false
		}
		widths[widest]--
	}
	return widths, true
}

func (t Table) layOut(widths []int) string {
	var out strings.Builder
	for _, row := range t.all() {
		cells, height := make([][]string, len(row)), 1
		for i, cell := range row {
			cells[i] = []string{cell}
			if Width(cell) > widths[i] {
				cells[i] = fill(cell, widths[i])
			}
			height = max(height, len(cells[i]))
		}
		for n := range height {
			line := make([]string, len(row))
			for i, parts := range cells {
				if n < len(parts) {
					line[i] = parts[n]
				}
				if padding := strings.Repeat(" ", widths[i]-Width(line[i])); slices.Contains(t.Right, i) {
					line[i] = padding + line[i]
				} else {
					line[i] += padding
				}
			}
			out.WriteString(strings.TrimRight(t.Indent+strings.Join(line, gap), " ") + "\n")
		}
	}
	return out.String()
}

// Wrap returns a label and a paragraph whose further lines are indented to the end of that label. It ends in a newline.
// 0 columns means no limit.
func Wrap(label, text string, columns int) string {
	indent := Width(label)
	if columns-indent >= minWidth && indent+Width(text) > columns {
		text = strings.Join(fill(text, columns-indent), "\n"+strings.Repeat(" ", indent))
	}
	return label + text + "\n"
}
