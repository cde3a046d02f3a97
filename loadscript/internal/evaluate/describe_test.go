package evaluate

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestDescribeNamesTheChecksOfAConsumer(t *testing.T) {
	ev := evaluator(func(s *plan.Scenario) {
		s.Consume = []plan.Consume{{Topic: plan.Topic{Name: "orders"}, ByTimestamp: true, Schema: &plan.Schema{Kind: "avro"},
			Expect: []plan.Condition{{Expr: "key exists"}}}}
	})
	const want = ", latency from record timestamps, values in avro, expecting key exists"
	if got := Describe(ev.schedule, nil).Flows[1]; !strings.Contains(got, want) {
		t.Errorf("%q lacks %q", got, want)
	}
}

func TestDescribeNamesTombstones(t *testing.T) {
	ev := evaluator(func(s *plan.Scenario) { s.Produce[0].Value = plan.Value{Kind: plan.ValueConst, Text: "null"} })
	if got := Describe(ev.schedule, nil).Flows[0]; !strings.Contains(got, ", tombstones, keys") {
		t.Error(got)
	}
}
