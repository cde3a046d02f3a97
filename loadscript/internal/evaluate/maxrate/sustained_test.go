package maxrate

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestOverload(t *testing.T) {
	t.Parallel()
	achieved := func(r *report.Scenario, first, second float64) {
		r.Stages[0].AckedRate, r.Stages[1].AckedRate, r.Totals.AckedRate = first, second, (first+second)/2
	}
	drain := func(r *report.Scenario, delivered int64) {
		r.Drain.TookNs = 2e9
		r.Series = append(r.Series, report.Second{TNs: 12e9, WidthNs: 2e9, Delivered: delivered})
	}
	for name, c := range map[string]struct {
		change func(*report.Scenario)
		want   string
	}{
		"sustained":                   {func(r *report.Scenario) { achieved(r, 100, 92) }, ""},
		"overloaded":                  {func(r *report.Scenario) { achieved(r, 90, 90) }, "achieved 90.0/s of 100/s (90 %)"},
		"caught up in the next stage": {func(r *report.Scenario) { achieved(r, 50, 150) }, "achieved 50.0/s of 100/s (50 %) in stage a"},
		"a slow consumer":             {func(r *report.Scenario) { drain(r, 200) }, "took 2s to catch up after the load ended, more than 1s"},
		"an idle drain":               {func(r *report.Scenario) { drain(r, 0) }, ""},
		"a distant cluster": {func(r *report.Scenario) {
			achieved(r, 84, 100)
			r.Series[0].Produce.P50Ns = 8e8
		}, ""},
		"aborted transactions": {func(r *report.Scenario) {
			achieved(r, 75, 75)
			r.Stages[0].Records, r.Stages[1].Records = 375, 375
		}, ""},
	} {
		r := &report.Scenario{
			Drain:  report.Drain{Converged: true},
			Stages: []report.Stage{{Name: "a", EndNs: 5e9, To: 100, Records: 500}, {StartNs: 5e9, EndNs: 10e9, To: 100, Records: 500}},
			Series: []report.Second{{TNs: 10e9, WidthNs: 10e9, Offered: 1000, Acked: 1000, Produce: report.Quantiles{N: 1000, P50Ns: 1e6}}},
		}
		achieved(r, 100, 100)
		c.change(r)
		if got := strings.Join(Overload(r, 10*time.Second), "; "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
