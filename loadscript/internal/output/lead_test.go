package output

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// addReplies turns a sample scenario into one that measures replies.
func addReplies(s *report.Scenario) {
	s.Replies = &report.Replies{Answered: 991, Missing: 9, Repeated: 12}
	s.Metrics = append(s.Metrics, report.Metric{Name: "reply.latency", Whole: report.Latency{Count: 5000, P50Ns: 40e6, P99Ns: 500e6, MaxNs: 600e6}})
	for i := range s.Series {
		s.Series[i].Reply, s.Series[i].Replies = s.Series[i].Produce, report.ReplySecond{Answered: 100, Missing: 1}
	}
}

func TestPageLeadsWithWhatTheRunWasAbout(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*report.Scenario)
		want   card
		plot   string
	}{
		"replies": {addReplies, card{"Reply latency p99", "500 ms", "p50 40.0 ms, max 600 ms", ""}, "reply"},
		"watch": {func(s *report.Scenario) {
			s.WarmupNs, s.Series[0].Lags = int64(time.Second), map[string]int64{"billing": 5000}
			s.Config.Watch = []plan.Watch{{Group: "billing"}}
			s.Thresholds = []report.Threshold{{Expr: "consume.lag.max{group=billing} < 100"}}
			s.Series[1].Lags, s.Series[2].Lags = map[string]int64{"billing": 2367, "own": 9000}, map[string]int64{"billing": 5}
		}, card{"Peak lag", "2,367", "records, in billing; 5 at the end", "bad"}, "lag"},
		"catch-up": {func(s *report.Scenario) {
			s.Config.Consume = []plan.Consume{{Group: "slow"}}
			s.CatchUps = []report.CatchUp{{Consumer: "group slow", Backlog: 20000, Left: 0, TookNs: int64(4 * time.Second)}, {Consumer: "group fast", Backlog: 20000, Left: 0, TookNs: int64(time.Second)}}
		}, card{"Catch-up rate", report.FormatRate(5000), "group slow read 20,000 records in 4.00 s", ""}, "lag"},
	} {
		r := sample(name, 1, 10)
		s := &r.Scenarios[0]
		c.change(s)
		if got := leadCards(s); len(got) == 0 || got[0] != c.want {
			t.Errorf("%s: lead cards %q, want %q first", name, got, c.want)
		}
		page := render(t, r)
		before, plots, _ := strings.Cut(page, `data-plot="`)
		plots, _, _ = strings.Cut(plots, "<table")
		first := "rate"
		if c.want.Class == "bad" {
			first = c.plot
		}
		if !strings.Contains(before, c.want.Name) || strings.Contains(before, "<table") ||
			!strings.HasPrefix(plots, first+`"`) || !strings.Contains(`data-plot="`+plots, `data-plot="`+c.plot+`"`) {
			t.Errorf("%s: want the lead card, the plots of rate and %s, then the tables; the plots are %s", name, c.plot, plots)
		}
	}
}

func TestAddedLatencyLeadsWithTheStages(t *testing.T) {
	s := &report.Scenario{
		Stages:     []report.Stage{{Name: "local", EndNs: 1e9}, {Name: "region", StartNs: 1e9, EndNs: 2e9}},
		Metrics:    []report.Metric{{Name: "produce.latency", Stages: []report.Latency{{Count: 5000, P50Ns: 1e6}, {Count: 5000, P50Ns: 80e6}}}},
		Recoveries: []report.Recovery{{Fault: "latency"}},
	}
	for kind, want := range map[string]string{"latency": "Produce p50, region: 80.0 ms", "kill": "Slowest recovery: immediate"} {
		s.Config.Faults = []plan.Fault{{Kind: kind}}
		list := leadCards(s)
		if last := list[len(list)-1]; last.Name+": "+last.Value != want {
			t.Errorf("%s: lead cards %q, want %q last", kind, list, want)
		}
	}
	s.Config.Faults, s.Recoveries = nil, []report.Recovery{{Fault: "kill", UnavailableNs: 388e6}}
	if list := leadCards(s); list[0].Value != "388 ms" {
		t.Errorf("lead cards %q, want the time without writes first", list)
	}
}

func TestCardKeepsAFigureWithItsUnit(t *testing.T) {
	r := sample("replies", 1, 10)
	addReplies(&r.Scenarios[0])
	if want := "p50 40.0\u00a0ms, max 600\u00a0ms"; !strings.Contains(render(t, r), want) {
		t.Errorf("the page lacks %q", want)
	}
}
