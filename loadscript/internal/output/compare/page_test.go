package compare

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func renderPage(t *testing.T, g []Group) string {
	t.Helper()
	var b strings.Builder
	if err := WritePage(&b, Compare(g, DefaultMargins), g); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestPageLeadsWithTheVerdict(t *testing.T) {
	lossy := groups(10, .01, .8, 1)
	lossy[1].Runs[0].Verdict.ExitCode = int(plan.ExitInvariant)
	for want, g := range map[string][]Group{
		"REGRESSION":    groups(10, .01, 1.2, 1),
		"NO REGRESSION": groups(10, .01, .8, 1),
		"INCONCLUSIVE":  groups(2, .01, 1.2, 1),
		"FAIL":          lossy,
	} {
		_, body, _ := strings.Cut(renderPage(t, g), "<header>")
		if header, _, _ := strings.Cut(body, "</header>"); !strings.Contains(header, ">"+want+"<") {
			t.Errorf("the header does not say %s:\n%s", want, header)
		}
	}
}

func TestTimelineHasGapsForUnknownValues(t *testing.T) {
	var v curveView
	same := func(v float64) float64 { return v }
	v.drawTraces([]trace{{"a", []point{{1, 5}, {2, 0}, {3, -1}, {4, 7}}}}, same, same)
	if got, want := v.Paths[0].Data, "M1.0,5.0h0L2.0,0.0M4.0,7.0h0"; got != want {
		t.Errorf("path %s, want %s", got, want)
	}
}

func TestPageNamesTheWorseSideAndTheLargestChangeFirst(t *testing.T) {
	g := groups(10, .01, 14, 1)
	for _, r := range g[1].Runs {
		r.Scenarios[0].Totals.AckedRate *= .9
	}
	header, _, _ := strings.Cut(renderPage(t, g), "</header>")
	shown, folded, _ := strings.Cut(header, "<details")
	if !strings.Contains(shown, "out/cand (B) is worse than out/base (A) in 3 metrics") ||
		!strings.Contains(shown, "produce.latency.p99 went from") || !strings.Contains(folded, "produce.rate went from 5,000/s") {
		t.Error(header[strings.Index(header, "<header>"):])
	}
}

func TestPageExplainsMissingIntervals(t *testing.T) {
	for _, runs := range []int{1, 2, 10} {
		page := renderPage(t, groups(runs, .01, 1.2, 1))
		for _, cryptic := range []string{"unbounded", "0%…0%", "`"} {
			if strings.Contains(page, cryptic) {
				t.Errorf("the page of %d runs has %q", runs, cryptic)
			}
		}
	}
}
