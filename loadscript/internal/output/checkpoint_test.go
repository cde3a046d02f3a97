package output

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// A directory that is reused shows first no verdict, then a partial one, and never the earlier run's (R5).
func TestKilledRunLeavesPartialResults(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := WriteFiles(dir, sample("yesterday", 1, 10)); err != nil {
		t.Fatal(err)
	}
	rec := NewRecorder(recordedPlan())
	err := rec.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer rec.Close()
	if left, _ := os.ReadDir(dir); len(left) != 3 {
		t.Errorf("the directory holds more than the recorder's files: %v", left)
	}
	today := sample("today", 1, 10)
	today.Partial, today.Scenarios[0].Partial, today.Verdict = true, true, report.Verdict{ExitCode: int(plan.ExitKilled), Meaning: "killed"}
	c := NewCheckpointer(dir, func(err error) { t.Error(err) })
	c.Save(today)
	c.Close()
	for name, want := range map[string]string{ResultsFile: `"partial": true`, PageFile: "<title>PARTIAL", JUnitFile: `<error message="killed"`} {
		if b, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !strings.Contains(string(b), want) {
			t.Errorf("%s lacks %q: %v", name, want, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, BenchFile)); err == nil {
		t.Errorf("partial results have a %s", BenchFile)
	}
}

// A CI system shows a test case without a failure as passed, which a check without a result has not.
func TestJUnitSkipsChecksWithoutResult(t *testing.T) {
	t.Parallel()
	suite := junitScenario(&report.Scenario{Ran: true,
		Thresholds: []report.Threshold{{Expr: "passed", Pass: true}, {Expr: "skipped", Skipped: true}},
		Trends:     []report.Trend{{Expr: "weak", Weak: true}}})
	if suite.Tests != 3 || suite.Skipped != 2 || suite.Failures != 0 || suite.Cases[0].Skipped != nil {
		t.Errorf("%+v", suite)
	}
}
