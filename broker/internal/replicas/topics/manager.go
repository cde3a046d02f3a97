package topics

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// Manager creates, grows and deletes topics. It is safe for concurrent use.
type Manager struct {
	*Catalog          // lookups
	Configs  *Configs // of topics, brokers and groups

	store      *meta.Store
	live       *config.Live
	notices    *notices
	names      nameLocks // taken before the catalog lock
	backend    backend
	reconciler *reconciler // nil on a standalone broker

	forward func(ctx context.Context, s Spec) error // Cluster.Create; nil on a standalone broker

	advanceStart AdvanceStart // nil without tiered storage
}

// backend carries out the changes that a Manager has validated. For create, grow and delete the caller has locked the
// topic's name.
type backend interface {
	create(ctx context.Context, s Spec) (*Topic, error)
	grow(ctx context.Context, old *Topic, total int, assignments [][]int32) (*Topic, error)
	delete(ctx context.Context, id meta.UUID) error
	checkAssignments(first int, assignments [][]int32) error
	replicas(s Spec) (int, error) // the replication factor that the topic would get
	newFeed() Feed
}

// newManager applies the dynamic settings in the metadata. The caller sets the backend.
func newManager(c *Catalog, s *meta.Store, live *config.Live, log *slog.Logger) *Manager {
	n := &notices{log: log, tiered: live.View().Remote().Enabled}
	k := &Manager{
		Catalog: c, Configs: &Configs{catalog: c, store: s, live: live, notices: n, log: log},
		store: s, live: live, notices: n, names: nameLocks{held: map[string]chan struct{}{}},
	}
	k.Configs.setLive()
	return k
}

// Live returns the broker's current settings, for packages that watch them.
func (r *Manager) Live() *config.Live { return r.live }

// Store returns the metadata store.
func (r *Manager) Store() *meta.Store { return r.store }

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
type CollisionError struct{ Name, Other string }

func (e *CollisionError) Error() string {
	return fmt.Sprintf("%v: %q collides with %q in metrics, which do not distinguish '.' and '_'", ErrName, e.Name, e.Other)
}

// Unwrap returns ErrName.
func (e *CollisionError) Unwrap() error { return ErrName }

// Check validates a topic to create and fills in the defaults. Errors: ErrName, ErrPartitions, ErrSetting, ErrExists.
func (r *Manager) Check(s *Spec) error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	if Internal(s.Name) && !s.Internal {
		return fmt.Errorf("%w: %q is an internal topic, which the broker creates on first use", ErrName, s.Name)
	}
	if s.Partitions == 0 {
		s.Partitions = r.live.View().Int("num.partitions")
	}
	if s.Partitions < 1 || s.Partitions > meta.MaxPartitions {
		return fmt.Errorf("%w: %d; it must be from 1 to %d", ErrPartitions, s.Partitions, meta.MaxPartitions)
	}
	s.Settings = maps.Clone(s.Settings)
	maps.DeleteFunc(s.Settings, func(name, _ string) bool { return r.notices.removed(name) })
	if fault := cmp.Or(r.live.View().CheckTopic(s.Settings), r.live.View().CheckLocalRetention(nil, s.Settings)); fault != "" {
		return fmt.Errorf("%w: %s", ErrSetting, fault)
	}
	partitions := cmp.Or(len(s.Assigned), s.Partitions)
	if fault := checkSchemaSettings(r.live.View(), r.store.Image(), s.Name, partitions, s.Settings); fault != "" {
		return fmt.Errorf("%w: %s", ErrSetting, fault)
	}
	view := r.view.Load()
	if view.byName.Get(s.Name) != nil {
		return fmt.Errorf("%w: %q", ErrExists, s.Name)
	}
	if other, collides := view.byMetric.Lookup(metricName(s.Name)); collides {
		return &CollisionError{s.Name, other}
	}
	return nil
}

// Replicas returns the replication factor that a checked Spec would get. Errors: control.ErrFactor.
func (r *Manager) Replicas(s Spec) (int, error) { return r.backend.replicas(r.capped(s)) }

// CapsReplicas reports whether a replication factor above the number of brokers is lowered instead of refused.
func (r *Manager) CapsReplicas() bool {
	return r.live.View().Value("replication.factor.cap.enable").On
}

// capped lowers the replication factor of a Spec to the number of brokers, if that is enabled.
func (r *Manager) capped(s Spec) Spec {
	brokers := max(len(r.store.Image().Registered), 1)
	if r.CapsReplicas() && !s.Internal && cmp.Or(s.Replicas, r.live.View().Int("default.replication.factor")) > brokers {
		s.Replicas = brokers
	}
	return s
}

// Create durably creates a topic. It does not block changes to other topics. Errors: those of Check, ErrDirConflict,
// engine.ErrFull and the disk's.
func (r *Manager) Create(ctx context.Context, s Spec) (*Topic, error) {
	if r.forward != nil && !r.store.IsController() {
		return r.forwardCreate(ctx, s)
	}
	release, err := r.names.acquire(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := r.Check(&s); err != nil {
		return nil, err
	}
	capped := r.capped(s)
	t, err := r.backend.create(ctx, capped)
	if err == nil && capped.Replicas != s.Replicas {
		r.Configs.log.Info("topic has fewer replicas than requested, because there are not enough brokers (replication.factor.cap.enable)",
			"topic", s.Name, "replicas", capped.Replicas)
	}
	return t, err
}

// forwardCreate asks the controller to create a topic. It does not lock the name, because this broker may become the
// controller before the request is served.
func (r *Manager) forwardCreate(ctx context.Context, s Spec) (*Topic, error) {
	if err := r.forward(ctx, s); err != nil {
		return nil, err
	}
	if t := r.Topic(s.Name); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoTopic, s.Name)
}

// Delete durably deletes a topic and fails the waiters on its partitions. Errors: ErrNoTopic and the disk's.
func (r *Manager) Delete(ctx context.Context, id meta.UUID) error {
	topic := r.ByID(id)
	if topic == nil {
		return fmt.Errorf("%w: %v", ErrNoTopic, id)
	}
	release, err := r.names.acquire(ctx, topic.Name)
	if err != nil {
		return err
	}
	defer release()
	return r.backend.delete(ctx, id)
}

// Close stops following the metadata and fails the waiters on all partitions.
func (r *Manager) Close() {
	if r.reconciler != nil {
		r.reconciler.stop()
	}
	for _, t := range r.All() {
		t.close()
	}
}
