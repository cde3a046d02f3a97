package produce

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// Building a record does not allocate.
func TestMakingARecordAllocatesNothing(t *testing.T) {
	for name, change := range map[string]func(*plan.Scenario){
		"bytes": func(*plan.Scenario) {},
		"document": func(sc *plan.Scenario) {
			sc.Produce[0].Value = plan.Value{Kind: "json", Size: 150, Fields: []plan.Field{
				{Name: "id", Value: plan.Value{Kind: "uuid"}}, {Name: "at", Value: plan.Value{Kind: "now"}},
				{Name: "pad", Value: plan.Value{Kind: "filler"}},
			}}
			sc.Produce[0].Headers = []plan.Header{
				{Key: "kind", Value: plan.Value{Kind: "const", Text: `"order"`}}, {Key: "n", Value: plan.Value{Kind: "seq"}},
			}
		},
		"event time": func(sc *plan.Scenario) {
			sc.Produce[0].Timestamps = &plan.Timestamps{Kind: "mix", Values: []time.Duration{0, -time.Hour}, Weights: []float64{9, 1}}
		},
		"sizes": func(sc *plan.Scenario) {
			sc.Produce[0].Value.Sizes = &plan.Sizes{Kind: "lognormal", A: 100, B: 500, Max: 600}
		},
	} {
		sc := plan.Scenario{
			Produce: []plan.Produce{{Topic: plan.Topic{Name: "orders"}, Value: plan.Value{Kind: "bytes", Size: 200, Compressible: 0.5}}},
			Stages:  []plan.Stage{{Kind: "hold", Duration: 2 * time.Second, From: 1000, To: 1000}},
		}
		change(&sc)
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
	run := &flow.Env{Plan: c.Plan, Schedule: c, Clocks: &measure.Clocks{Load: pace.NewWall()}, Metrics: measure.NewMetrics(c), RunID: 1}
	spec := &sc.Produce[0]
	sh := &shard{
		run: run, flow: spec, topic: &flow.Topic{Plan: spec.Topic, Partitions: 1, Ledger: ledger.NewTopic("orders", 1, 1, ledger.Options{})},
		place: newPlacement(spec, nil, 1),
	}
	var err error
	keyed := *spec
	keyed.Key = plan.Key{Kind: "uniform", N: 10}
	if sh.generators, err = gen.NewRecords(&keyed, 1, 0, 0, 1); err != nil {
		t.Fatal(err)
	}
	sh.pool.New = func() any { return sh.newRecord() }
	sh.clients = []*producer{{partitioner: newPartitioner(spec, spec.BatchBytes, 1, 0, 1), streams: []*ledger.Stream{sh.topic.Ledger.Stream(0, 0)}}}
	return sh
}
