package maxrate

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// An application falls behind if its delay grows by more than maxDelayGrowth of the elapsed time. A constant delay, such
// as that of its commit interval, is no sign of overload. The other two limits are above the noise of polling.
const (
	maxDelayGrowth   = 0.03
	minDelayGrowth   = 150 * time.Millisecond
	minBacklogGrowth = 5
)

// ApplicationOverload lists the signs that the user's application did not keep up with a load that lasted for hold.
func ApplicationOverload(r *report.Scenario, hold time.Duration) (signs []string) {
	for _, g := range r.Watched {
		if sign := groupOverload(r, g, hold); sign != "" {
			signs = append(signs, sign)
		}
	}
	by, over := growth(r, hold, func(row *report.Second) (int64, bool) { return row.Reply.P50Ns, row.Reply.N > 0 })
	if fallsBehind(time.Duration(by), over) {
		signs = append(signs, fmt.Sprintf("the median reply latency grew by %s in %s", humanize.Latency(by), plan.FormatDuration(over)))
	}
	return signs
}

// groupOverload returns a sign that a watched group did not keep up, or "".
func groupOverload(r *report.Scenario, g report.Consumer, hold time.Duration) string {
	by, over := growth(r, hold, func(row *report.Second) (int64, bool) {
		second := row.Watched[g.Group]
		return second.Backlog, second.Committed > 0
	})
	switch {
	case by > minBacklogGrowth && g.Written > 0 && fallsBehind(time.Duration(float64(hold)*float64(by)/float64(g.Written)), over):
		return fmt.Sprintf("group %s consumed %s, and its backlog grew by %s records in %s",
			g.Group, report.FormatRate(g.Rate), humanize.Count(by), plan.FormatDuration(over))
	case g.FailedToDrain():
		return fmt.Sprintf("group %s left %s records uncommitted", g.Group, humanize.Count(g.Undrained))
	case time.Duration(g.DrainNs-2*g.ResolutionNs) > catchUpLimit(hold):
		return fmt.Sprintf("group %s took %s to drain after the load ended", g.Group, report.FormatPolled(g.DrainNs))
	}
	return ""
}

func fallsBehind(by, over time.Duration) bool {
	return by > max(minDelayGrowth, time.Duration(maxDelayGrowth*float64(over)))
}

// growth returns by how much a value grew from the first to the last third of the load, and the time between the two. It
// compares medians, so that a brief pause does not count.
func growth(r *report.Scenario, hold time.Duration, value func(*report.Second) (_ int64, known bool)) (by int64, over time.Duration) {
	var times, values []int64
	for i := range r.Series {
		row := &r.Series[i]
		middle := row.TNs - row.WidthNs/2
		if v, known := value(row); known && middle > r.WarmupNs && middle < int64(hold) {
			times, values = append(times, middle), append(values, v)
		}
	}
	if len(values) < 2 {
		return 0, 0
	}
	third := max(len(values)/3, 1)
	median := func(list []int64) int64 { return slices.Sorted(slices.Values(list))[(len(list)-1)/2] }
	change := func(list []int64) int64 { return median(list[len(list)-third:]) - median(list[:third]) }
	return change(values), time.Duration(change(times)).Round(time.Second)
}
