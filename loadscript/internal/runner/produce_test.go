package runner

import (
	"encoding/json"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// order makes the records small JSON documents with two headers.
func order(sc *plan.Scenario) {
	sc.Produce[0].Value = plan.Value{Kind: "json", Size: 150, Fields: []plan.Field{
		{Name: "id", Value: plan.Value{Kind: "uuid"}}, {Name: "at", Value: plan.Value{Kind: "now"}},
		{Name: "pad", Value: plan.Value{Kind: "filler"}},
	}}
	sc.Produce[0].Headers = []plan.Header{
		{Key: "kind", Value: plan.Value{Kind: "const", Text: `"order"`}}, {Key: "n", Value: plan.Value{Kind: "seq"}},
	}
}

// Structured values and their headers arrive unchanged and are still verified (G5). Probes have the same form, so other
// consumers can parse them.
func TestDocumentsWithHeaders(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		p := load(order, withGroup(1), func(sc *plan.Scenario) { sc.Produce[0].Topic.Keep = true })
		res := run(t, c, p)
		expect(t, res, plan.ExitPass)
		if v := res.Scenarios[0].Ledger[0].Views[0]; v.Seen != 1500 {
			t.Errorf("view %+v, want all 1,500 verified", v)
		}
		client := c.client(t, kgo.ConsumeTopics("orders"))
		numbers := map[string]bool{}
		for len(numbers) < 1500 {
			fetches := client.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if !json.Valid(r.Value) || len(r.Value) != 150 {
					t.Fatalf("%d bytes, want 150 of JSON: %q", len(r.Value), r.Value)
				}
				if len(r.Headers) != 3 || string(r.Headers[0].Value) != "order" || r.Headers[2].Key != stamps.Header {
					t.Fatalf("headers %v", r.Headers)
				}
				numbers[string(r.Headers[1].Value)] = true
			})
		}
	})
}

// Building a record does not allocate.
func TestMakingARecordAllocatesNothing(t *testing.T) {
	for name, change := range map[string]func(*plan.Scenario){
		"bytes": func(*plan.Scenario) {}, "document": order,
		"event time": func(sc *plan.Scenario) {
			sc.Produce[0].Timestamps = &plan.Timestamps{Kind: "mix", Values: []time.Duration{0, -time.Hour}, Weights: []float64{9, 1}}
		},
		"sizes": func(sc *plan.Scenario) {
			sc.Produce[0].Value.Sizes = &plan.Sizes{Kind: "lognormal", A: 100, B: 500, Max: 600}
		},
	} {
		sc := load(change).Scenarios[0]
		sh := shardWithoutClient(t, &sc)
		rec := sh.newRecord()
		n := testing.AllocsPerRun(500, func() {
			sh.fill(rec, sh.clients[0], pace.Dispatch{Intended: time.Second, Now: time.Second})
		})
		if n != 0 {
			t.Errorf("%s: %v allocations per record, want none", name, n)
		}
	}
}

// shardWithoutClient is a shard without a client.
func shardWithoutClient(t testing.TB, sc *plan.Scenario) *shard {
	t.Helper()
	c := workload.NewSchedule(sc, workload.Segment{})
	c.SetStages(sc.Stages, 0)
	run := &execution{plan: c.Plan, schedule: c, clocks: &measure.Clocks{Load: pace.NewWall()}, metrics: measure.NewMetrics(c), runID: 1}
	flow := &sc.Produce[0]
	sh := &shard{
		run: run, flow: flow, topic: &topicState{plan: flow.Topic, partitions: 1, ledger: ledger.NewTopic("orders", 1, 1, ledger.Options{})},
		pool: sync.Pool{},
	}
	var err error
	keyed := *flow
	keyed.Key = plan.Key{Kind: "uniform", N: 10}
	if sh.generators, err = gen.NewRecords(&keyed, 1, 0, 0, 1); err != nil {
		t.Fatal(err)
	}
	sh.pool.New = func() any { return sh.newRecord() }
	sh.clients = []*producer{{partitioner: newPartitioner(flow, flow.BatchBytes, 1, 0, 1), streams: []*ledger.Stream{sh.topic.ledger.Stream(0, 0)}}}
	return sh
}
