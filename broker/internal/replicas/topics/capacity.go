package topics

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// CheckCapacity checks that a valid topic would fit, for a request that only validates. The metadata checks that itself
// when the topic is created. assignments may be nil. Errors: meta.ErrCapacity, decisions.ErrFactor.
func (m *Manager) CheckCapacity(ctx context.Context, name string, partitions, factor int, assignments [][]int32) error {
	return m.checkFits(ctx, &meta.Topic{Name: name}, partitions, factor, assignments)
}

// CheckGrowth is CheckCapacity for growing a topic to total partitions. A nil topic fits.
func (m *Manager) CheckGrowth(ctx context.Context, t *Topic, total int, assignments [][]int32) error {
	if t == nil || total <= t.Partitions {
		return nil
	}
	factor := 1
	if t.Replicas.Len() > 0 {
		factor = targetFactor(t.Topic)
	}
	return m.checkFits(ctx, t.Topic, total-t.Partitions, factor, assignments)
}

func (m *Manager) checkFits(ctx context.Context, of *meta.Topic, partitions, factor int, assignments [][]int32) (err error) {
	i := m.store.Image()
	placed := assigned(i, of.Partitions, assignments)
	if b, clustered := m.backend.(*clusterBackend); clustered && assignments == nil {
		placed, err = b.place(i, of, partitions, factor)
		if err != nil {
			return err
		}
	}
	return m.store.CheckPartitions(ctx, of.Name, partitions, placed)
}

// targetFactor returns the replication factor of a topic in a cluster; during a reassignment, the target.
func targetFactor(t *meta.Topic) int {
	return len(t.Replicas.At(0).Brokers) - len(t.Replicas.At(0).Removing)
}
