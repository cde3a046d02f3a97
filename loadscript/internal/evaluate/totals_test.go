package evaluate

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// A topic's rate counts by acknowledgement time, like the overall rate.
func TestTopicRates(t *testing.T) {
	t.Parallel()
	second := func(at time.Duration, orders int64) report.Second {
		return report.Second{TNs: int64(at), WidthNs: int64(time.Second), Acked: orders,
			Topics: map[string]report.PartSecond{"orders": {Records: orders, Bytes: 10 * orders}}}
	}
	// the last came after the load
	rows := []report.Second{second(time.Second, 100), second(2*time.Second, 300), second(3*time.Second, 1600)}
	w := workload.Window{From: 0, To: 2 * time.Second}
	if records, bytes, known := topicRates(rows, w, "orders"); !known || records != 200 || bytes != 2000 ||
		records != meanRate(rows, w, ackedInRow) {
		t.Errorf("%v/s, %v B/s, known: %v; want 200/s and 2,000 B/s, as the whole", records, bytes, known)
	}
	if _, _, known := topicRates(rows, w, "payments"); known {
		t.Error("a topic that the rows do not list has a rate")
	}
}

func TestRateWeighsSecondsAtTheEdges(t *testing.T) {
	t.Parallel()
	rows := []report.Second{
		{TNs: 1e9, WidthNs: 1e9, Acked: 100}, {TNs: 2e9, WidthNs: 1e9, Acked: 200}, {TNs: 3e9, WidthNs: 1e9, Acked: 300},
	}
	if got := meanRate(rows, workload.Window{From: 500 * time.Millisecond, To: 2 * time.Second}, ackedInRow); got < 166 || got > 167 {
		t.Errorf("rate %v, want 50 and 200 in 1.5 s", got)
	}
	g := newAggregate("produce.rate", "min", "", "")
	for _, row := range append(rows, report.Second{TNs: 3.1e9, WidthNs: 1e8, Acked: 1}) {
		g.add(measure.Sample{Second: row}, workload.Window{From: 0, To: 4 * time.Second})
	}
	var out report.Threshold
	if known := g.value(&out); !known || out.Value != 100 {
		t.Errorf("slowest whole second %v, want 100", out.Value)
	}
	if got := meanRate(nil, workload.Window{From: 0, To: time.Second}, ackedInRow); got != 0 {
		t.Errorf("rate of nothing is %v", got)
	}
}

func ackedInRow(row report.Second) float64 { return float64(row.Acked) }

// A figure has the value of the threshold with its name, whatever happened in the warm-up.
func TestFiguresEqualThresholds(t *testing.T) {
	t.Parallel()
	metrics := []string{"errors.rate", "dropped", "reply.missing", "reply.repeated", "reply.wrong"}
	ev := minute(t)
	ev.plan.Replies = &plan.Replies{}
	ev.outcome.Counts.Sent, ev.outcome.Counts.Dropped = 150, 9
	for slot, n := range []int64{2, 7} {
		c := ev.metrics.Counters(ev.metrics.Submetric("orders", ""), slot)
		c.Sent.Add(50 * int64(slot+1))
		c.Failed.Add(n)
		c.Dropped.Add(n)
	}
	ev.outcome.Replies.Slots = []reply.Counts{{Missing: 2, Repeated: 2, Wrong: 2}, {Missing: 7, Repeated: 7, Wrong: 7}, {}}
	r := Describe(ev.schedule, nil)
	r.Ran, r.Config.Replies = true, ev.plan.Replies
	ev.Totals(&r)
	ev.replies(&r)
	figures := map[string]float64{}
	for _, f := range r.Figures() {
		figures[f.Name()] = f.Value
	}
	for _, metric := range metrics {
		if want := ev.Threshold(&r, plan.Threshold{Metric: metric, Op: "<"}).Value; want == 0 || figures[metric] != want {
			t.Errorf("%s: the figure is %v, and the threshold has %v", metric, figures[metric], want)
		}
	}
}
