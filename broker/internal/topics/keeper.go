package topics

import (
	"context"
	"fmt"
	"log/slog"
	"maps"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
)

// Keeper has topics come, grow and go: it decides what is taken, and has it made so. Its methods may be called by any goroutine.
type Keeper struct {
	*Catalog          // for who only looks
	Configs  *Configs // of topics, brokers and groups

	store  *meta.Store
	live   *config.Live
	notes  *notes
	busy   names // of topics whose logs come or go; taken before the turn
	maker  maker
	upkeep *upkeep // nil: there are no other brokers

	elsewhere func(ctx context.Context, s Spec) error // Member.Create, where there are other brokers
}

// maker makes true what a Keeper takes. It is alone, or placement among other brokers. The name of the topic is held meanwhile.
type maker interface {
	create(ctx context.Context, s Spec) (*Topic, error)
	grow(ctx context.Context, old *Topic, total int, assignments [][]int32) (*Topic, error)
	delete(ctx context.Context, id meta.UUID) error
	checkAssignments(first int, assignments [][]int32) error // needs no name
	replicas(s Spec) (int, error)                            // that each partition would get; it needs no name either
}

// newKeeper brings the settings in the metadata into effect. Who calls it gives the Keeper its maker.
func newKeeper(c *Catalog, s *meta.Store, live *config.Live, log *slog.Logger) *Keeper {
	n := &notes{log: log}
	k := &Keeper{
		Catalog: c, Configs: &Configs{catalog: c, store: s, live: live, notes: n, log: log},
		store: s, live: live, notes: n, busy: names{held: map[string]chan struct{}{}},
	}
	k.Configs.setLive()
	return k
}

// Live is the broker's settings as they are now, for packages that follow them.
func (k *Keeper) Live() *config.Live { return k.live }

// Store is the metadata that is made so.
func (k *Keeper) Store() *meta.Store { return k.store }

// Spec is a topic to be made. Partitions and Replicas 0 mean the default.
type Spec struct {
	Name       string
	Partitions int
	Replicas   int // of each partition; in a cluster
	Settings   map[string]string
	Internal   bool      // by the broker itself
	Assigned   [][]int32 // the brokers of each partition, instead of Partitions and Replicas; nil: anywhere
}

// AlikeError is an ErrName that names another topic, which not everybody may know of.
type AlikeError struct{ Name, Other string }

func (e *AlikeError) Error() string {
	return fmt.Sprintf("%v: %q would be the same as %q in metrics, where '.' and '_' are one", ErrName, e.Name, e.Other)
}

// Unwrap makes it an ErrName.
func (e *AlikeError) Unwrap() error { return ErrName }

// Check says whether the topic could be made now, and fills in the defaults. Errors: ErrName, ErrPartitions, ErrSetting, ErrExists.
func (k *Keeper) Check(s *Spec) error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	if Internal(s.Name) && !s.Internal {
		return fmt.Errorf("%w: %q is the broker's own; it is made when it is first needed", ErrName, s.Name)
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

// Replicas says how many replicas the partitions of a topic would get that Check has taken. Errors: control.ErrFactor.
func (k *Keeper) Replicas(s Spec) (int, error) { return k.maker.replicas(s) }

// Create makes a topic, durably. Who creates or deletes others does not wait for it. Errors: those of Check, ErrInTheWay, engine.ErrFull and the disk's.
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

// createElsewhere has the controller create a topic. The name is not held meanwhile: this broker may be the controller before it has answered.
func (k *Keeper) createElsewhere(ctx context.Context, s Spec) (*Topic, error) {
	if err := k.elsewhere(ctx, s); err != nil {
		return nil, err
	}
	if t := k.Topic(s.Name); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoTopic, s.Name)
}

// Delete ends a topic, durably. Who waits on its partitions is told. Errors: ErrNoTopic and the disk's.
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

// Close tells all who wait on any partition that they wait in vain.
func (k *Keeper) Close() {
	if k.upkeep != nil {
		k.upkeep.stop()
	}
	for _, t := range k.All() {
		t.close()
	}
}
