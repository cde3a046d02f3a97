package report

import (
	"regexp"
	"strings"
	"testing"
)

func TestSummaryReportsTargets(t *testing.T) {
	r := passingRun()
	r.Scenarios[0].Targets = []Threshold{
		{Expr: "e2e.latency.p50 < 5ms", Shown: "7.80 ms"},
		{Expr: "e2e.latency.p95 < 20ms", Shown: "17.8 ms", Pass: true},
		{Expr: "e2e.latency.p99 < 50ms", Shown: "no samples", Skipped: true},
	}
	got := summaryText(r, nil, 0, false)
	for _, want := range []string{
		`(?m)^  target +e2e.latency.p50 < 5ms +7.80 ms +missed$`, `(?m)^  target +e2e.latency.p95 < 20ms +17.8 ms +met$`,
		`no samples +unknown`, `\nPASS  exit code 0: .*; 1 of 3 targets missed, 1 not measured\n$`,
	} {
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	if got := summaryText(passingRun(), nil, 0, false); strings.Contains(got, "target") {
		t.Errorf("a run without targets has\n%s", got)
	}
}
