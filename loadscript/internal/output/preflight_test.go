package output

import (
	"bytes"
	"strings"
	"testing"

	preflight "github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Failed preflight checks appear in the summary and the page header; passed ones appear only in the details.
func TestPreflight(t *testing.T) {
	r := sample("x", 1, 2)
	fit := preflight.Result{Condition: "clock source", Required: "a quick one", Current: "tsc", Severity: preflight.Warning, Passed: true}
	busy := preflight.Result{Condition: "CPU used by others", Required: "<= 10 %", Current: "95.0 %", Severity: preflight.Warning}
	for _, c := range []struct {
		all   []preflight.Result
		warns bool
	}{{[]preflight.Result{fit, busy}, true}, {[]preflight.Result{fit}, false}, {nil, false}} {
		r.Preflight = c.all
		var text, page bytes.Buffer
		if err := WriteVerdict(&text, r, nil, false); err != nil {
			t.Fatal(err)
		}
		if err := WritePage(&page, r); err != nil {
			t.Fatal(err)
		}
		const want = "1 of 2 preflight checks failed: CPU used by others 95.0 % (required"
		if strings.Contains(text.String(), want) != c.warns || strings.Contains(page.String(), want) != c.warns {
			t.Errorf("%v: wrong preflight warning in the summary or the page:\n%s", c.all, text.String())
		}
		if there := strings.Contains(page.String(), "clock source"); there != (len(c.all) > 0) {
			t.Errorf("the page has the conditions: %t", there)
		}
	}
}

func TestSlowRunNamesABusyMachine(t *testing.T) {
	busy := preflight.Result{Condition: "CPU used by others", Current: "99 %"}
	slow := []report.Warning{{Kind: report.Slow}}
	for name, c := range map[string]struct {
		warnings []report.Warning
		failed   preflight.Result
		named    bool
	}{
		"slow and busy": {slow, busy, true},
		"fast and busy": {nil, busy, false},
		"slow and idle": {slow, preflight.Result{Condition: "swap", Current: "on"}, false},
	} {
		r := report.Results{Scenarios: []report.Scenario{{Warnings: c.warnings, Bottleneck: &report.Bottleneck{Waits: report.Waits{BrokerNs: 1}}}},
			Preflight: []preflight.Result{c.failed}}
		r.WarnOfBusyMachine()
		if text := r.Scenarios[0].Bottleneck.Text; strings.Contains(text, "99 %") != (c.failed.Condition == busy.Condition) {
			t.Errorf("%s: the bottleneck is %q", name, text)
		}
		got := strings.Join(r.Verdict.Warnings, "")
		if (got != "") != c.named || c.named && !strings.Contains(got, "CPU used by others 99 %") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestJUnitSkipsTheChecksOfASlowRun(t *testing.T) {
	s := report.Scenario{Ran: true,
		Trends:   []report.Trend{{Expr: "latency", Warn: true}},
		Validity: report.Validity{Findings: []report.Finding{{Name: "lag", Pass: true, Warn: true}, {Name: "harmless", Pass: true, Warn: true}}},
		Warnings: []report.Warning{{Kind: report.Slow, Check: "latency"}, {Kind: report.Slow, Check: "lag"}}}
	if got := junitScenario(&s); got.Tests != 3 || got.Skipped != 3 || got.Failures != 0 {
		t.Errorf("%+v", got)
	}
}
