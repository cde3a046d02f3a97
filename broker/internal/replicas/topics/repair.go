package topics

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// Package repair restores corrupt replicas. This package only empties one whose replacement that has approved.

// Corrupt reports whether the local replica of partition i is offline because its log is corrupt.
func (t *Topic) Corrupt(i int) bool {
	return i < len(t.slots) && t.slots[i].p == nil && errors.Is(t.slots[i].err, engine.ErrCorrupt)
}

// ApproveReplacement lets the reconciler of a cluster member replace a corrupt or outvoted replica when the partition's next epoch
// begins.
func (m *Manager) ApproveReplacement(at decisions.Partition, a reconcile.Approval) {
	m.reconciler.replicas.approvals.Store(at, a)
}

func hasCorruptRecords(p *partition.Partition) bool { return len(p.Log().Corruptions()) > 0 }
