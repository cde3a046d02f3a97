package topics

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// clusterBackend is the backend of a broker in a cluster. It writes each change, with its replica assignment, to the
// metadata log, and waits until this broker has applied it.
type clusterBackend struct {
	catalog *Catalog
	store   *meta.Store
	live    *config.Live
	notices *notices

	reported func() decisions.Conditions // may be nil
}

// create assigns replicas and records the topic. It fails unless this broker is the active controller.
func (b *clusterBackend) create(ctx context.Context, s Spec) (*Topic, error) {
	settings := s.Settings
	if s.Assigned != nil {
		settings, _ = decisions.PinnedSettings(b.store.Image(), settings)
	}
	t, err := b.store.Topics().CreatePlaced(ctx, s.Name, s.Partitions, settings, func(i *meta.Image) ([]meta.Placement, error) {
		if s.Assigned != nil {
			return assigned(i, 0, s.Assigned), nil
		}
		return b.place(i, &meta.Topic{Name: s.Name, Settings: s.Settings}, s.Partitions, b.factor(i, s))
	})
	if err != nil {
		return nil, err
	}

	if err := b.catalog.awaitApplied(ctx, b.store.Image().Index()); err != nil {
		return nil, err
	}
	b.notices.logNoEffect(config.TopicDefs, s.Settings)
	if topic := b.catalog.ByID(t.ID); topic != nil {
		return topic, nil
	}
	return nil, fmt.Errorf("%w: %q was deleted immediately after its creation", ErrNoTopic, s.Name)
}

// place assigns replicas to new partitions of a topic.
func (b *clusterBackend) place(i *meta.Image, of *meta.Topic, partitions, factor int) ([]meta.Placement, error) {
	policy := decisions.Policy{MinISR: func(t *meta.Topic) int { return minISRWith(b.live.View(), t, factor) }}
	if b.reported != nil {
		policy.Reported = b.reported()
	}
	return policy.Place(i, of, partitions, factor, rand.Uint64())
}

// automaticFactor is the replication factor that applies if neither the client nor the operator has chosen one.
const automaticFactor = 3

// factor returns a new topic's replication factor. The automatic one, and that of an internal topic, is capped at the
// number of usable brokers.
func (b *clusterBackend) factor(i *meta.Image, s Spec) int {
	if s.Replicas > 0 {
		return s.Replicas
	}
	if n := InternalReplicationFactor(b.live.View(), &meta.Topic{Name: s.Name, Settings: s.Settings}); n > 0 {
		return min(n, len(decisions.Usable(i)))
	}
	if n := b.live.View().Int("default.replication.factor"); n > 0 {
		return n
	}
	return max(min(automaticFactor, len(decisions.Usable(i))), 1)
}

func assigned(i *meta.Image, first int, all [][]int32) (out []meta.Placement) {
	for n, brokers := range all {
		out = append(out, decisions.Assigned(i, int32(first+n), brokers))
	}
	return out
}

func (b *clusterBackend) grow(ctx context.Context, old *Topic, total int, assignments [][]int32) (*Topic, error) {
	// Pin the topic first, so that a failure never leaves explicitly assigned partitions unpinned.
	if assignments != nil {
		if err := b.pin(ctx, old.ID); err != nil {
			return nil, err
		}
	}

	err := b.store.Topics().GrowPlaced(ctx, old.ID, total, func(i *meta.Image) ([]meta.Placement, error) {
		now := i.ByID.Get(old.ID)
		// The previous controller may have added partitions that this broker has not applied yet.
		if now.Replicas.Len() != old.Partitions {
			return nil, fmt.Errorf("%w: topic %s now has %d", ErrPartitions, old.Name, now.Replicas.Len())
		}
		if assignments != nil {
			return assigned(i, old.Partitions, assignments), nil
		}
		return b.place(i, now, total-old.Partitions, targetFactor(now))
	})
	if err != nil {
		return nil, err
	}

	if err := b.catalog.awaitApplied(ctx, b.store.Image().Index()); err != nil {
		return nil, err
	}
	if t := b.catalog.ByID(old.ID); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoTopic, old.Name)
}

func (b *clusterBackend) pin(ctx context.Context, id meta.UUID) error {
	return b.store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		t := i.ByID.Get(id)
		if t == nil {
			return nil, fmt.Errorf("%w: %v", meta.ErrNoTopic, id)
		}
		return decisions.Pin(i, t), nil
	})
}

func (b *clusterBackend) delete(ctx context.Context, id meta.UUID, condition func(*meta.Topic) error) error {
	if err := b.store.Topics().DeleteIf(ctx, id, condition); err != nil {
		return err
	}
	return b.catalog.awaitApplied(ctx, b.store.Image().Index())
}

// checkAssignments accepts only assignments to brokers of the cluster. Errors: ErrAssignment.
func (b *clusterBackend) checkAssignments(first int, assignments [][]int32) error {
	for i, brokers := range assignments {
		if err := decisions.CheckReplicas(b.store.Image(), brokers); err != nil {
			return fmt.Errorf("%w: partition %d: %w", ErrAssignment, first+i, err)
		}
	}
	return nil
}

// replicas checks the replication factor by placing one partition, which succeeds whenever placing many would.
func (b *clusterBackend) replicas(s Spec) (int, error) {
	if len(s.Assigned) > 0 {
		return len(s.Assigned[0]), nil
	}
	i := b.store.Image()
	n := b.factor(i, s)
	_, err := b.place(i, &meta.Topic{Name: s.Name, Settings: s.Settings}, 1, n)
	return n, err
}
