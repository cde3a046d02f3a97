package output

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// withBreakdown gives a run two partitions, of which the second is slow.
func withBreakdown(r *report.Results) *report.Results {
	b := &report.Breakdown{WidthNs: 30e9, EndNs: 45e9}
	for i, name := range []string{"orders/0", "orders/1"} {
		c := report.BreakdownCell{Records: 300, ServiceNs: int64(1+99*i) * 1e6, E2ENs: -1}
		b.Partitions = append(b.Partitions, report.BreakdownRow{Name: name, Members: 1, Leader: int32(i), Whole: c, Columns: []report.BreakdownCell{c, c}})
	}
	r.Scenarios[0].Breakdown = b
	return r
}

func TestFailedMetricComesFirst(t *testing.T) {
	s := &passingRun().Scenarios[0]
	const expr = "e2e.latency.p99 < 5ms"
	s.Thresholds = append(s.Thresholds, report.Threshold{Expr: expr, Shown: "31.0 ms"})
	sec := newSection(0, s, 1)
	got := []string{sec.Failures[0].Name, sec.Checks[0].Name, sec.Metrics[0].Name, sec.Overview[0].Plot}
	if want := []string{expr, expr, "e2e.latency", "e2e"}; !slices.Equal(got, want) || slices.Contains(sec.Details, sec.Overview[0]) {
		t.Errorf("first card, check, latency and plot: %q, want %q; details %v", got, want, sec.Details)
	}
}

func TestConsumerOnlyScenarioShowsLatencyByTimestamp(t *testing.T) {
	for _, byTimestamp := range []bool{false, true} {
		s := &passingRun().Scenarios[0]
		s.Config.Produce, s.Totals.Handed = nil, 0
		s.Config.Consume = []plan.Consume{{ByTimestamp: byTimestamp}}
		sec := newSection(0, s, 1)
		hasPlot := slices.ContainsFunc(sec.Overview, func(f figure) bool { return f.Plot == "e2e" })
		hasCard := slices.ContainsFunc(sec.Cards, func(c card) bool { return c.Name == "End to end p99" })
		if hasPlot != byTimestamp || hasCard != byTimestamp {
			t.Errorf("by timestamp: %t, but plot: %t, card: %t", byTimestamp, hasPlot, hasCard)
		}
	}
}

func TestHeatMaps(t *testing.T) {
	list := heatMaps(withBreakdown(passingRun()).Scenarios[0].Breakdown)
	if len(list) != 2 {
		t.Fatalf("%d maps, want those of rate and service time", len(list))
	}
	if rate, latency := list[0].Rows[0].Values, list[1].Rows[1].Values; *rate[0] != 10 || *rate[1] != 20 || *latency[0] != 100 {
		t.Errorf("%v/s, then %v/s in half a column, at %v ms", *rate[0], *rate[1], *latency[0])
	}
}
