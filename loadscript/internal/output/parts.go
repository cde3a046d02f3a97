package output

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// partTable holds the results by topic or by consumer group.
type partTable struct {
	Heads []string
	Rows  []partRow
}

type partRow struct {
	Name  string
	Bad   bool // some records failed or were dropped
	Cells []cell
}

// topicTable returns an empty table if the scenario has no breakdown.
func topicTable(s *report.Scenario) partTable {
	t := partTable{Heads: []string{"Topic", "Offered", "Achieved", "Bytes", "p50", "p99", "max", "Errors", "Dropped"}}
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Produce == nil {
			continue
		}
		offered := cell{Text: "–", Title: "no rate schedule", Weak: true}
		if p.OfferedRate > 0 {
			offered = cell{Text: report.FormatRate(p.OfferedRate)}
		}
		row := partRow{Name: p.Topic, Bad: p.Failed+p.Unknown+p.Dropped > 0,
			Cells: []cell{offered, {Text: report.FormatRate(p.AckedRate)}, {Text: humanize.ShortBytes(int64(p.BytesRate)) + "/s"}}}
		row.Cells = append(row.Cells, keyPercentiles(p.Produce)...)
		row.Cells = append(row.Cells, cell{Text: humanize.Count(p.Failed + p.Unknown)}, cell{Text: humanize.Count(p.Dropped)})
		t.Rows = append(t.Rows, row)
	}
	return t
}

var consumerHeads = []string{"Delivered", "Bytes", "Rate", "Peak lag", "Lag time", "Catch-up", "Drain", "Resolution", "e2e p50", "p99", "max"}

// consumerCells returns the cells that a consumer has, by their heading.
func consumerCells(s *report.Scenario, c *report.Consumer) map[string]cell {
	cells := map[string]cell{}
	if c.CatchUpNs < 0 {
		cells["Catch-up"] = cell{Text: catchUpTime(c)}
	}
	if c.Watched {
		cells["Drain"], cells["Resolution"] = cell{Text: drainTime(c)}, cell{Text: "no commit"}
	}
	if c.ResolutionNs > 0 {
		cells["Resolution"] = cell{Text: report.FormatPolled(c.ResolutionNs)}
	}
	for head, metric := range map[string]string{
		"Rate": "consume.rate", "Peak lag": "consume.lag", "Lag time": "consume.lag_time", "Catch-up": "consume.catch_up",
	} {
		if f := c.Figure(metric); f.Value >= 0 {
			cells[head] = cell{Text: f.Shown(), Title: f.Name()}
		}
	}
	if p := s.GroupPart(c.Group); p != nil {
		cells["Delivered"], cells["Bytes"] = cell{Text: humanize.Count(p.Delivered)}, cell{Text: humanize.ShortBytes(p.ReadBytes)}
		if p.E2E != nil {
			q := keyPercentiles(p.E2E)
			cells["e2e p50"], cells["p99"], cells["max"] = q[0], q[1], q[2]
		}
	}
	return cells
}

// consumerTable has a row for each own or watched consumer, and the columns in which any has a value.
func consumerTable(s *report.Scenario) partTable {
	t := partTable{Heads: []string{"Group"}}
	if len(s.Config.Consume) == 0 {
		t.Heads[0] = "Watched group"
	}
	var all []map[string]cell
	for _, c := range s.TabulatedConsumers() {
		t.Rows, all = append(t.Rows, partRow{Name: c.Group, Bad: c.FailedToDrain()}), append(all, consumerCells(s, &c))
	}
	for _, head := range consumerHeads {
		if !slices.ContainsFunc(all, func(cells map[string]cell) bool { return cells[head].Text != "" }) {
			continue
		}
		t.Heads = append(t.Heads, head)
		for i, cells := range all {
			t.Rows[i].Cells = append(t.Rows[i].Cells, cmp.Or(cells[head], cell{Text: "–", Title: "not measured", Weak: true}))
		}
	}
	return t
}

// keyPercentiles returns p50, p99 and max.
func keyPercentiles(l *report.Latency) []cell {
	c := cells(l)
	return []cell{c[columnP50], c[columnP99], c[columnMax]}
}

// parts prints a table in a terminal.
func (t *textWriter) parts(table partTable) {
	if len(table.Rows) == 0 {
		return
	}
	heads := slices.Clone(table.Heads)
	for i := range heads {
		heads[i] = strings.ToLower(heads[i])
	}
	rows := [][]string{heads}
	for _, r := range table.Rows[:min(len(table.Rows), shownFlows)] {
		row := []string{r.Name}
		for _, c := range r.Cells {
			if c.Weak {
				c.Text = "-"
			}
			row = append(row, c.Text)
		}
		rows = append(rows, row)
	}
	t.table(rows, "max", "bytes", "p50", "delivered", "resolution")
}

// partData is the time series of a topic or group.
type partData struct {
	Name  string     `json:"name"`
	Group bool       `json:"group"`
	Rate  []*float64 `json:"rate"` // acknowledged for a topic, delivered for a group
	P99   []*float64 `json:"p99"`  // produce.latency for a topic, e2e.latency for a group
}

func (d *plotData) parts(rows []report.Second) {
	for _, kind := range []struct {
		group bool
		of    func(*report.Second) map[string]report.PartSecond
	}{{false, func(r *report.Second) map[string]report.PartSecond { return r.Topics }}, {true, func(r *report.Second) map[string]report.PartSecond { return r.Groups }}} {
		most := map[string]int64{}
		for i := range rows {
			for name, p := range kind.of(&rows[i]) {
				most[name] += p.Records
			}
		}
		names := slices.SortedFunc(maps.Keys(most),
			func(a, b string) int { return cmp.Or(cmp.Compare(most[b], most[a]), cmp.Compare(a, b)) })
		names = names[:min(len(names), maxGroups)]
		slices.Sort(names)
		for _, name := range names {
			value := func(of func(*report.Second, report.PartSecond) float64) func(*report.Second) float64 {
				return func(r *report.Second) float64 {
					if p, ok := kind.of(r)[name]; ok {
						return of(r, p)
					}
					return -1
				}
			}
			d.Parts = append(d.Parts, partData{name, kind.group,
				column(rows, 4, value(func(r *report.Second, p report.PartSecond) float64 { return report.PerSecond(r, float64(p.Records)) })),
				column(rows, 3, value(func(_ *report.Second, p report.PartSecond) float64 { return report.IfKnown(float64(p.P99Ns) / 1e6) })),
			})
		}
	}
}
