package decisions

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// LastLoss returns the latest leader epoch, up to the current one, at whose start a partition may have lost records that
// consumers had read; 0 if there is none. A restore from the bucket raises the epochs as an unclean election does.
func LastLoss(i *meta.Image, p meta.PartitionID, current batch.Epoch) batch.Epoch {
	return max(LastUnclean(current), min(i.LastLoss(p), current))
}

// canLose reports whether a broker's suspect log of a topic may lack committed records. Otherwise a power cut has made it
// suspect by tearing a write that was never acknowledged. The registration alone does not tell: 0.7 omits
// meta.LossyStart.
func (c *change) canLose(t *meta.Topic, broker int32) bool {
	return c.image.Registered[broker].HadLossyStart() || (c.policy.Relaxed != nil && c.policy.Relaxed(t))
}

// noteLoss records an election without a live ISR, unless the new leader is known to have kept its records (C10).
func (c *change) noteLoss(t *meta.Topic, partition int32, now meta.Replicas) {
	old := t.Replicas.At(int(partition))
	log, reported := c.policy.Survey.logs[LeadershipOf(Partition{t.ID, partition}, old)][now.Leader]
	if (!reported || log.Offline || log.Suspect) && c.canLose(t, now.Leader) {
		c.losses = append(c.losses, meta.Loss{PartitionID: meta.PartitionID{Topic: t.ID, Index: partition}, Epoch: now.Epoch})
	}
}
