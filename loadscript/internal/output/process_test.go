package output

import (
	"bytes"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// The summary and the page show process(…) results only if the run has such a flow.
func TestProcessedRecordsAreShown(t *testing.T) {
	r := sample("bills", 1, 60)
	show := func() (page, text string) {
		var b bytes.Buffer
		if err := WriteVerdict(&b, r, nil, false); err != nil {
			t.Fatal(err)
		}
		return render(t, r), b.String()
	}
	if page, text := show(); strings.Contains(page, `data-plot="process"`) || strings.Contains(text, "processed") {
		t.Error("the report shows processing for a run without process(…)")
	}
	addProcessing(&r.Scenarios[0])
	page, text := show()
	for _, want := range []string{`data-plot="process"`, "Process p99", "Topic invoices"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if !strings.Contains(text, "19,000 committed") || !strings.Contains(text, "process.latency") {
		t.Errorf("the summary omits processing:\n%s", text)
	}
}

// addProcessing gives a scenario a group that processes records.
func addProcessing(s *report.Scenario) {
	s.Config.Consume = []plan.Consume{{Topic: plan.Topic{Name: "orders"}, Group: "billing",
		Process: &plan.Process{To: plan.Topic{Name: "invoices"}}}}
	s.Metrics = append(s.Metrics, report.Metric{Name: "process.latency", Whole: s.Metrics[0].Whole})
	s.Totals.Processed, s.Totals.ProcessRate = 19_000, 316
	for i := range s.Series {
		s.Series[i].Processed, s.Series[i].Process = 300, s.Series[i].Produce
	}
}
