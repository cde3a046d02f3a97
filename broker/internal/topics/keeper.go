package topics

import (
	"context"
	"fmt"
	"log/slog"
	"maps"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
)

// Registry creates, grows and deletes topics. It is safe for concurrent use.
type Keeper struct {
	*Catalog          // lookups
	Configs  *Configs // of topics, brokers and groups

	store  *meta.Store
	live   *config.Live
	notes  *notes
	busy   names // taken before the catalog lock
	maker  maker
	upkeep *upkeep // nil on a standalone broker

	elsewhere func(ctx context.Context, s Spec) error // Cluster.Create; nil on a standalone broker
}

// backend carries out the changes that a Registry has validated. For create, grow and delete the caller has locked the
// topic's name.
type maker interface {
	create(ctx context.Context, s Spec) (*Topic, error)
	grow(ctx context.Context, old *Topic, total int, assignments [][]int32) (*Topic, error)
	delete(ctx context.Context, id meta.UUID) error
	checkAssignments(first int, assignments [][]int32) error
	replicas(s Spec) (int, error) // the replication factor that the topic would get
}

// newRegistry applies the dynamic settings in the metadata. The caller sets the backend.
func newKeeper(c *Catalog, s *meta.Store, live *config.Live, log *slog.Logger) *Keeper {
	n := &notes{log: log}
	k := &Keeper{
		Catalog: c, Configs: &Configs{catalog: c, store: s, live: live, notes: n, log: log},
		store: s, live: live, notes: n, busy: names{held: map[string]chan struct{}{}},
	}
	k.Configs.setLive()
	return k
}

// Live returns the broker's current settings, for packages that watch them.
func (k *Keeper) Live() *config.Live { return k.live }

// Store returns the metadata store.
func (k *Keeper) Store() *meta.Store { return k.store }

// Spec describes a topic to create. Zero Partitions or Replicas selects the default. Its fields must match
// rpc.TopicSpec's, to which it is converted.
type Spec struct {
	Name       string
	Partitions int
	Replicas   int // replication factor; used only in a cluster
	Settings   map[string]string
	Internal   bool      // requested by the broker itself
	Assigned   [][]int32 // explicit replica assignment, instead of Partitions and Replicas; may be nil
}

// CollisionError is an ErrName that names another topic, which the client may not be authorized to know about.
type AlikeError struct{ Name, Other string }

func (e *AlikeError) Error() string {
	return fmt.Sprintf("%v: %q collides with %q in metrics, which do not distinguish '.' and '_'", ErrName, e.Name, e.Other)
}

// Unwrap returns ErrName.
func (e *AlikeError) Unwrap() error { return ErrName }

// Check validates a topic to create and fills in the defaults. Errors: ErrName, ErrPartitions, ErrSetting, ErrExists.
func (k *Keeper) Check(s *Spec) error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	if Internal(s.Name) && !s.Internal {
		return fmt.Errorf("%w: %q is an internal topic, which the broker creates on first use", ErrName, s.Name)
	}
	if s.Partitions == 0 {
		s.Partitions = k.live.View().Int("num.partitions")
	}
	if s.Partitions < 1 || s.Partitions > meta.MaxPartitions {
		return fmt.Errorf("%w: %d; it must be from 1 to %d", ErrPartitions, s.Partitions, meta.MaxPartitions)
	}
	s.Settings = maps.Clone(s.Settings)
	maps.DeleteFunc(s.Settings, func(name, _ string) bool { return k.notes.dropped(name) })
	if fault := k.live.View().CheckTopic(s.Settings); fault != "" {
		return fmt.Errorf("%w: %s", ErrSetting, fault)
	}
	view := k.view.Load()
	if view.byName.Get(s.Name) != nil {
		return fmt.Errorf("%w: %q", ErrExists, s.Name)
	}
	if other, collides := view.byMetric.Lookup(metricName(s.Name)); collides {
		return &AlikeError{s.Name, other}
	}
	return nil
}

// Replicas returns the replication factor that a checked Spec would get. Errors: control.ErrFactor.
func (k *Keeper) Replicas(s Spec) (int, error) { return k.maker.replicas(s) }

// Create durably creates a topic. It does not block changes to other topics. Errors: those of Check, ErrDirConflict,
// engine.ErrFull and the disk's.
func (k *Keeper) Create(ctx context.Context, s Spec) (*Topic, error) {
	if k.elsewhere != nil && !k.store.Decides() {
		return k.createElsewhere(ctx, s)
	}
	release, err := k.busy.hold(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := k.Check(&s); err != nil {
		return nil, err
	}
	return k.maker.create(ctx, s)
}

// forwardCreate asks the controller to create a topic. It does not lock the name, because this broker may become the
// controller before the request is served.
func (k *Keeper) createElsewhere(ctx context.Context, s Spec) (*Topic, error) {
	if err := k.elsewhere(ctx, s); err != nil {
		return nil, err
	}
	if t := k.Topic(s.Name); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoTopic, s.Name)
}

// Delete durably deletes a topic and fails the waiters on its partitions. Errors: ErrNoTopic and the disk's.
func (k *Keeper) Delete(ctx context.Context, id meta.UUID) error {
	topic := k.ByID(id)
	if topic == nil {
		return fmt.Errorf("%w: %v", ErrNoTopic, id)
	}
	release, err := k.busy.hold(ctx, topic.Name)
	if err != nil {
		return err
	}
	defer release()
	return k.maker.delete(ctx, id)
}

// Close stops following the metadata and fails the waiters on all partitions.
func (k *Keeper) Close() {
	if k.upkeep != nil {
		k.upkeep.stop()
	}
	for _, t := range k.All() {
		t.close()
	}
}
