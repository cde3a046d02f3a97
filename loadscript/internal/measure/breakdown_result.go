package measure

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// A heat map has at most maxHeatRows rows. With more partitions or brokers, the outliersPerMetric highest of each metric
// keep their own rows, and the others share rows with their neighbours.
const (
	maxHeatRows       = 32
	outliersPerMetric = 2
)

// Result returns the breakdown for the report, or nil if it is empty.
func (b *Breakdown) Result() *report.Breakdown {
	if len(b.Partitions) == 0 || b.End <= 0 {
		return nil
	}
	return &report.Breakdown{WidthNs: int64(b.Width), EndNs: int64(b.End), Brokers: b.reduce(b.Brokers), Partitions: b.reduce(b.Partitions)}
}

// reduce returns at most maxHeatRows rows.
func (b *Breakdown) reduce(rows []Row) (list []report.BreakdownRow) {
	rest := b.Totals(rows, workload.Window{To: workload.Never})
	if len(rest) > maxHeatRows {
		// Latencies rank by their sum, because the highest mean is often that of a single record.
		for _, metric := range []func(Cell) float64{
			func(c Cell) float64 { return float64(c.Written) }, func(c Cell) float64 { return float64(c.Lag) },
			func(c Cell) float64 { return float64(c.ServiceNs) }, func(c Cell) float64 { return float64(c.EndToEndNs) },
		} {
			for range outliersPerMetric {
				top := 0
				for i := range rest {
					if metric(rest[i].Cell) > metric(rest[top].Cell) {
						top = i
					}
				}
				if metric(rest[top].Cell) > 0 {
					list = append(list, highest(rest[top:top+1]))
					rest = slices.Delete(rest, top, top+1)
				}
			}
		}
	}
	n := min(len(rest), maxHeatRows-len(list))
	for i := range n {
		list = append(list, highest(rest[i*len(rest)/n:(i+1)*len(rest)/n]))
	}
	return list
}

// highest returns a row with the highest values of its members. A mean would hide one bad partition among hundreds.
func highest(members []Total) report.BreakdownRow {
	first, last := &members[0], &members[len(members)-1]
	out := report.BreakdownRow{Name: first.Name(), Members: len(members), Leader: -1, Whole: report.BreakdownCell{ServiceNs: -1, E2ENs: -1}}
	switch {
	case len(members) == 1:
		out.Leader = first.Leader
	case first.Topic == last.Topic:
		out.Name += fmt.Sprintf("–%d", last.ID)
	default:
		out.Name += "–" + last.Name()
	}
	empty := out.Whole
	raise := func(to *report.BreakdownCell, c Cell) {
		to.Records, to.Lag = max(to.Records, int64(c.Written)), max(to.Lag, int64(c.Lag))
		to.LagNs = max(to.LagNs, int64(c.LagNs))
		to.ServiceNs, to.E2ENs = max(to.ServiceNs, int64(c.ServiceTime())), max(to.E2ENs, int64(c.EndToEnd()))
	}
	for _, m := range members {
		raise(&out.Whole, m.Cell)
		for i, c := range m.Cells {
			if i == len(out.Columns) {
				out.Columns = append(out.Columns, empty)
			}
			raise(&out.Columns[i], c)
		}
	}
	return out
}
