package consume

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// Only the part of a rebalance after the start of the load is recorded, and a segment notices its end.
func TestRebalancesAroundTheStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clocks := measure.NewClocks()
		clocks.ZeroNs.Store(time.Now().Add(10 * time.Second).UnixNano())
		f := &consumeFlow{
			run: &flow.Env{Clocks: clocks, Timeline: measure.NewTimeline(nil, clocks, nil),
				Opts: flow.Options{Segment: workload.Segment{Index: 1, Of: 2}}},
			plan: &plan.Consume{Group: "billing"}, topic: &flow.Topic{Plan: plan.Topic{Name: "orders"}, Partitions: 2},
			assignment: assignment{owners: map[int32]int{0: 1}, held: map[int]int{0: 1}, running: true},
		}
		// before, across and after the start
		for _, took := range []time.Duration{time.Second, 11 * time.Second, 3 * time.Second} {
			f.reassign(0, map[string][]int32{"orders": {0}}, -1)
			time.Sleep(took)
			f.reassign(0, map[string][]int32{"orders": {0}}, 1)
		}
		want := []evaluate.Rebalance{{At: 0, Took: 2 * time.Second}, {At: 2 * time.Second, Took: 3 * time.Second}}
		if !slices.Equal(f.assignment.rebalances, want) {
			t.Errorf("%v, want %v", f.assignment.rebalances, want)
		}
	})
}
