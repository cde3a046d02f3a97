package decisions

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

func (c *cluster) reassign(to ...int32) {
	c.do(c.policy.Reassign(c.image, c.image.Topics.Get("a"), 0, to))
}

// wantReplicas runs the controller's periodic work, and checks which brokers then have the partition.
func (c *cluster) wantReplicas(t *testing.T, when string, want ...int32) {
	t.Helper()
	c.do(c.policy.Reconcile(c.image), nil)
	if len(c.policy.AwaitingTransfer(c.image, 1)) > 0 {
		c.do(c.policy.Elect(c.image, c.image.ByID.Get(meta.UUID{1}), 0, false))
	}
	if got := slices.Sorted(slices.Values(c.at().Brokers)); !slices.Equal(got, want) {
		t.Fatalf("%s: the replicas are %v, want %v", when, got, want)
	}
}

func TestReassignmentKeepsTheLastIntactReplica(t *testing.T) {
	for name, target := range map[string][]int32{"the leader": {2, 3}, "a follower": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4)
			c.report(corrupt, target...)
			c.reassign(target...)
			c.wantReplicas(t, "all that would remain are corrupt", 1, 2, 3)
			c.report(Condition{Unreported: true}, target...)
			c.wantReplicas(t, "under a new controller", 1, 2, 3)
			c.report(corrupt, target[0])
			c.wantReplicas(t, "one is repaired", target...)
		})
	}
}

func TestReassignmentWaitsForItsVerification(t *testing.T) {
	for name, target := range map[string][]int32{"the leader": {2, 3}, "a follower": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4)
			c.unverified = true
			verify := func(epoch batch.Epoch, brokers []int32) {
				c.policy.Reported.Verified = map[Leadership][]int32{{Partition: Partition{Topic: meta.UUID{1}}, Epoch: epoch}: brokers}
			}
			c.reassign(target...)
			c.wantReplicas(t, "unverified", 1, 2, 3)
			verify(c.at().Epoch, target[:1])
			c.wantReplicas(t, "other replicas are verified", 1, 2, 3)
			verify(c.at().Epoch-1, target)
			c.wantReplicas(t, "verified in another epoch", 1, 2, 3)
			verify(c.at().Epoch, target)
			c.wantReplicas(t, "verified", target...)
		})
	}
}

// Only a new epoch tells the leader that a replica, which may be added again, has deleted its log.
func TestRemovalOfAFollowerBumpsTheEpoch(t *testing.T) {
	c := newCluster(t, 4)
	before := c.at()
	c.reassign(1, 2)
	if at := c.at(); at.Leader != before.Leader || at.Epoch <= before.Epoch {
		t.Errorf("from %+v to %+v", before, at)
	}
}

func TestReassignmentNoticesCorruptionMeanwhile(t *testing.T) {
	c := newCluster(t, 4)
	c.reassign(1, 4)
	c.report(corrupt, 1, 4)
	if err := c.propose(1, 2, 3, 4); err != nil {
		t.Fatal(err)
	}
	c.wantReplicas(t, "the new replica is in sync", 1, 2, 3, 4)
	c.reassign()
	c.wantReplicas(t, "cancelled", 1, 2, 3)
}

func TestCancellationKeepsTheLastIntactReplica(t *testing.T) {
	c := newCluster(t, 4)
	c.reassign(1)
	c.reassign(3, 4)
	if err := c.propose(1, 4); err != nil {
		t.Fatal(err)
	}
	c.report(corrupt, 1)
	c.reassign()
	c.wantReplicas(t, "cancelled", 1, 4)
	c.report(corrupt)
	c.wantReplicas(t, "repaired", 1)
}

func TestNewControllerCompletesANewReassignment(t *testing.T) {
	c := newCluster(t, 4)
	c.report(Condition{Unreported: true}, 1)
	c.policy.Reported.Verified = map[Leadership][]int32{{Partition: first}: {1}}
	c.reassign(1)
	if len(c.at().Brokers) != 1 {
		t.Errorf("%+v", c.at())
	}
}
