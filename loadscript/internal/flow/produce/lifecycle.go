package produce

import (
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// lifecycleWorker is one goroutine's part of a lifecycle: its entities, and one shard of each step. It implements
// pace.StepSink.
type lifecycleWorker struct {
	entities *pace.Entities
	steps    []*shard
}

// stepShards returns the number of shards of produce flow f, which is a step. All steps of a lifecycle have as many,
// and each shard needs a client.
func stepShards(sc *plan.Scenario, f int, segment workload.Segment) int {
	first, flows := sc.Lifecycle(f)
	if slices.ContainsFunc(flows, func(p plan.Produce) bool { return p.Streams() }) {
		return 1
	}
	fewest := slices.MinFunc(flows, func(a, b plan.Produce) int { return a.Producers - b.Producers })
	return shardCount(sc, first, max(segment.Count(fewest.Producers), 1))
}

// joinLifecycle adds the scenario's newest shard to its worker, which the shard of the first step owns.
func (s *produceFlows) joinLifecycle(sh *shard, worker, shards int) {
	first := s.shards[sh.index-sh.flow.Step.Index*shards]
	if first == sh {
		_, flows := s.Plan.Lifecycle(sh.number)
		sh.lifecycle = &lifecycleWorker{entities: pace.NewEntities(plan.Steps(flows), s.Plan.RecordSeed()+uint64(sh.number), worker)}
	}
	first.lifecycle.steps = append(first.lifecycle.steps, sh)
}

// Acquire implements pace.StepSink.
func (w *lifecycleWorker) Acquire(step int) bool { return w.steps[step].Acquire() }

// Send implements pace.StepSink.
func (w *lifecycleWorker) Send(step int, d pace.Dispatch) { w.steps[step].Send(d) }

// Drop implements pace.StepSink.
func (w *lifecycleWorker) Drop(step int, intended time.Duration) { w.steps[step].Drop(0, intended) }

// countEntities adds up the entities of all lifecycles.
func countEntities(shards []*shard) (sum report.Entities) {
	for _, sh := range shards {
		if sh.lifecycle != nil {
			started, finished, abandoned := sh.lifecycle.entities.Counts()
			sum = sum.Plus(report.Entities{Started: started, Unfinished: started - finished, Abandoned: abandoned})
		}
	}
	return sum
}
