package runner

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// twoTopics adds a second topic with its own rate, and a group for each topic.
func twoTopics(sc *plan.Scenario) {
	payments := sc.Produce[0]
	payments.Topic.Name, payments.Producers, payments.Rate, payments.Value.Size = "payments", 3, 200, 1000
	sc.Produce = append(sc.Produce, payments)
	for _, f := range sc.Produce {
		sc.Consume = append(sc.Consume, plan.Consume{Topic: f.Topic, Group: "of-" + f.Topic.Name, Members: 1,
			Isolation: "read_uncommitted", Start: "earliest"})
	}
}

func TestSubmetrics(t *testing.T) {
	t.Parallel()
	limit := func(metric, stat, op string, value float64, topic, group, during string) plan.Threshold {
		return plan.Threshold{Expr: metric + topic + group + during, Metric: metric, Stat: stat, Op: op, Value: value,
			Topic: topic, Group: group, During: during}
	}
	res := runVirtual(t, load(twoTopics, func(sc *plan.Scenario) {
		sc.Thresholds = []plan.Threshold{
			limit("produce.latency", "max", "<", float64(time.Minute), "payments", "", ""),
			limit("produce.latency", "max", "<", float64(time.Minute), "payments", "", "down"),
			limit("e2e.latency", "max", "<", float64(time.Minute), "", "of-orders", ""),
			limit("errors.rate", "", "<=", 0, "orders", "", ""),
			limit("produce.rate", "", ">", 1, "orders", "", ""),
			limit("consume.bytes", "", ">", 1, "payments", "", ""),
		}
	}))
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	for i, want := range []int64{300, 100, 1200, 0, 0, 0} { // payments: 200/s for 1.5 s, a third of it in the stage "down"
		if got := sc.Thresholds[i].Samples; got != want {
			t.Errorf("%s has %d samples, want %d", sc.Thresholds[i].Expr, got, want)
		}
	}
	if len(sc.Parts) != 4 {
		t.Fatalf("parts %+v: want two topics and two groups", sc.Parts)
	}
	orders, payments, reader := sc.Parts[0], sc.Parts[1], sc.Parts[3]
	if orders.Topic != "orders" || orders.Acked != 1200 || orders.OfferedRate != 800 || orders.Bytes != 1200*200 {
		t.Errorf("orders %+v: want 1,200 records of 200 B at 800/s", orders)
	}
	if payments.Acked != 300 || payments.OfferedRate != 200 || payments.Produce.Count != 300 || payments.E2E.Count != 300 {
		t.Errorf("payments %+v: want 300 records at 200/s", payments)
	}
	if reader.Group != "of-payments" || reader.Delivered != 300 || reader.ReadBytes != 300*1000 {
		t.Errorf("group of payments %+v: want 300 records of 1,000 B", reader)
	}
	if sc.Totals.Acked != 1500 {
		t.Errorf("%d records in all, want 1,500", sc.Totals.Acked)
	}
	var seconds int64
	for _, row := range sc.Series {
		seconds += row.Topics["payments"].Records
	}
	if seconds != 300 {
		t.Errorf("the seconds have %d payments, want 300", seconds)
	}
}

// A scenario with one topic and one group has no submetrics.
func TestSingleTopicHasNoSubmetrics(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(withGroup(1)))
	if n := len(res.Scenarios[0].Parts); n != 0 {
		t.Errorf("%d parts of a single topic", n)
	}
}

// Concurrent scenarios have their own stages, records and verdicts, and the sink receives both.
func TestConcurrentScenarios(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		p := load(withGroup(1))
		second := load(func(sc *plan.Scenario) {
			sc.Name, sc.Beside, sc.Produce[0].Topic.Name = "second", "small", "payments"
			sc.Start = 200 * time.Millisecond
		})
		last := load(func(sc *plan.Scenario) { sc.Name = "last" })
		p.Scenarios = append(p.Scenarios, last.Scenarios[0], second.Scenarios[0])
		sink := &naming{}
		c := fake(t)
		res := Run(t.Context(), p, options(c, Options{Note: t.Logf, Sink: sink}))
		expect(t, res, plan.ExitPass)
		for i, name := range []string{"small", "last", "second"} {
			if s := res.Scenarios[i]; s.Name != name || s.Totals.Acked != 1500 {
				t.Errorf("scenario %d is %s with %d records, want %s with 1,500", i, s.Name, s.Totals.Acked, name)
			}
		}
		small, between, beside := res.Scenarios[0].Started, res.Scenarios[1].Started, res.Scenarios[2].Started
		if !between.After(beside) || !between.After(small) {
			t.Errorf("they began at %s, %s and %s: want the first and the third, and then the second", small, between, beside)
		}
		if got := sink.order(); got != "begin small, begin second, end small, end second, begin last" {
			t.Errorf("the sink received: %s", got)
		}
		if c.TopicInfo("orders") != nil || c.TopicInfo("payments") != nil {
			t.Error("topics are left")
		}
	})
}

// naming is a sink that notes which scenarios begin and end.
type naming struct {
	mu    sync.Mutex
	calls []string
}

func (n *naming) note(what string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls = append(n.calls, what)
}

func (n *naming) Begin(scenario string, _ time.Time)                       { n.note("begin " + scenario) }
func (n *naming) End(scenario string)                                      { n.note("end " + scenario) }
func (n *naming) Event(string, report.Event)                               {}
func (n *naming) Second(string, report.Second, map[string]*hist.Histogram) {}
func (n *naming) order() string                                            { return strings.Join(n.calls, ", ") }
