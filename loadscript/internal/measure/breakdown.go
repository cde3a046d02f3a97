package measure

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// Cell is what a partition or a broker did in an interval. It holds sums rather than histograms, which would not fit
// in memory for thousands of partitions.
type Cell struct {
	Written    float32 `json:"w,omitempty"`
	ServiceNs  float32 `json:"s,omitempty"`
	Delivered  float32 `json:"d,omitempty"`
	EndToEndNs float32 `json:"e,omitempty"`
	Lag        float32 `json:"l,omitempty"`
	LagNs      float32 `json:"t,omitempty"` // the highest lag time of a watched group
}

// Plus returns the sum of two cells of the same interval.
func (c Cell) Plus(o Cell) Cell {
	return Cell{c.Written + o.Written, c.ServiceNs + o.ServiceNs, c.Delivered + o.Delivered, c.EndToEndNs + o.EndToEndNs,
		c.Lag + o.Lag, max(c.LagNs, o.LagNs)}
}

// then returns the cell of two consecutive intervals, which keeps the higher lag.
func (c Cell) then(next Cell) Cell {
	sum := c.Plus(next)
	sum.Lag = max(c.Lag, next.Lag)
	return sum
}

// ServiceTime returns the mean time from sending a record to the leader's response, or -1 if there was none.
func (c Cell) ServiceTime() time.Duration { return meanTime(c.ServiceNs, c.Written) }

// EndToEnd returns the mean end-to-end latency, or -1 if no record was delivered.
func (c Cell) EndToEnd() time.Duration { return meanTime(c.EndToEndNs, c.Delivered) }

func meanTime(sum, n float32) time.Duration {
	if n == 0 {
		return -1
	}
	return time.Duration(sum / n)
}

// Row is a partition over time, or a broker if Topic is empty.
type Row struct {
	Topic      string
	ID, Leader int32
	Cells      []Cell
}

// Name returns "orders/3" or "broker 2".
func (r *Row) Name() string {
	if r.Topic == "" {
		return fmt.Sprintf("broker %d", r.ID)
	}
	return fmt.Sprintf("%s/%d", r.Topic, r.ID)
}

// extend gives the row at least n cells.
func (r *Row) extend(n int) {
	for len(r.Cells) < n {
		r.Cells = append(r.Cells, Cell{})
	}
}

// add adds a second to a column. The row allocates all its columns at once, so that it does not look like a leak.
func (r *Row) add(column, limit int, c Cell) {
	if r.Cells == nil {
		r.Cells = make([]Cell, 0, limit)
	}
	r.extend(column + 1)
	r.Cells[column] = r.Cells[column].then(c)
}

// Breakdown holds every partition and broker over time. Column i begins at i × Width. The width starts at a second, and
// doubles whenever the columns run out.
type Breakdown struct {
	Width, End time.Duration
	Partitions []Row
	// Brokers is sorted by ID.
	Brokers []Row
}

// A breakdown has as many columns, within these bounds, as keep it below maxCells, which take 14 MB.
const (
	minColumns = 16
	maxColumns = 120
	maxCells   = 600_000
)

func (b *Breakdown) columnLimit() int {
	return min(max(maxCells/max(len(b.Partitions), 1), minColumns), maxColumns)
}

// coarsen merges adjacent columns.
func (b *Breakdown) coarsen() {
	b.Width *= 2
	for _, rows := range [][]Row{b.Partitions, b.Brokers} {
		for i := range rows {
			cells := rows[i].Cells
			for column, c := range cells {
				if column%2 == 1 {
					c = cells[column/2].then(c)
				}
				cells[column/2] = c
			}
			rows[i].Cells = cells[:(len(cells)+1)/2]
		}
	}
}

// broker returns a broker's row, which it adds if needed.
func (b *Breakdown) broker(id int32) *Row {
	i, found := slices.BinarySearchFunc(b.Brokers, id, func(r Row, id int32) int { return cmp.Compare(r.ID, id) })
	if !found {
		b.Brokers = slices.Insert(b.Brokers, i, Row{ID: id, Leader: id})
	}
	return &b.Brokers[i]
}

// merge adds another generator's breakdown, and takes ownership of it.
func (b *Breakdown) merge(other Breakdown) error {
	switch {
	case other.Width == 0: // An earlier release wrote the segment.
		return nil
	case other.Width%time.Second != 0 || bits.OnesCount64(uint64(other.Width/time.Second)) != 1:
		return ErrShape
	case b.Width == 0:
		*b = other
		return nil
	case len(b.Partitions) != len(other.Partitions):
		return ErrShape
	}
	for b.Width < other.Width {
		b.coarsen()
	}
	for other.Width < b.Width {
		other.coarsen()
	}
	b.End = max(b.End, other.End)
	add := func(to *Row, from Row) {
		to.extend(len(from.Cells))
		for i, c := range from.Cells {
			to.Cells[i] = to.Cells[i].Plus(c)
		}
	}
	for i, row := range other.Partitions {
		add(&b.Partitions[i], row)
	}
	for _, row := range other.Brokers {
		add(b.broker(row.ID), row)
	}
	return nil
}

// Total is a row that is limited to the columns of a window, and their sum.
type Total struct {
	Row
	Cell
}

// Totals returns the totals of some of the breakdown's rows, over the columns that overlap the window.
func (b *Breakdown) Totals(rows []Row, w workload.Window) []Total {
	list := make([]Total, len(rows))
	for i, row := range rows {
		end := min(int((w.To-1)/b.Width)+1, len(row.Cells))
		row.Cells = row.Cells[min(int(w.From/b.Width), end):end]
		list[i].Row = row
		for _, c := range row.Cells {
			list[i].Cell = list[i].then(c)
		}
	}
	return list
}
