package decisions

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// TestLeadersWaitForAllPartitions: a restarted broker regains leadership only when all its replicas are in sync. Until
// then it replicates at full speed, which would slow its clients (KAFKA-20708).
func TestLeadersWaitForAllPartitions(t *testing.T) {
	c := newCluster(t, 3)
	c.do(meta.NewTopic(meta.UUID{2}, "b", nil, Assigned(c.image, 0, []int32{1, 2, 3}), Assigned(c.image, 1, []int32{2, 1, 3})), nil)
	c.fence(1)
	c.ready(1)
	catchUp := func(topic meta.UUID, partition int32) {
		at := c.image.ByID.Get(topic).Replicas.At(int(partition))
		changes, errs, err := c.policy.Alter(c.image, at.Leader, c.image.Registered[at.Leader].Epoch,
			[]Proposal{{Partition{topic, partition}, at.Epoch, at.PartitionEpoch, []int32{2, 3, 1}}})
		c.do(changes, err)
		if errs[0] != nil {
			t.Fatal(errs[0])
		}
	}
	for n, p := range []Partition{{meta.UUID{1}, 0}, {meta.UUID{2}, 0}, {meta.UUID{2}, 1}} {
		if back := c.policy.Imbalanced(c.image, 10); len(back) > 0 {
			t.Errorf("in sync with %d of its 3 partitions, it would lead %v", n, back)
		}
		catchUp(p.Topic, p.Index)
	}
	if back := c.policy.Imbalanced(c.image, 10); len(back) != 2 {
		t.Errorf("in sync with all, it would lead %v", back)
	}
}
