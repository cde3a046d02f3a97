package evaluate

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate/report"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/run/workload"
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
