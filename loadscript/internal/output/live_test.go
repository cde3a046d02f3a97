package output

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestLivePageShowsTheProgress(t *testing.T) {
	timed := plan.Scenario{Stages: []plan.Stage{{Kind: "hold", Duration: 2 * time.Minute}}}
	counted := plan.Scenario{Executor: &plan.Executor{Kind: "records", Records: 4000}}
	for _, c := range []struct {
		config          plan.Scenario
		length, elapsed time.Duration
		want            string
	}{
		{timed, 2 * time.Minute, 30 * time.Second, `<progress max="120000000000" value="30000000000"></progress>s: 30s of 2m, 1m30s left`},
		{timed, 2 * time.Minute, 125 * time.Second, "all 2m of load sent"},
		{timed, 0, time.Minute, "<progress></progress>s: 1m of load, with no planned end"},
		{counted, 0, time.Second, `<progress max="4000" value="1000"></progress>s: 1,000 of 4,000 records`},
	} {
		r := &report.Results{Partial: true, Plan: &plan.Plan{Scenarios: []plan.Scenario{c.config, timed}}, Scenarios: []report.Scenario{{
			Name: "s", Ran: true, Partial: true, Config: c.config, LoadLength: c.length, Totals: report.Totals{Handed: 1000},
			Series: []report.Second{{TNs: int64(c.elapsed), WidthNs: int64(time.Second)}},
		}}}
		var live, saved strings.Builder
		if err := WriteLivePage(&live, r); err != nil || !strings.Contains(live.String(), c.want) {
			t.Errorf("%v: no %q in the page, whose bars are %v", err, c.want, progressBars(r))
		}
		if planned := strings.Contains(live.String(), "The plan has 4m of load in 2 scenarios"); planned != (c.config.Executor == nil) {
			t.Errorf("the page says %q", running(r))
		}
		if err := WritePage(&saved, r); err != nil || strings.Contains(saved.String(), "<progress") {
			t.Errorf("%v: the report of a killed run has a progress bar", err)
		}
	}
}
