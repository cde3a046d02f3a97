package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
)

// standaloneBackend is the backend of a single broker. It records each change and applies it before it returns.
type alone struct {
	catalog *Catalog
	engine  *engine.Engine
	store   *meta.Store
	live    *config.Live
	notes   *notes
	log     *slog.Logger
}

// Open returns the Registry of a standalone broker. It loads the dynamic settings into live, completes deletions and
// creations that a crash interrupted, and opens all partitions. From then on only the Registry may set live.
func Open(ctx context.Context, e *engine.Engine, s *meta.Store, live *config.Live, log *slog.Logger) (*Keeper, error) {
	k := newKeeper(newCatalog(nil), s, live, log)
	a := &alone{catalog: k.Catalog, engine: e, store: s, live: live, notes: k.notes, log: log}
	k.maker = a
	if err := a.begin(ctx); err != nil {
		return nil, err
	}
	reportStrangers(e, s.Image(), log)
	return k, nil
}

// load completes interrupted changes and publishes all topics.
func (a *alone) begin(ctx context.Context) error {
	for _, t := range a.store.Image().Deleted {
		if err := a.drop(ctx, t); err != nil {
			return err
		}
		a.log.Info("completed an interrupted topic deletion", "topic", t.Name, "id", t.ID)
	}
	all := slices.Collect(a.store.Image().Topics.Values())
	opened := make([]*Topic, len(all))
	if err := each(len(all), atOnce, func(i int) (err error) { opened[i], err = a.open(all[i], nil); return err }); err != nil {
		return err
	}
	var v view
	for _, t := range opened {
		v = v.with(t)
	}
	a.catalog.publish(v)
	return nil
}

// open opens the partitions of a topic that are not open yet. On error it closes them again.
func (a *alone) open(t *meta.Topic, open []slot) (*Topic, error) {
	topic := describe(a.live.View(), t, append(slices.Clone(open), make([]slot, t.Partitions-len(open))...))
	rest := topic.slots[len(open):]
	err := each(len(rest), side(&topic.options), func(i int) (err error) {
		rest[i], err = a.openSlot(topic, len(open)+i)
		return err
	})
	if err != nil {
		closeAll(rest)
	}
	return topic, err
}

// openSlot opens one partition. A corrupt one goes offline (T4); other errors are returned. A new partition cannot be
// corrupt, so there ErrCorrupt means that a conflicting directory has appeared since startup.
func (a *alone) openSlot(t *Topic, i int) (slot, error) {
	name := logName(t.Name, i)
	o := t.options
	o.Earlier = a.catalog.view.Load() == nil // during startup
	p, err := partition.Open(a.engine, name, a.store.Image().Epoch(t.Topic), o)
	if errors.Is(err, engine.ErrCorrupt) && !o.Earlier {
		return slot{}, fmt.Errorf("%w: %w", ErrInTheWay, err)
	}
	if errors.Is(err, engine.ErrCorrupt) {
		a.log.Error("partition is corrupt and offline; other partitions are unaffected", "partition", name, "err", err)
		return slot{err: err}, nil
	}
	return slot{p: p}, err
}

func (a *alone) create(ctx context.Context, s Spec) (*Topic, error) {
	if err := vacant(a.engine, s.Name, 0, s.Partitions); err != nil {
		return nil, err
	}
	t, err := a.store.Topics().Create(ctx, s.Name, s.Partitions, s.Settings)
	if err != nil {
		return nil, err
	}
	topic, err := a.open(t, nil)
	if err == nil {
		topic, err = a.show(topic, Created)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create topic %s: %w", s.Name, err), a.undo(t))
	}
	a.notes.mention(config.TopicDefs, s.Settings)
	return topic, nil
}

// publish makes a topic visible after its logs were created, with the settings that are current by then.
func (a *alone) show(made *Topic, kind Kind) (*Topic, error) {
	<-a.catalog.turn
	defer a.catalog.give()
	t := describe(a.live.View(), a.store.Image().ByID.Get(made.ID), made.slots)
	if t.options != made.options {
		if err := setOptions([]*Topic{t}); err != nil {
			return nil, err
		}
	}
	a.catalog.replace(t)
	a.catalog.tell(Event{Kind: kind, Topic: t})
	return t, nil
}

// undoCreate rolls back a topic that could not be opened, typically because the disk is full. If the rollback fails,
// the next start completes the creation or the deletion.
func (a *alone) undo(t *meta.Topic) error {
	ctx := context.Background()
	if err := a.store.Topics().Delete(ctx, t.ID); err != nil {
		return err
	}
	return a.drop(ctx, t)
}

func (a *alone) delete(ctx context.Context, id meta.UUID) error {
	topic, err := a.hide(ctx, id)
	if err != nil {
		return err
	}
	return a.drop(context.Background(), topic.Topic)
}

// unpublish records a topic's deletion, removes it from the view and closes its partitions. Its logs remain.
func (a *alone) hide(ctx context.Context, id meta.UUID) (*Topic, error) {
	if err := a.catalog.take(ctx); err != nil {
		return nil, err
	}
	defer a.catalog.give()
	topic := a.catalog.ByID(id)
	if topic == nil {
		return nil, fmt.Errorf("%w: %v", ErrNoTopic, id)
	}
	if err := a.store.Topics().Delete(ctx, id); err != nil {
		return nil, err
	}
	a.catalog.remove(topic)
	topic.close()
	a.catalog.tell(Event{Kind: Deleted, Topic: topic})
	return topic, nil
}

// drop deletes the remaining logs of a deleted topic, and records that.
func (a *alone) drop(ctx context.Context, t *meta.Topic) error {
	if err := dropLogs(a.engine, t.Name, 0, t.Partitions); err != nil {
		return fmt.Errorf("delete topic %s: %w", t.Name, err)
	}
	return a.store.Topics().Dropped(ctx, t.ID)
}

func (a *alone) grow(ctx context.Context, old *Topic, total int, _ [][]int32) (*Topic, error) {
	if err := vacant(a.engine, old.Name, old.Partitions, total); err != nil {
		return nil, err
	}
	if err := a.store.Topics().SetPartitions(ctx, old.ID, total); err != nil {
		return nil, err
	}
	topic, err := a.open(a.store.Image().ByID.Get(old.ID), old.slots)
	if err == nil {
		topic, err = a.show(topic, Grown)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("add partitions to topic %s: %w", old.Name, err), a.ungrow(old, total))
	}
	return topic, nil
}

// undoGrow rolls back new partitions that could not all be opened, typically because the disk is full. They were never
// visible. If the rollback fails, the next start creates them.
func (a *alone) ungrow(old *Topic, total int) error {
	if err := dropLogs(a.engine, old.Name, old.Partitions, total); err != nil {
		return err
	}
	return a.store.Topics().SetPartitions(context.Background(), old.ID, old.Partitions)
}

// checkAssignments accepts only partitions assigned to this broker alone. Errors: ErrAssignment.
func (a *alone) checkAssignments(first int, assignments [][]int32) error {
	node := int32(a.live.View().Int("node.id"))
	for i, brokers := range assignments {
		if !slices.Equal(brokers, []int32{node}) {
			return fmt.Errorf("%w: partition %d is assigned to brokers %v, but the only broker is %d", ErrAssignment, first+i, brokers, node)
		}
	}
	return nil
}

func (a *alone) replicas(Spec) (int, error) { return 1, nil }
