package topics

import (
	"context"
	"fmt"
	"slices"
	"time"

	partitions "github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine/batch"
)

// ToHighWatermark is the offset that stands for all records there are, in DeleteRecords.
const ToHighWatermark = -1

// deletable says whether clients may delete records under a cleanup.policy: all but one that only compacts lets them.
func deletable(policy []string) bool {
	return slices.Contains(policy, "delete") || !slices.Contains(policy, "compact")
}

// DeleteRecords cuts off what lies below an offset of a partition, durably and on all replicas that are there, and gives the first offset that is left.
// Errors: ErrNoTopic, ErrPartition, ErrOffline, ErrInternal, ErrPolicy, ErrOffset, partition.ErrNotLeader, partition.ErrTooFew, ErrLate when
// ctx ends first, engine.ErrFailed, engine.ErrClosed.
func (k *Keeper) DeleteRecords(ctx context.Context, topic string, partition int32, before int64) (low int64, err error) {
	t := k.Topic(topic)
	if t == nil {
		return -1, fmt.Errorf("%w: %q", ErrNoTopic, topic)
	}
	p, err := t.Partition(partition)
	switch {
	case t.Internal:
		return -1, fmt.Errorf("%w: %q", ErrInternal, topic)
	case err != nil:
		return -1, err
	case !t.deletes && !t.Copy: // a mirror topic follows the log start offset of its source
		return -1, fmt.Errorf("%w: the records of a topic that is only compacted are not deleted; its cleanup.policy must have delete, too", ErrPolicy)
	}
	if !p.Role().Leads() {
		return -1, fmt.Errorf("%w: %s-%d", partitions.ErrNotLeader, topic, partition)
	}
	high := p.HighWatermark()
	to := high
	if before != ToHighWatermark {
		to = batch.Offset(before)
	}
	if before < ToHighWatermark || to > high {
		return -1, fmt.Errorf("%w: %d; the partition ends at %d", ErrOffset, before, high)
	}
	if err := (partitions.Leader{Partition: p}).Trim(to); err != nil {
		return -1, err
	}
	return k.trimmed(ctx, p, to)
}

// trimmed waits until the replicas that are there have followed, and gives the first offset that any of them has.
func (k *Keeper) trimmed(ctx context.Context, p *partitions.Partition, to batch.Offset) (low int64, err error) {
	if !k.clustered() {
		return int64(p.Start()), nil
	}
	clock := time.NewTicker(5 * time.Millisecond)
	defer clock.Stop()
	for {
		if low := (partitions.Leader{Partition: p}).LowWatermark(k.store.Image().Fit); low >= to {
			return int64(low), nil
		}
		if !p.Role().Leads() {
			return -1, partitions.ErrNotLeader
		}
		select {
		case <-clock.C:
		case <-ctx.Done():
			return -1, fmt.Errorf("%w: %w", ErrLate, context.Cause(ctx))
		}
	}
}
