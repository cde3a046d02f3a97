package output

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestOnlyACheckedZeroIsGreen(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*report.Scenario)
		want   string
	}{
		"checked":                  {func(*report.Scenario) {}, "0 good"},
		"checked but not required": {func(s *report.Scenario) { s.Invariants[0].Judged = false }, "0 good"},
		"allowed loss":             {func(s *report.Scenario) { s.Invariants[0] = report.Invariant{Name: "no_loss", Count: 877} }, "877 warn"},
		"not verified":             {func(s *report.Scenario) { s.Invariants[0].Pass = false }, "unknown bad"},
		"acks=0":                   {func(s *report.Scenario) { s.Invariants[0].Judged, s.Totals.Unconfirmed = false, 500 }, "unknown warn"},
		"acks=0, all found": {func(s *report.Scenario) {
			s.Invariants[0].Judged, s.Totals.Unconfirmed, s.Ledger[0].UnknownSeen = false, 5, 5
		}, "0 good"},
		"empty verify": {func(s *report.Scenario) { s.Invariants[0].Judged, s.Config.Verify = false, nil }, "unknown warn"},
		"checkpoint":   {func(s *report.Scenario) { s.Invariants = nil }, "unknown warn"},
	} {
		s := &passingRun().Scenarios[0]
		c.change(s)
		if got := violationsCard(s); got.Value+" "+got.Class != c.want {
			t.Errorf("%s: %+v, want %s", name, got, c.want)
		}
	}
}

func TestOverloadedSizeIsNotSupported(t *testing.T) {
	r := sizingRun([3]plan.ExitCode{})
	r.Scenarios[2].Warnings = []report.Warning{{Kind: report.NotSustained}}
	if got := supportedSize(r); !strings.Contains(got, "but not large") {
		t.Error(got)
	}
}
