package runner

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestThresholdsJudgeTheReportedFigures(t *testing.T) {
	t.Parallel()
	names := []string{"produce.rate", "consume.rate", "consume.rate{group=slow}", "consume.lag.max", "consume.lag.max{group=slow}",
		"produce.latency.p50", "e2e.latency.max"}
	limits := []string{"> 0/s", "> 0/s", "> 0/s", "< 1M", "< 1M", "< 1m", "< 1m"}
	var thresholds string
	for i, name := range names {
		thresholds += fmt.Sprintf(`"%s %s",`, name, limits[i])
	}
	for _, load := range []string{`executor = records(300)`, `executor = clients(2, "1s", think_time = "10ms")`,
		`rate = 200, duration = "1.5s", warmup = "300ms"`} {
		t.Run(load, func(t *testing.T) {
			t.Parallel()
			res := run(t, loopback(t), scripted(t, `produce("a", value = gen.bytes(100)), consume("a", group = "slow", think_time = "4ms"), `+
				`consume("a", group = "fast"), thresholds = [`+thresholds+`], `+load, plan.Defaults{}))
			expect(t, res, plan.ExitPass)
			s := &res.Scenarios[0]
			figures := s.Figures()
			for i, name := range names {
				j := slices.IndexFunc(figures, func(f report.Figure) bool { return f.Name() == name })
				if j < 0 || figures[j].Value != s.Thresholds[i].Value {
					t.Errorf("the threshold on %s judged %v, and the figures are %+v", name, s.Thresholds[i].Value, figures)
				}
			}
			if !s.Config.EndsByCount() {
				return
			}
			// The producers' rate covers the load, and the consumers' rate the drain too.
			load, all := time.Duration(s.Stages[0].EndNs), time.Duration(s.Series[len(s.Series)-1].TNs)
			if produced, read := s.Thresholds[0].Value, s.Thresholds[2].Value; produced != 300/load.Seconds() || read != 300/all.Seconds() {
				t.Errorf("%.0f/s produced in %s, and %.0f/s read in %s", produced, load, read, all)
			}
		})
	}
}
