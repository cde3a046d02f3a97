package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A new metric reaches the outputs only through sources.
func TestEveryMetricHasASource(t *testing.T) {
	onlyInChecks := []string{"late", "generator.lag", "rebalance.duration", "consume.records", "consume.wrong"}
	for _, m := range plan.Metrics() {
		src, found := sources[m.Name]
		switch {
		case slices.Contains(onlyInChecks, m.Name), (Broker{}).Value(m.Name) == 0:
		case strings.HasSuffix(m.Name, "_rate"): // The outputs show its count.
		case !found, m.Watched && src.consumer == nil, m.CountsReplies() && (src.count == nil || src.total == nil),
			m.PerSecond && src.gauge == nil && src.latency == nil, src.stat != "" && !m.HasStat(src.stat):
			t.Errorf("%s lacks a source for some outputs", m.Name)
		}
	}
	for name := range sources {
		if _, ok := plan.LookupMetric(name); !ok {
			t.Errorf("%s is not a metric", name)
		}
	}
}

func TestLiveFiguresOmitUncheckedContent(t *testing.T) {
	for _, c := range []struct {
		expect []plan.Condition
		wrong  int64
		shown  bool
	}{{nil, 0, false}, {nil, 1, true}, {[]plan.Condition{{}}, 0, true}} {
		var live Live
		live.Add(Second{WidthNs: 1e9, Replies: ReplySecond{Wrong: c.wrong}})
		figures := live.Figures(&plan.Scenario{Replies: &plan.Replies{Expect: c.expect}})
		if slices.ContainsFunc(figures, func(f Figure) bool { return f.Metric == "reply.wrong" }) != c.shown {
			t.Errorf("%+v: got %v", c, figures)
		}
	}
}
