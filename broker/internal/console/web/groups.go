package web

import (
	"cmp"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

// groupRow is a line of a list of groups.
type groupRow struct {
	observe.Group
	Topics []string // those that it has committed offsets for, or is assigned
}

// groups returns the selected groups that the user may describe.
func (r *request) groups(q observe.GroupsQuery) []groupRow {
	groups, missing, err := r.observer().Groups(r.ctx, q)
	r.warn(err)
	r.warnMissing(missing)
	rows := make([]groupRow, len(groups))
	for i, g := range groups {
		rows[i] = groupRowOf(g)
	}
	return rows
}

func groupRowOf(g observe.Group) groupRow {
	row := groupRow{Group: g}
	for _, c := range g.Commits { // sorted
		row.Topics = append(row.Topics, c.Topic)
	}
	row.Topics = slices.Compact(row.Topics)
	return row
}

func (r *request) groupTable(rows []groupRow) table[groupRow] {
	text := func(g groupRow) string {
		return strings.Join(append([]string{g.ID, g.State, string(g.Diagnosis.Cause)}, g.Topics...), " ")
	}
	return tableOf(r, rows, text, orders[groupRow]{
		"name":   func(a, b groupRow) int { return cmp.Compare(a.ID, b.ID) },
		"state":  func(a, b groupRow) int { return cmp.Compare(a.State, b.State) },
		"lag":    func(a, b groupRow) int { return cmp.Compare(a.Lag, b.Lag) },
		"behind": func(a, b groupRow) int { return cmp.Compare(a.Behind, b.Behind) },
	})
}

func groupsPage(r *request) (any, error) { return r.groupTable(r.groups(observe.GroupsQuery{})), nil }
