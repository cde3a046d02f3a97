package decisions

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// TestAddingReplicasDoNotRaiseMinISR grows a single-replica partition in a cluster with min.insync.replicas=2.
func TestAddingReplicasDoNotRaiseMinISR(t *testing.T) {
	c := newCluster(t, 3)
	move := func(to ...int32) { c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, to)) }
	step := func(want int, isr ...int32) {
		t.Helper()
		if err := c.propose(isr...); err != nil {
			t.Fatal(err)
		}
		if got := EffectiveMinISR(c.at(), 2); got != want {
			t.Errorf("min ISR of %+v is %d, want %d", c.at(), got, want)
		}
	}
	move(1)
	move(1, 2, 3)
	step(1, 1)
	step(1, 1, 2)
	step(1, 1) // the new replica falls behind again, and does not stay eligible
	step(2, 1, 2, 3)
	step(2, 1)
}

// TestAddingReplicaDoesNotDelayPreferredElection has a broker copy a new replica while it is due to lead another
// partition.
func TestAddingReplicaDoesNotDelayPreferredElection(t *testing.T) {
	c := newCluster(t, 3)
	c.do(meta.NewTopic(meta.UUID{2}, "b", nil, Assigned(c.image, 0, []int32{2})), nil)
	c.do(c.policy.Reassign(c.image, c.image.Topics.Get("b"), 0, []int32{1, 2}))
	a := Partition{Topic: meta.UUID{1}}
	c.do(c.policy.Resign(c.image, 1, c.image.Registered[1].Epoch, []Leadership{LeadershipOf(a, c.at())}))
	if got := c.policy.Imbalanced(c.image, 10); len(got) != 1 || got[0] != a {
		t.Errorf("partitions due for a preferred election: %v, want only %v", got, a)
	}
}
