package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// standaloneBackend is the backend of a single broker. It records each change and applies it before it returns.
type standaloneBackend struct {
	catalog *Catalog
	engine  *engine.Engine
	store   *meta.Store
	live    *config.Live
	notices *notices
	log     *slog.Logger
}

// Open returns the Manager of a standalone broker. It loads the dynamic settings into live, completes deletions and
// creations that a crash interrupted, and opens all partitions. From then on only the Manager may set live.
func Open(ctx context.Context, e *engine.Engine, s *meta.Store, live *config.Live, log *slog.Logger) (*Manager, error) {
	k := newManager(newCatalog(false), e, s, live, log)
	a := &standaloneBackend{catalog: k.Catalog, engine: e, store: s, live: live, notices: k.notices, log: log}
	k.backend = a
	if err := a.load(ctx); err != nil {
		return nil, err
	}
	reportOrphans(e, s.Image(), log)
	return k, nil
}

// load completes interrupted changes and publishes all topics.
func (b *standaloneBackend) load(ctx context.Context) error {
	for _, t := range b.store.Image().Deleted {
		if err := b.drop(ctx, t); err != nil {
			return err
		}
		b.log.Info("completed an interrupted topic deletion", "topic", t.Name, "id", t.ID)
	}

	all := slices.Collect(b.store.Image().Topics.Values())
	opened := make([]*Topic, len(all))
	if err := forEach(len(all), maxParallel, func(i int) (err error) { opened[i], err = b.open(all[i], nil); return err }); err != nil {
		return err
	}
	var v view
	for _, t := range opened {
		v = v.with(t)
	}
	b.catalog.publish(v)
	return nil
}

// open opens the partitions of a topic that are not open yet. On error it closes them again.
func (b *standaloneBackend) open(t *meta.Topic, open []slot) (*Topic, error) {
	topic := newTopic(b.live.View(), b.store.Image(), t, append(slices.Clone(open), make([]slot, t.Partitions-len(open))...))
	rest := topic.slots[len(open):]
	err := forEach(len(rest), parallelism(&topic.options), func(i int) (err error) {
		rest[i], err = b.openSlot(topic, len(open)+i)
		return err
	})
	if err != nil {
		closeAll(rest)
	}
	return topic, err
}

// openSlot opens one partition. A corrupt one goes offline (T4); other errors are returned. A new partition cannot be
// corrupt, so there ErrCorrupt means that a conflicting directory has appeared since startup.
func (b *standaloneBackend) openSlot(t *Topic, i int) (slot, error) {
	name := logName(t.Name, i)
	o := t.options
	// The catalog has no view until startup has opened all logs.
	o.Earlier = b.catalog.view.Load() == nil
	p, err := b.openAligned(t, i, o)
	if errors.Is(err, reconcile.ErrBehindBucket) {
		if err := b.removeBehindBucket(p); err != nil {
			b.log.Error("partition is offline, because it lacks uploaded records and cannot be set aside", "partition", name, "err", err)
			return slot{err: err}, b.engine.Err()
		}
		p, err = b.openAligned(t, i, t.options)
	}

	if refill, ok := err.(*partition.Refill); ok {
		return slot{p: p, err: refill}, nil
	}
	if errors.Is(err, engine.ErrCorrupt) && !o.Earlier {
		return slot{}, fmt.Errorf("%w: %w", ErrDirConflict, err)
	}
	if errors.Is(err, engine.ErrCorrupt) {
		b.log.Error("partition is corrupt and offline; other partitions are unaffected", "partition", name, "err", err)
		return slot{err: err}, nil
	}
	return slot{p: p}, err
}

// openAligned opens a partition, and aligns it with tiered storage. The partition stays open after an error of alignWithTier.
func (b *standaloneBackend) openAligned(t *Topic, i int, o engine.LogOptions) (*partition.Partition, error) {
	p, err := partition.Open(b.engine, logName(t.Name, i), b.store.Image().Epoch(t.Topic), o)
	if err != nil {
		return nil, err
	}
	attachTier(p, b.store, t, i)
	return p, alignWithTier(b.engine, p, b.store.Image(), t, i, nil, b.log)
}

