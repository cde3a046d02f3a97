package script

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// row returns a generator of the rows of a file or of gen.custom whose numbers index draws.
func (g *generator) row(index *generator) (*generator, error) {
	if row := g.rows[index]; row != nil {
		return row, nil
	}
	v := g.plan()
	switch {
	case v.Kind != plan.ValuePool || v.ChoosesRows() || g.shared:
		return nil, errors.New(`only gen.file(…) and gen.custom(…) have rows to choose: choose the row first, ` +
			`and then share it or take its fields, as in products[keys.zipf(500)]["sku"]`)
	case v.File != nil:
		return nil, fmt.Errorf("%q is so large that it is streamed, and can be sent only in order: choose rows from a smaller file", v.Path)
	}
	if err := checkRowNumbers(index.plan(), v.Rows()); err != nil {
		return nil, err
	}

	b := *g.built
	v.List = []plan.Value{index.plan()}
	b.value = v
	row := g.s.newGenerator(&b)
	// Samples of a skewed choice could miss the fields that only some rows have.
	row.names = g.fields()
	row.lengths = g.lengths
	if g.rows == nil {
		g.rows = map[*generator]*generator{}
	}
	g.rows[index] = row
	return row, nil
}

// checkRowNumbers returns an error unless index draws only numbers of the given rows. Endless sequential keys start again
// after the last row.
func checkRowNumbers(index plan.Value, rows int) error {
	// gen.entity wraps a shared generator in a pick of one.
	for index.Kind == plan.ValuePick && len(index.List) == 1 {
		index = index.List[0]
	}
	switch {
	case index.Kind == plan.ValueKey && index.Key.N > rows:
		return fmt.Errorf("there are %d keys to choose among %d rows: lower their number to %[2]d", index.Key.N, rows)
	case index.Kind == plan.ValueInt && (index.Lo < 0 || index.Hi >= int64(rows)):
		return fmt.Errorf("the rows are numbered from 0 to %d, not from %d to %d", rows-1, index.Lo, index.Hi)
	case index.Kind != plan.ValueKey && index.Kind != plan.ValueInt:
		return fmt.Errorf("a row is chosen by gen.int(…) or by keys in a text format, such as keys.uniform(%d) or keys.zipf(%[1]d)", rows)
	}
	return nil
}
