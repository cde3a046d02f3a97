package measure

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// The heatmap has eight logarithmic rows per decade, from 10 µs to beyond the highest latency, and one row below 10 µs.
const (
	MaxHeatmapColumns = 600
	heatFirst         = 10 * time.Microsecond
	heatDecade        = 8
)

// heatEdges are the upper edges of the rows.
var heatEdges = func() (edges []time.Duration) {
	for i := 0; ; i++ {
		edge := time.Duration(float64(heatFirst) * math.Pow(10, float64(i)/heatDecade))
		edges = append(edges, edge)
		if edge > hist.Max {
			return edges
		}
	}
}()

// Heatmap counts latencies over time. It adds a column per second and merges adjacent columns when it has too many. The
// zero value is ready to use.
type Heatmap struct {
	columns [][]int64
	stride  int // seconds per column
	filled  int // seconds in the last column
}

// Add adds the latencies of one second, which may be nil.
func (h *Heatmap) Add(second *hist.Histogram) {
	if h.stride == 0 {
		h.stride, h.filled = 1, 1
	}
	if h.filled == h.stride {
		if len(h.columns) == MaxHeatmapColumns {
			for i := range MaxHeatmapColumns / 2 {
				for row, n := range h.columns[2*i+1] {
					h.columns[2*i][row] += n
				}
				h.columns[i] = h.columns[2*i]
			}
			clear(h.columns[MaxHeatmapColumns/2:])
			h.columns = h.columns[:MaxHeatmapColumns/2]
			h.stride *= 2
		}
		h.columns = append(h.columns, make([]int64, len(heatEdges)))
		h.filled = 0
	}
	h.filled++
	if second == nil || second.Count() == 0 {
		return
	}
	column, before := h.columns[len(h.columns)-1], int64(0)
	for row, n := range second.Below(heatEdges) {
		column[row] += n - before
		before = n
	}
}

// Result returns a copy of the heatmap without the empty rows at its top and bottom, or nil if it is empty.
func (h *Heatmap) Result() *report.Heat {
	lo, hi := len(heatEdges), -1
	for _, column := range h.columns {
		for row, n := range column {
			if n > 0 {
				lo, hi = min(lo, row), max(hi, row)
			}
		}
	}
	if hi < 0 {
		return nil
	}
	out := &report.Heat{WidthNs: int64(h.stride) * int64(time.Second), EdgesNs: []int64{0}}
	if lo > 0 {
		out.EdgesNs[0] = int64(heatEdges[lo-1])
	}
	for _, edge := range heatEdges[lo : hi+1] {
		out.EdgesNs = append(out.EdgesNs, int64(edge))
	}
	for _, column := range h.columns {
		out.Columns = append(out.Columns, slices.Clone(column[lo:hi+1]))
	}
	return out
}
