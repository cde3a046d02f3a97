package output

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/report"
)

func runWithTargets() *report.Results {
	r := passingRun()
	r.Scenarios[0].Targets = []report.Threshold{
		{Expr: "e2e.latency.p50 < 5ms", Shown: "7.80 ms"},
		{Expr: "e2e.latency.p95 < 20ms", Shown: "17.8 ms", Pass: true},
		{Expr: "e2e.latency.p99 < 50ms", Shown: "no samples", Skipped: true},
	}
	return r
}

func TestSummaryReportsTargets(t *testing.T) {
	got := summaryText(runWithTargets(), nil, 0, false)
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

func TestPageReportsTargets(t *testing.T) {
	var with, without strings.Builder
	if err := errors.Join(WritePage(&with, runWithTargets()), WritePage(&without, passingRun())); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"Performance targets", "p50 &lt; 5ms</td><td>7.80 ms</td><td>missed<", "p95 &lt; 20ms</td><td>17.8 ms</td><td>met<",
		"no samples</td><td>unknown<", "; 1 of 3 targets missed, 1 not measured.",
	} {
		if !strings.Contains(with.String(), want) || strings.Contains(without.String(), want) {
			t.Errorf("want %q on the page of a run with targets, and only there", want)
		}
	}
}
