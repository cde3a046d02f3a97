package report

import (
	"strings"
	"testing"
)

func TestRepeatedIDsQualifyShortVerdicts(t *testing.T) {
	s := Scenario{Name: "app", Ran: true, Warnings: []Warning{{NotChecked, CheckNewIDs, "use gen.uuid()"}}}
	r := &Results{Scenarios: []Scenario{s, s}}
	r.Verdict.Pass = true
	var brief, overview strings.Builder
	if err := WriteBrief(&brief, r, "dir", false); err != nil || !strings.Contains(brief.String(), "PASS with warnings") {
		t.Errorf("%v: %s", err, &brief)
	}
	if err := WriteVerdict(&overview, r, nil, false); err != nil || strings.Count(overview.String(), "PASS with warnings") != 2 {
		t.Errorf("%v: %s", err, &overview)
	}
}
