package output

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// heatMap is one metric of a breakdown, as page.js draws it.
type heatMap struct {
	Title   string `json:"-"`
	Caption string `json:"-"`
	// Unit is "rate", "latency" or "count".
	Unit string `json:"unit"`
	// Times holds the edges of the columns, in seconds.
	Times []float64    `json:"times"`
	Rows  []heatMapRow `json:"rows"`
}

type heatMapRow struct {
	Name   string     `json:"name"`
	Note   string     `json:"note"`
	Values []*float64 `json:"values"`
}

// heatMetrics are the metrics that get a heat map. A negative value is unknown.
var heatMetrics = []struct {
	title, caption, unit string
	of                   func(c report.BreakdownCell, seconds float64) float64
}{
	{"Rate", "records written", "rate", func(c report.BreakdownCell, seconds float64) float64 { return float64(c.Records) / seconds }},
	{"Service time", "mean, from send to response", "latency", func(c report.BreakdownCell, _ float64) float64 { return float64(c.ServiceNs) / 1e6 }},
	{"End-to-end latency", "mean", "latency", func(c report.BreakdownCell, _ float64) float64 { return float64(c.E2ENs) / 1e6 }},
	{"Lag", "records, of the slowest consumer", "count", func(c report.BreakdownCell, _ float64) float64 { return float64(c.Lag) }},
}

// heatMaps returns a map of each metric that has values, first by broker and then by partition. It leaves out maps of a
// single row, which would repeat the plots.
func heatMaps(b *report.Breakdown) (list []heatMap) {
	if b == nil || b.WidthNs <= 0 || len(b.Partitions) == 0 {
		return nil
	}
	times := []float64{0}
	for i := range int64(len(b.Partitions[0].Columns)) {
		// A very short last column would distort the rate.
		if b.EndNs-i*b.WidthNs >= int64(time.Second)/5 {
			times = append(times, seconds(min((i+1)*b.WidthNs, b.EndNs)))
		}
	}
	add := func(noun string, rows []report.BreakdownRow) {
		for _, metric := range heatMetrics {
			if len(rows) < 2 || !slices.ContainsFunc(rows, func(r report.BreakdownRow) bool { return metric.of(r.Whole, 1) > 0 }) {
				continue
			}
			m := heatMap{Title: metric.title + " by " + noun, Caption: metric.caption, Unit: metric.unit, Times: times}
			for _, r := range rows {
				row := heatMapRow{Name: r.Name, Note: note(&r, noun), Values: make([]*float64, len(times)-1)}
				for i := range min(len(row.Values), len(r.Columns)) {
					if v := significant(metric.of(r.Columns[i], times[i+1]-times[i]), 2); v >= 0 {
						row.Values[i] = &v
					}
				}
				m.Rows = append(m.Rows, row)
			}
			list = append(list, m)
		}
	}
	add("broker", b.Brokers)
	add("partition", b.Partitions)
	return list
}

// note returns what follows the row's name to explain it.
func note(r *report.BreakdownRow, noun string) string {
	switch {
	case r.Members > 1:
		return " (highest of " + text.Plural(r.Members, noun) + ")"
	case noun == "partition" && r.Leader >= 0:
		return fmt.Sprintf(" (broker %d)", r.Leader)
	}
	return ""
}

// shownBreakdownRows is how many brokers, and how many partitions, the terminal lists.
const shownBreakdownRows = 5

// breakdown prints the brokers and partitions whose records waited longest in total, if the scenario has a bottleneck.
func (t *textWriter) breakdown(s *report.Scenario) {
	if s.Bottleneck == nil || s.Breakdown == nil {
		return
	}
	mean := func(ns int64) string { return latency(time.Duration(max(ns, 0))) }
	waited := func(c report.BreakdownCell) float64 {
		return float64(c.Records) * float64(max(c.ServiceNs, c.E2ENs, c.LagNs))
	}
	table := func(noun string, all []report.BreakdownRow) {
		list := slices.DeleteFunc(slices.Clone(all), func(r report.BreakdownRow) bool { return r.Members > 1 })
		if len(list) < 2 {
			return
		}
		slices.SortStableFunc(list, func(a, b report.BreakdownRow) int {
			return cmp.Or(cmp.Compare(waited(b.Whole), waited(a.Whole)), cmp.Compare(b.Whole.Lag, a.Whole.Lag))
		})
		rows := [][]string{{"slowest " + noun + "s", "records", "mean service time", "mean e2e", "peak lag"}}
		for _, r := range list[:min(len(list), shownBreakdownRows)] {
			c := r.Whole
			rows = append(rows, []string{r.Name + note(&r, noun), humanize.Count(c.Records), mean(c.ServiceNs), mean(c.E2ENs), humanize.Count(c.Lag)})
		}
		if len(s.Config.Consume)+len(s.Watched) == len(s.Config.ShareConsumers()) {
			rows = withoutColumn(rows, "peak lag")
		}
		t.table(rows)
	}
	table("broker", s.Breakdown.Brokers)
	table("partition", s.Breakdown.Partitions)
}
