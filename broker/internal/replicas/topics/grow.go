package topics

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// CheckPartitions validates growing a topic to total partitions. assignments, unless nil, has the replicas of the new
// ones. Errors: ErrNoTopic, ErrInternal, ErrPartitions, ErrAssignment.
func (m *Manager) CheckPartitions(name string, total int, assignments [][]int32) error {
	t := m.Topic(name)
	switch {
	case t == nil:
		return fmt.Errorf("%w: %q", ErrNoTopic, name)
	case t.Internal:
		return fmt.Errorf("%w: %q maps keys to partitions by its partition count", ErrInternal, name)
	case t.Managed:
		return ErrManaged
	case total == t.Partitions:
		return fmt.Errorf("%w: topic %q already has %d", ErrPartitions, name, total)
	case total < t.Partitions:
		return fmt.Errorf("%w: topic %q has %d, which cannot be reduced to %d", ErrPartitions, name, t.Partitions, total)
	case total > meta.MaxPartitions:
		return fmt.Errorf("%w: %d; a topic has at most %d", ErrPartitions, total, meta.MaxPartitions)
	case assignments != nil && len(assignments) != total-t.Partitions:
		return fmt.Errorf("%w: %d new partitions, but %d assignments", ErrAssignment, total-t.Partitions, len(assignments))
	}
	return m.backend.checkAssignments(t.Partitions, assignments)
}

// AddPartitions durably grows a topic to total partitions. Clients then map keys to different partitions. Errors: those
// of CheckPartitions, ErrDirConflict, engine.ErrFull and the disk's.
func (m *Manager) AddPartitions(ctx context.Context, name string, total int, assignments [][]int32) (*Topic, error) {
	release, err := m.names.acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := m.CheckPartitions(name, total, assignments); err != nil {
		return nil, err
	}
	return m.backend.grow(ctx, m.Topic(name), total, assignments)
}
