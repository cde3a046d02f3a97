package output

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestSummaryAllocatesInProportionToFailedThresholds(t *testing.T) {
	allocations := func(failed int) float64 {
		r := failingRun()
		s := &r.Scenarios[0]
		for i := range failed {
			s.Thresholds = append(s.Thresholds, report.Threshold{Expr: fmt.Sprintf("produce.latency.p99 < %dms", i), Shown: "1s"})
		}
		for _, c := range s.Checks() {
			if c.Status == report.Failed {
				r.Verdict.Reasons = append(r.Verdict.Reasons, c.Message)
			}
		}
		return testing.AllocsPerRun(1, func() { summaryText(r, nil, 100, false) })
	}
	if few, many := allocations(20), allocations(200); many > 15*few {
		t.Errorf("%v allocations for 20 failed thresholds, and %v for 200", few, many)
	}
}
