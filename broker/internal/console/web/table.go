package web

import (
	"slices"
	"strconv"
	"strings"
)

// pageRows is the maximum number of rows of a table on one page.
const pageRows = 100

// A table is one page of filtered and sorted rows.
type table[T any] struct {
	Rows           []T
	All            int    // rows before filtering
	Matching       int    // rows after filtering
	From, To       int    // positions of the first and last row, from 1
	Previous, Next string // URLs; empty at the ends
}

// orders are the comparisons of a table's sortable columns, by the value of the parameter sort.
type orders[T any] map[string]func(a, b T) int

// tableOf applies the parameters q (words that a row's text must contain), sort (a column, after a minus sign for
// descending order) and page. It may reorder and overwrite rows.
func tableOf[T any](r *request, rows []T, text func(T) string, by orders[T]) table[T] {
	t := table[T]{All: len(rows)}
	if wanted := strings.Fields(strings.ToLower(r.Param("q"))); len(wanted) > 0 && text != nil {
		rows = slices.DeleteFunc(rows, func(row T) bool {
			have := strings.ToLower(text(row))
			return slices.ContainsFunc(wanted, func(word string) bool { return !strings.Contains(have, word) })
		})
	}
	column, descending := strings.CutPrefix(r.Param("sort"), "-")
	if compare := by[column]; compare != nil && descending {
		slices.SortStableFunc(rows, func(a, b T) int { return compare(b, a) })
	} else if compare != nil {
		slices.SortStableFunc(rows, compare)
	}
	page, _ := strconv.Atoi(r.Param("page")) // anything else is the first page
	last := max((len(rows)+pageRows-1)/pageRows, 1)
	page = min(max(page, 1), last)
	t.Matching, t.From, t.To = len(rows), (page-1)*pageRows+1, min(page*pageRows, len(rows))
	t.Rows = rows[t.From-1 : t.To]
	if page > 1 {
		t.Previous = r.With("page", page-1)
	}
	if page < last {
		t.Next = r.With("page", page+1)
	}
	return t
}

// A column is the header of a sortable column, for the block "column".
type column struct {
	Label, Class, URL string
	Order             string // for aria-sort; empty if the table is not sorted by it
}

// Column returns a header that sorts by key. A numeric column (class num) starts with the largest value.
func (r *request) Column(key, label, class string) column {
	c, next := column{Label: label, Class: class}, key
	switch sort := r.Param("sort"); {
	case sort == key:
		c.Order, next = "ascending", "-"+key
	case sort == "-"+key:
		c.Order = "descending"
	case strings.Contains(class, "num"):
		next = "-" + key
	}
	c.URL = r.With("sort", next, "page", "")
	return c
}
