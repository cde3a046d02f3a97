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

// upkeep has the topics of a cluster follow its metadata: what is decided is decided by the controller, and made so here, by one goroutine.
type upkeep struct {
	catalog  *Catalog
	configs  *Configs
	replicas *replicas
	engine   *engine.Engine
	store    *meta.Store
	live     *config.Live
	log      *slog.Logger

	wake   chan struct{}
	ctx    context.Context // ends with stop
	cancel context.CancelFunc
	wg     sync.WaitGroup

	settings map[int32]map[string]string // of brokers, as they are in effect; guarded by the catalog's turn
	late     lateness                    // keepUp's
	applied  *meta.Image                 // what make has carried out completely; nil: it must look at every topic
	placed   parade

	staleRoles bool // broker settings have changed, so the min ISR of any partition may have; only make uses it
}

// again is how long a partition rests that could not be opened for want of something.
const again = time.Second

// slow is how long a change of the metadata may take to be carried out before somebody should know.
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

// keepUp makes what the metadata says so, each time that it says something else.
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
			u.tick(time.Now()) // a broker may be fit now that was not
		}
		hint := time.AfterFunc(slow, func() {
			u.log.Warn("a change of the cluster's metadata takes long to be carried out here; what this broker leads since then waits for it", "for", slow)
		})
		err := u.make(u.ctx, u.store.Image())
		hint.Stop()
		if err != nil && u.ctx.Err() == nil && !errors.Is(err, engine.ErrFailed) {
			u.log.Error("a change of the cluster's metadata could not be carried out here; it is tried again", "err", err)
		}
	}
}

// hurry has keepUp look again.
func (u *upkeep) hurry() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

// behind says that topics are not what the metadata wants: for want of something, the last attempt may have failed.
func (u *upkeep) behind() bool { return !u.catalog.progress.reached(u.store.Image().Index()) }

// tick has the leaders here look for followers that are behind. Only keepUp calls it.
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

// make makes the topics here what the metadata says. What goes, goes first: a new topic may have the name of an old one.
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
	if err := u.store.Member().Hold(ctx, hold); err != nil { // before a log is made: its name will not say whose it is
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

// takeSettings brings the brokers' settings into effect, if they have changed.
func (u *upkeep) takeSettings(ctx context.Context) error {
	if err := u.catalog.take(ctx); err != nil {
		return err
	}
	defer u.catalog.give()
	now := u.store.Image().Brokers
	if maps.EqualFunc(now, u.settings, maps.Equal) {
		_ = u.configs.makeUp() // for want of something still: nothing else waits for that
		return nil
	}
	u.settings, u.staleRoles = now, true
	u.configs.setLive()
	return u.configs.follow(u.catalog.All())
}

// end ends the topics that are no more, and drops their logs; also those that were deleted while this broker was away.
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
	if before == nil { // their numbers of partitions are unknown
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

// forget takes the topics out of the view that are no more, and tells who waits on their partitions.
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

// place opens, closes and gives roles to the partitions of a topic, and shows it.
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
