package drive

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// With more topics than recorders, workers share recorders and every record is still counted.
func TestManyTopics(t *testing.T) {
	t.Parallel()
	nightlyRaceOnly(t)
	const topics = 150
	res := runVirtual(t, load(func(sc *plan.Scenario) {
		first := sc.Produce[0]
		first.Producers, first.Topic.Partitions = 1, 1
		sc.Produce = nil
		for i := range topics {
			f := first
			f.Topic.Name = fmt.Sprintf("t-%d", i)
			sc.Produce = append(sc.Produce, f)
			if i%3 == 0 {
				sc.Consume = append(sc.Consume, plan.Consume{Topic: f.Topic, Group: "of-" + f.Topic.Name, Members: 1, Isolation: "read_uncommitted", Start: "earliest"})
			}
		}
	}))
	expect(t, res, plan.ExitPass)
	s := res.Scenarios[0]
	if s.Totals.Acked != 1500 || s.Totals.Delivered != 500 || s.Metrics[0].Whole.Count != 1500 || len(s.Parts) != 0 {
		t.Errorf("%+v, %d latencies, %d submetrics: want 1,500 records, 500 of them read, and no submetrics", s.Totals, s.Metrics[0].Whole.Count, len(s.Parts))
	}
}