func (b *standaloneBackend) create(ctx context.Context, s Spec) (*Topic, error) {
	if err := checkLogsFree(b.engine, s.Name, 0, s.Partitions); err != nil {
		return nil, err
	}
	t, err := b.store.Topics().Create(ctx, s.Name, s.Partitions, s.Settings)
	if err != nil {
		return nil, err
	}
	topic, err := b.open(t, nil)
	if err == nil {
		topic, err = b.publish(topic, Created)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create topic %s: %w", s.Name, err), b.undoCreate(t))
	}
	b.notices.logNoEffect(config.TopicDefs, s.Settings)
	return topic, nil
}

// publish makes a topic visible after its logs were created, with the settings that are current by then.
func (b *standaloneBackend) publish(made *Topic, kind Kind) (*Topic, error) {
	<-b.catalog.token
	defer b.catalog.unlock()
	t := newTopic(b.live.View(), b.store.Image(), b.store.Image().ByID.Get(made.ID), made.slots)
	if t.options != made.options {
		if err := setOptions([]*Topic{t}); err != nil {
			return nil, err
		}
	}
	b.catalog.replace(t)
	b.catalog.notify(Event{Kind: kind, Topic: t})
	return t, nil
}

// undoCreate rolls back a topic that could not be opened, typically because the disk is full. If the rollback fails,
// the next start completes the creation or the deletion.
func (b *standaloneBackend) undoCreate(t *meta.Topic) error {
	ctx := context.Background()
	if err := b.store.Topics().Delete(ctx, t.ID); err != nil {
		return err
	}
	return b.drop(ctx, t)
}

func (b *standaloneBackend) delete(ctx context.Context, id meta.UUID, condition func(*meta.Topic) error) error {
	topic, err := b.unpublish(ctx, id, condition)
	if err != nil {
		return err
	}
	return b.drop(context.Background(), topic.Topic)
}

// unpublish records a topic's deletion, removes it from the view and closes its partitions. Its logs remain.
func (b *standaloneBackend) unpublish(ctx context.Context, id meta.UUID, condition func(*meta.Topic) error) (*Topic, error) {
	if err := b.catalog.lock(ctx); err != nil {
		return nil, err
	}
	defer b.catalog.unlock()
	topic := b.catalog.ByID(id)
	if topic == nil {
		return nil, fmt.Errorf("%w: %v", ErrNoTopic, id)
	}
	if err := b.store.Topics().DeleteIf(ctx, id, condition); err != nil {
		return nil, err
	}
	b.catalog.remove(topic)
	topic.close()
	b.catalog.notify(Event{Kind: Deleted, Topic: topic})
	return topic, nil
}

// drop deletes the remaining logs of a deleted topic, and records that.
func (b *standaloneBackend) drop(ctx context.Context, t *meta.Topic) error {
	if err := dropLogs(b.engine, t.Name, 0, t.Partitions); err != nil {
		return fmt.Errorf("delete topic %s: %w", t.Name, err)
	}
	return b.store.Topics().Dropped(ctx, t.ID)
}

func (b *standaloneBackend) grow(ctx context.Context, old *Topic, total int, _ [][]int32) (*Topic, error) {
	if err := checkLogsFree(b.engine, old.Name, old.Partitions, total); err != nil {
		return nil, err
	}
	if err := b.store.Topics().SetPartitions(ctx, old.ID, total); err != nil {
		return nil, err
	}
	topic, err := b.open(b.store.Image().ByID.Get(old.ID), old.slots)
	if err == nil {
		topic, err = b.publish(topic, Grown)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("add partitions to topic %s: %w", old.Name, err), b.undoGrow(old, total))
	}
	return topic, nil
}

// undoGrow rolls back new partitions that could not all be opened, typically because the disk is full. They were never
// visible. If the rollback fails, the next start creates them.
func (b *standaloneBackend) undoGrow(old *Topic, total int) error {
	if err := dropLogs(b.engine, old.Name, old.Partitions, total); err != nil {
		return err
	}
	return b.store.Topics().SetPartitions(context.Background(), old.ID, old.Partitions)
}

// checkAssignments accepts only partitions assigned to this broker alone. Errors: ErrAssignment.
func (b *standaloneBackend) checkAssignments(first int, assignments [][]int32) error {
	node := int32(b.live.View().Int("node.id"))
	for i, brokers := range assignments {
		if !slices.Equal(brokers, []int32{node}) {
			return fmt.Errorf("%w: partition %d is assigned to brokers %v, but the only broker is %d", ErrAssignment,
				first+i, brokers, node)
		}
	}
	return nil
}

func (b *standaloneBackend) replicas(Spec) (int, error) { return 1, nil }
