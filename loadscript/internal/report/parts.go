package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"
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

// topicTable and groupTable return empty tables if the scenario has no breakdown.
func topicTable(s *Scenario) partTable {
	t := partTable{Heads: []string{"Topic", "Offered", "Achieved", "Bytes", "p50", "p99", "max", "Errors", "Dropped"}}
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Produce == nil {
			continue
		}
		offered := cell{Text: "–", Title: "no rate schedule", Weak: true}
		if p.OfferedRate > 0 {
			offered = cell{Text: FormatRate(p.OfferedRate)}
		}
		row := partRow{Name: p.Topic, Bad: p.Failed+p.Unknown+p.Dropped > 0,
			Cells: []cell{offered, {Text: FormatRate(p.AckedRate)}, {Text: formatBytes(int64(p.BytesRate)) + "/s"}}}
		row.Cells = append(row.Cells, keyPercentiles(p.Produce)...)
		row.Cells = append(row.Cells, cell{Text: formatCount(p.Failed + p.Unknown)}, cell{Text: formatCount(p.Dropped)})
		t.Rows = append(t.Rows, row)
	}
	return t
}

func groupTable(s *Scenario) partTable {
	t := partTable{Heads: []string{"Group", "Delivered", "Bytes", "Lag", "e2e p50", "p99", "max"}}
	for i := range s.Parts {
		p := &s.Parts[i]
		if p.Group == "" {
			continue
		}
		e2e := p.E2E
		if e2e == nil {
			e2e = &Latency{}
		}
		row := partRow{Name: p.Group, Cells: []cell{{Text: formatCount(p.Delivered)}, {Text: formatBytes(p.ReadBytes)},
			{Text: formatCount(p.Lag), Title: "maximum"}}}
		row.Cells = append(row.Cells, keyPercentiles(e2e)...)
		t.Rows = append(t.Rows, row)
	}
	return t
}

// keyPercentiles returns p50, p99 and max.
func keyPercentiles(l *Latency) []cell {
	c := cells(l)
	return []cell{c[columnP50], c[columnP99], c[columnMax]}
}

// parts prints both tables in a terminal.
func (t *textWriter) parts(s *Scenario) {
	for _, table := range []partTable{topicTable(s), groupTable(s)} {
		if len(table.Rows) == 0 {
			continue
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
		t.table(rows, "max", "bytes", "p50")
	}
}

// partData is the time series of a topic or group.
type partData struct {
	Name  string     `json:"name"`
	Group bool       `json:"group"`
	Rate  []*float64 `json:"rate"` // acknowledged for a topic, delivered for a group
	P99   []*float64 `json:"p99"`  // produce.latency for a topic, e2e.latency for a group
}

func (d *plotData) parts(rows []Second) {
	for _, kind := range []struct {
		group bool
		of    func(*Second) map[string]PartSecond
	}{{false, func(r *Second) map[string]PartSecond { return r.Topics }}, {true, func(r *Second) map[string]PartSecond { return r.Groups }}} {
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
			value := func(of func(*Second, PartSecond) float64) func(*Second) float64 {
				return func(r *Second) float64 {
					if p, ok := kind.of(r)[name]; ok {
						return of(r, p)
					}
					return -1
				}
			}
			d.Parts = append(d.Parts, partData{name, kind.group,
				column(rows, 4, value(func(r *Second, p PartSecond) float64 { return perSecond(r, float64(p.Records)) })),
				column(rows, 3, value(func(_ *Second, p PartSecond) float64 { return known(float64(p.P99Ns) / 1e6) })),
			})
		}
	}
}
