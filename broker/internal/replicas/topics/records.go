package topics

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	partitions "github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// ToHighWatermark is the offset that makes DeleteRecords delete all committed records.
const ToHighWatermark = -1

// deletable reports whether a cleanup.policy allows DeleteRecords. Only "compact" without "delete" does not.
func deletable(policy []string) bool {
	return slices.Contains(policy, "delete") || !slices.Contains(policy, "compact")
}

// DeleteRecords durably deletes a partition's records below an offset on all live replicas, and returns the low
// watermark.
// Errors: ErrNoTopic, ErrPartition, ErrOffline, ErrInternal, ErrPolicy, ErrOffset, partition.ErrNotLeader,
// partition.ErrNotEnoughReplicas, ErrReplicaTimeout if ctx ends first, engine.ErrFailed, engine.ErrClosed.
func (m *Manager) DeleteRecords(ctx context.Context, topic string, partition int32, before int64) (low int64, err error) {
	t := m.Topic(topic)
	if t == nil {
		return -1, fmt.Errorf("%w: %q", ErrNoTopic, topic)
	}
	p, err := t.Partition(partition)
	switch {
	case t.Internal:
		return -1, fmt.Errorf("%w: %q", ErrInternal, topic)
	case t.Managed:
		return -1, ErrManaged
	case err != nil:
		return -1, err
	case !t.deletable && !t.Mirror:
		// A compacted mirror topic is exempt, because it follows the log start offset of its source.
		return -1, fmt.Errorf("%w: cannot delete records of a compacted topic unless its cleanup.policy includes delete", ErrPolicy)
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
		return -1, fmt.Errorf("%w: %d; the high watermark is %d", ErrOffset, before, high)
	}

	if t.Tier.Enabled {
		return m.deleteTiered(ctx, meta.TierKey{Topic: t.ID, Partition: partition}, p, to)
	}
	if err := (partitions.Leader{Partition: p}).Trim(to); err != nil {
		return -1, err
	}
	return m.awaitLowWatermark(ctx, p, to)
}

// awaitLowWatermark waits until the low watermark reaches to, and returns it.
func (m *Manager) awaitLowWatermark(ctx context.Context, p *partitions.Partition, to batch.Offset) (low int64, err error) {
	if !m.clustered {
		return int64(p.Start()), nil
	}
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for {
		if low := (partitions.Leader{Partition: p}).LowWatermark(m.store.Image().EligibleForISR); low >= to {
			return int64(low), nil
		}
		if !p.Role().Leads() {
			return -1, partitions.ErrNotLeader
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return -1, fmt.Errorf("%w: %w", ErrReplicaTimeout, context.Cause(ctx))
		}
	}
}
