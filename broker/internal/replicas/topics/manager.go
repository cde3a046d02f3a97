package topics

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine"
)

// Manager creates, grows and deletes topics. It is safe for concurrent use.
type Manager struct {
	*Catalog          // lookups
	Configs  *Configs // the settings of topics, brokers and groups

	engine     *engine.Engine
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
	delete(ctx context.Context, id meta.UUID, condition func(*meta.Topic) error) error
	checkAssignments(first int, assignments [][]int32) error
	replicas(s Spec) (int, error) // the replication factor that the topic would get
	newFeed() Feed
}

// newManager applies the dynamic settings in the metadata. The caller sets the backend.
func newManager(c *Catalog, e *engine.Engine, s *meta.Store, live *config.Live, log *slog.Logger) *Manager {
	n := &notices{log: log, tiered: live.View().Remote().Enabled}
	k := &Manager{
		Catalog: c, Configs: &Configs{catalog: c, store: s, live: live, notices: n, clock: e.Clock(), log: log},
		engine: e, store: s, live: live, notices: n, names: nameLocks{held: map[string]chan struct{}{}},
	}
	k.Configs.setLive()
	return k
}

// Live returns the broker's current settings, for packages that watch them.
func (m *Manager) Live() *config.Live { return m.live }

// Plug makes the appends to all partitions until Unplug share one flush (engine.Engine.Plug).
func (m *Manager) Plug() engine.Plug { return m.engine.Plug() }

// Flushing calls engine.Engine.Flushing.
func (m *Manager) Flushing() time.Duration { return m.engine.Flushing() }

// Store returns the metadata store.
func (m *Manager) Store() *meta.Store { return m.store }

// Spec describes a topic to create. Zero Partitions or Replicas selects the default. Its fields must match
// rpc.TopicSpec's, to which it is converted.
type Spec struct {
	Name       string
	Partitions int
	Replicas   int // replication factor; used only in a cluster
	Settings   map[string]string
	Internal   bool      // requested by the broker itself
	Assigned   [][]int32 // explicit replica assignment, instead of Partitions and Replicas; may be nil
	Holder     string    // the client that asks (meta.WithHolder)
}

// CollisionError is an ErrName that names another topic, which the client may not be authorized to know about.
type CollisionError struct{ Name, Other string }

func (e *CollisionError) Error() string {
	return fmt.Sprintf("%v: %q collides with %q in metrics, which do not distinguish '.' and '_'", ErrName, e.Name, e.Other)
}

// Unwrap returns ErrName.
func (e *CollisionError) Unwrap() error { return ErrName }

// Check validates a topic to create and fills in the defaults. Errors: ErrName, ErrPartitions, ErrSetting, ErrExists.
func (m *Manager) Check(s *Spec) error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	if Internal(s.Name) && !s.Internal {
		return fmt.Errorf("%w: %q is an internal topic, which the broker creates on first use", ErrName, s.Name)
	}

	if s.Partitions == 0 {
		s.Partitions = m.live.View().Int("num.partitions")
	}
	if s.Partitions < 1 || s.Partitions > meta.MaxPartitions {
		return fmt.Errorf("%w: %d; it must be from 1 to %d", ErrPartitions, s.Partitions, meta.MaxPartitions)
	}

	s.Settings = meta.StoredSettings(maps.Clone(s.Settings))
	if fault := cmp.Or(checkSettings(m.live.View(), s.Settings),
		m.live.View().CheckLocalRetention(nil, s.Settings)); fault != "" {
		return fmt.Errorf("%w: %s", ErrSetting, fault)
	}
	partitions := cmp.Or(len(s.Assigned), s.Partitions)
	if fault := checkSchemaSettings(m.live.View(), s.Name, partitions, s.Settings); fault != "" {
		return fmt.Errorf("%w: %s", ErrSetting, fault)
	}

	view := m.view.Load()
	if view.byName.Get(s.Name) != nil {
		return fmt.Errorf("%w: %q", ErrExists, s.Name)
	}
	if other, collides := view.byMetric.Lookup(metricName(s.Name)); collides {
		return &CollisionError{s.Name, other}
	}
	return nil
}

// Replicas returns the replication factor that a checked Spec would get. Errors: decisions.ErrFactor.
func (m *Manager) Replicas(s Spec) (int, error) { return m.backend.replicas(m.capped(s)) }

// CapsReplicas reports whether a replication factor above the number of brokers is lowered instead of refused.
func (m *Manager) CapsReplicas() bool {
	return m.live.View().Value("replication.factor.cap.enable").On
}

// capped lowers the replication factor of a Spec to the number of brokers, if that is enabled.
func (m *Manager) capped(s Spec) Spec {
	brokers := max(len(m.store.Image().Registered), 1)
	if m.CapsReplicas() && !s.Internal && cmp.Or(s.Replicas, m.live.View().Int("default.replication.factor")) > brokers {
		s.Replicas = brokers
	}
	return s
}

// Create durably creates a topic. It does not block changes to other topics. Errors: those of Check, ErrDirConflict,
// engine.ErrFull and the disk's.
func (m *Manager) Create(ctx context.Context, s Spec) (*Topic, error) {
	if m.forward != nil && !m.store.IsController() {
		return m.forwardCreate(ctx, s)
	}
	release, err := m.names.acquire(ctx, s.Name)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := m.Check(&s); err != nil {
		return nil, err
	}
	capped := m.capped(s)
	t, err := m.backend.create(meta.WithHolder(ctx, s.Holder), capped)
	if err == nil && capped.Replicas != s.Replicas {
		m.Configs.log.Info("topic has fewer replicas than requested, because there are not enough brokers (replication.factor.cap.enable)",
			"topic", s.Name, "replicas", capped.Replicas)
	}
	return t, err
}

// forwardCreate asks the controller to create a topic. It does not lock the name, because this broker may become the
// controller before the request is served.
func (m *Manager) forwardCreate(ctx context.Context, s Spec) (*Topic, error) {
	if err := m.forward(ctx, s); err != nil {
		return nil, err
	}
	if t := m.Topic(s.Name); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoTopic, s.Name)
}

// Delete durably deletes a topic and fails the waiters on its partitions. Errors: ErrNoTopic and the disk's.
func (m *Manager) Delete(ctx context.Context, id meta.UUID) error { return m.deleteIf(ctx, id, nil) }

func (m *Manager) deleteIf(ctx context.Context, id meta.UUID, condition func(*meta.Topic) error) error {
	topic := m.ByID(id)
	if topic == nil {
		return fmt.Errorf("%w: %v", ErrNoTopic, id)
	}
	release, err := m.names.acquire(ctx, topic.Name)
	if err != nil {
		return err
	}
	defer release()
	return m.backend.delete(ctx, id, condition)
}

// Close stops following the metadata and fails the waiters on all partitions.
func (m *Manager) Close() {
	if m.reconciler != nil {
		m.reconciler.stop()
	}
	for _, t := range m.All() {
		t.close()
	}
}
