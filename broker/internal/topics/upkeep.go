package topics

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/immutable"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
)

// reconciler applies the cluster metadata to this broker's topics. The controller decides; one goroutine here applies.
type upkeep struct {
	catalog  *Catalog
	configs  *Configs
	replicas *replicas
	engine   *engine.Engine
	store    *meta.Store
	live     *config.Live
	log      *slog.Logger

	wake   chan struct{}
	ctx    context.Context // canceled by stop
	cancel context.CancelFunc
	wg     sync.WaitGroup

	settings map[int32]map[string]string // broker settings in effect; guarded by the catalog lock
	late     lateness                    // used only by run
	applied  *meta.Image                 // the last fully applied image; nil makes apply check every topic
	placed   parade

	staleRoles bool // broker settings have changed, so the min ISR of any partition may have; used only by apply
}

// tickInterval is how often the reconciler ticks leaders and retries partitions that failed to open.
const again = time.Second

// slowApply is how long applying an image may take before a warning is logged.
const slow = 5 * time.Second

func (u *upkeep) start() {
	u.ctx, u.cancel = context.WithCancel(context.Background())
	u.wg.Go(u.keepUp)
	u.wg.Go(u.mend)
}

func (u *upkeep) stop() {
	u.cancel()
	u.wg.Wait()
	u.replicas.states.Flush()
}

// run applies each new metadata image.
func (u *upkeep) keepUp() {
	cancel := u.store.Watch(func(*meta.Image) { u.hurry() })
	defer cancel()
	clock := time.NewTicker(again)
	defer clock.Stop()
	for {
		select {
		case <-u.wake:
		case now := <-clock.C:
			u.tick(now)
			if u.catalog.Offline() == 0 && !u.behind() && !u.configs.owed.Load() {
				continue
			}
			u.applied = nil
		case <-u.ctx.Done():
			return
		}
		if len(u.wake) == 0 && !u.store.Image().RolesUnchanged(u.applied) {
			u.tick(time.Now()) // a broker may have become eligible for the ISR
		}
		hint := time.AfterFunc(slow, func() {
			u.log.Warn("applying cluster metadata is slow; partitions newly led by this broker are unavailable until it completes", "for", slow)
		})
		err := u.make(u.ctx, u.store.Image())
		hint.Stop()
		if err != nil && u.ctx.Err() == nil && !errors.Is(err, engine.ErrFailed) {
			u.log.Error("cannot apply cluster metadata; retrying", "err", err)
		}
	}
}

// trigger wakes run.
func (u *upkeep) hurry() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

// behind reports whether the newest image is not applied yet, for example because the last attempt failed.
func (u *upkeep) behind() bool { return !u.catalog.progress.reached(u.store.Image().Index()) }

// tick lets the local leaders check for lagging followers, and logs stalls. Only run calls it.
func (u *upkeep) tick(now time.Time) {
	fit, late := u.store.Image().Fit, &u.late
	for t := range u.catalog.view.Load().byName.Values() {
		for n, s := range t.slots {
			if s.p == nil {
				continue
			}
			lead := partition.Leader{Partition: s.p}
			if s.p.Role().Leads() {
				lead.Tick(now, fit)
			}
			if by := lead.StalledBy(now); by != nil {
				late.add(logName(t.Name, n), by)
			}
		}
	}
	late.tell(u.log)
}

// apply brings the local topics in line with an image. Deletions come first, because a new topic may reuse a name.
func (u *upkeep) make(ctx context.Context, i *meta.Image) error {
	before := u.applied
	u.applied = nil
	if err := u.takeSettings(ctx); err != nil {
		return err
	}
	if u.staleRoles {
		before = nil
	}
	if err := u.end(ctx, before, i); err != nil {
		return err
	}
	var changed []*meta.Topic
	held, err := u.store.Member().Held(ctx)
	if err != nil {
		return err
	}
	hold := map[meta.UUID]string{}
	for id := range changedOr(i.ByID.Keys(), before, i) {
		t := i.ByID.Get(id)
		if t == nil {
			continue
		}
		if old := u.catalog.ByID(t.ID); old != nil && old.Topic == t && !old.lacks() && !(u.staleRoles && old.staleMinISR(u.live.View())) {
			continue
		}
		changed = append(changed, t)
		if _, there := held.Lookup(t.ID); !there && u.replicas.has(t) {
			hold[t.ID] = t.Name
		}
	}
	// before any log is created, because a log's name does not identify its topic ID
	if err := u.store.Member().Hold(ctx, hold); err != nil {
		return err
	}
	if err := each(len(changed), atOnce, func(n int) error { return u.place(changed[n]) }); err != nil {
		return err
	}
	u.staleRoles = false
	if !slices.ContainsFunc(changed, func(t *meta.Topic) bool { return u.catalog.ByID(t.ID).lacks() }) {
		u.applied = i
	}
	u.catalog.progress.turned(i.Index())
	return nil
}

