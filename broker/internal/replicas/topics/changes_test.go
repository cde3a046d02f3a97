package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// TestOnlyTheLeaderCountsChanges plays a failover and a failback on each replica of a partition.
func TestOnlyTheLeaderCountsChanges(t *testing.T) {
	type state struct {
		leader int32
		epoch  batch.Epoch
		isr    []int32
	}
	history := []state{
		{1, 1, []int32{1, 2, 3}},
		{2, 2, []int32{2, 3}},    // broker 1 fails
		{2, 2, []int32{2, 3, 1}}, // and rejoins
		{2, 2, []int32{2, 3, 1}}, // only min ISR changed
		{1, 3, []int32{2, 3, 1}}, // it leads again
		{1, 3, []int32{1, 4}},    // a reassignment
	}
	want := map[int32][3]uint64{1: {1, 1, 1}, 2: {1, 1, 1}, 3: {}}
	for self, want := range want {
		var c Changes
		role := func(s state) *partition.Role {
			return &partition.Role{Self: self, Leader: s.leader, Epoch: s.epoch, ISR: s.isr}
		}
		for i := range history[1:] {
			c.record(role(history[i]), role(history[i+1]))
		}
		if got := [3]uint64{c.Leaders.Load(), c.Shrinks.Load(), c.Expands.Load()}; got != want {
			t.Errorf("broker %d counts %v (leaders, shrinks, expands), want %v", self, got, want)
		}
	}
}
