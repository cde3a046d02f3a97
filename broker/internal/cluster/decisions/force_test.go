package decisions

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// TestSurviveAfterItLeft: the survivor stopped in a controlled shutdown, as the others did. It leads even before it
// registers again.
func TestSurviveAfterItLeft(t *testing.T) {
	c := newCluster(t, 3)
	for _, id := range []int32{3, 2, 1} {
		changes, _, err := c.policy.Leave(c.image, id, c.image.Registered[id].Epoch)
		c.do(changes, err)
	}
	c.do(c.policy.ForceQuorum(c.image, 1), nil)
	if b, at := c.image.Registered[1], c.at(); at.Leader != 1 || b.Fenced || b.ShuttingDown {
		t.Errorf("%+v leads %+v", b, at)
	}
}

// TestSurvive forces a quorum while the abandoned brokers continue. The two sides must not assign the same epoch or
// producer ID.
func TestSurvive(t *testing.T) {
	c := newCluster(t, 3)
	c.do(meta.NewTopic(meta.UUID{2}, "elsewhere", nil, Assigned(c.image, 0, []int32{2, 3})), nil)
	others := *c
	others.fence(1)
	for range 50 {
		for _, id := range []int32{2, 3} {
			others.fence(id)
			others.ready(id)
		}
	}
	others.do([]meta.Change{meta.AllocateProducerIDs(others.image.NextProducerID + 1000)}, nil)

	c.do(c.policy.ForceQuorum(c.image, 1), nil)
	if at := c.at(); at.Leader != 1 || len(at.ISR) != 1 || !c.image.Registered[2].Fenced || !c.image.Registered[3].Fenced {
		t.Errorf("%+v", at)
	}
	c.readyWithLog(2)
	if at := c.image.ByID.Get(meta.UUID{2}).Replicas.At(0); at.Leader != 2 {
		t.Errorf("broker 2 is back and does not lead the partition that only it has: %+v", at)
	}
	for id, topic := range c.image.ByID.All() {
		if mine, theirs := topic.Replicas.At(0).Epoch, others.image.ByID.Get(id).Replicas.At(0).Epoch; theirs == 0 || mine <= theirs {
			t.Errorf("%s: epoch %d here, and up to %d there", topic.Name, mine, theirs)
		}
	}
	if mine, theirs := c.image.NextProducerID, others.image.NextProducerID; mine <= theirs {
		t.Errorf("producer ids from %d here, and up to %d there", mine, theirs)
	}
}