// changedOr iterates over the topics that differ between two images, or over all if there is no earlier image.
func changedOr(all iter.Seq[meta.UUID], before, after *meta.Image) iter.Seq[meta.UUID] {
	if before == nil {
		return all
	}
	return immutable.Changed(before.ByID, after.ByID)
}

// applySettings applies changed broker settings.
func (u *upkeep) takeSettings(ctx context.Context) error {
	if err := u.catalog.take(ctx); err != nil {
		return err
	}
	defer u.catalog.give()
	now := u.store.Image().Brokers
	if maps.EqualFunc(now, u.settings, maps.Equal) {
		_ = u.configs.makeUp() // if it fails again, that must not block the image
		return nil
	}
	u.settings, u.staleRoles = now, true
	u.configs.setLive()
	return u.configs.follow(u.catalog.All())
}

// deleteTopics removes deleted topics and their logs, including topics deleted while this broker was down.
func (u *upkeep) end(ctx context.Context, before, i *meta.Image) error {
	if err := u.forget(ctx, before, i); err != nil {
		return err
	}
	held, err := u.store.Member().Held(ctx)
	if err != nil {
		return err
	}
	var gone []meta.UUID
	names := map[string]bool{}
	for id := range changedOr(held.Keys(), before, i) {
		if name, there := held.Lookup(id); there && i.ByID.Get(id) == nil {
			gone, names[name] = append(gone, id), true
		}
	}
	if len(gone) == 0 {
		return nil
	}
	if before == nil { // their partition counts are unknown
		err = dropAll(u.engine, func(topic string, _ int) bool { return names[topic] })
	} else {
		err = each(len(gone), atOnce, func(n int) error {
			t := before.ByID.Get(gone[n])
			return dropLogs(u.engine, t.Name, 0, t.Partitions)
		})
	}
	if err != nil {
		return err
	}
	return u.store.Member().Release(ctx, gone...)
}

// unpublishDeleted removes deleted topics from the view and closes their partitions.
func (u *upkeep) forget(ctx context.Context, before, i *meta.Image) error {
	if err := u.catalog.take(ctx); err != nil {
		return err
	}
	defer u.catalog.give()
	view := *u.catalog.view.Load()
	var gone []*Topic
	for id := range changedOr(view.byID.Keys(), before, i) {
		if t := view.byID.Get(id); t != nil && i.ByID.Get(id) == nil {
			view = view.without(t)
			gone = append(gone, t)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	u.catalog.publish(view)
	for _, t := range gone {
		for _, s := range t.slots {
			if s.p != nil {
				u.replicas.Leave(s.p, nil)
			}
		}
		t.close()
		u.catalog.tell(Event{Kind: Deleted, Topic: t})
	}
	return nil
}

// applyTopic opens, closes and updates a topic's local replicas, and publishes it.
func (u *upkeep) place(t *meta.Topic) error {
	old := u.catalog.ByID(t.ID)
	slots, moved := make([]slot, t.Partitions), make([]bool, t.Partitions)
	next := describe(u.live.View(), t, slots)
	err := each(t.Partitions, side(&next.options), func(n int) (err error) {
		var was slot
		if old != nil && n < len(old.slots) {
			was = old.slots[n]
		}
		slots[n], moved[n], err = u.replicas.place(next, n, was)
		return err
	})
	if err != nil {
		return err
	}
	return u.placed.show(u, &placed{t, slots, moved, old, false, nil})
}
