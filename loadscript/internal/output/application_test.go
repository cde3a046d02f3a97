package output

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestRepeatedIDsQualifyShortVerdicts(t *testing.T) {
	s := report.Scenario{Name: "app", Ran: true, Warnings: []report.Warning{{Kind: report.NotChecked, Check: report.CheckNewIDs, Text: "use gen.uuid()"}}}
	r := &report.Results{Scenarios: []report.Scenario{s, s}}
	r.Verdict.Pass = true
	var brief, overview strings.Builder
	if err := WriteBrief(&brief, r, "dir", false); err != nil || !strings.Contains(brief.String(), "PASS with warnings") {
		t.Errorf("%v: %s", err, &brief)
	}
	if err := WriteVerdict(&overview, r, nil, false); err != nil || strings.Count(overview.String(), "PASS with warnings") != 2 {
		t.Errorf("%v: %s", err, &overview)
	}
}
