package topics

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// reconciler applies the cluster metadata to this broker's topics. The controller decides; one goroutine here applies.
type reconciler struct {
	catalog  *Catalog
	configs  *Configs
	replicas *replicaManager
	engine   *engine.Engine
	store    *meta.Store
	live     *config.Live
	log      *slog.Logger

	wake   chan struct{}
	ctx    context.Context // canceled by stop
	cancel context.CancelFunc
	wg     sync.WaitGroup

	settings map[int32]map[string]string // broker settings in effect; guarded by the catalog lock
	stalls   stallReporter               // used only by run
	applied  *meta.Image                 // the last fully applied image; nil makes apply check every topic
	batcher  publishBatcher
	restarts reconcile.Restarts // used only by apply

	// staleRoles says that broker settings have changed, which may change the min ISR of any partition. Only apply uses
	// it.
	staleRoles bool
}

// tickInterval is how often the reconciler ticks leaders and retries partitions that failed to open.
const tickInterval = time.Second

// slowApply is how long applying an image may take before a warning is logged.
const slowApply = 5 * time.Second

func (r *reconciler) start() {
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.wg.Go(r.run)
	r.wg.Go(r.runResign)
}

func (r *reconciler) stop() {
	r.cancel()
	r.wg.Wait()
	r.replicas.states.Flush()
}

// run applies each new metadata image.
func (r *reconciler) run() {
	cancel := r.store.Watch(func(*meta.Image) { r.trigger() })
	defer cancel()
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()

	for {
		select {
		case <-r.wake:
		case now := <-ticker.C:
			r.tick(now)
			// A tick applies the image only if there is something to retry. Offline replicas may be in any topic.
			if r.catalog.Offline() > 0 {
				r.applied = nil
			} else if !r.behind() && !r.configs.optionsPending.Load() {
				continue
			}
		case <-r.ctx.Done():
			return
		}

		// A broker may have become eligible for the ISR, so the leaders check now instead of at the next tick.
		if len(r.wake) == 0 && !r.store.Image().BrokersUnchanged(r.applied) {
			r.tick(time.Now())
		}

		hint := time.AfterFunc(slowApply, func() {
			r.log.Warn("applying cluster metadata is slow; partitions newly led by this broker are unavailable until it completes",
				"for", slowApply)
		})
		err := r.apply(r.ctx, r.store.Image())
		hint.Stop()
		if err != nil && r.ctx.Err() == nil && !errors.Is(err, engine.ErrFailed) {
			r.log.Error("cannot apply cluster metadata; retrying", "err", err)
		}
	}
}

// trigger wakes run.
func (r *reconciler) trigger() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// behind reports whether the newest image is not applied yet, for example because the last attempt failed.
func (r *reconciler) behind() bool { return !r.catalog.progress.reached(r.store.Image().Index()) }

// tick lets the local leaders check for lagging followers, and logs stalls. Only run calls it.
func (r *reconciler) tick(now time.Time) {
	tick := tickerOf(r.store.Image(), now)
	for t := range r.catalog.view.Load().byName.Values() {
		for n, s := range t.slots {
			if s.p == nil {
				continue
			}
			tick(s.p, t.Replicas.At(n))
			if by := (partition.Leader{Partition: s.p}).StalledBy(now); by != nil {
				r.stalls.add(logName(t.Name, n), by)
			}
		}
	}
	r.stalls.report(r.log)
}

// tickerOf returns a function that tells a replica about the brokers of an image, and lets a leader check its followers.
func tickerOf(i *meta.Image, now time.Time) func(*partition.Partition, meta.Replicas) {
	eligible, clusterOf := i.EligibleForISR, reconcile.ClusterOf(i)
	return func(p *partition.Partition, at meta.Replicas) {
		p.SetCluster(clusterOf(at))
		if p.Role().Leads() {
			partition.Leader{Partition: p}.Tick(now, eligible)
		}
	}
}

// apply brings the local topics in line with an image.
func (r *reconciler) apply(ctx context.Context, i *meta.Image) error {
	// r.applied stays nil unless this call succeeds, so that the next call checks every topic after a failure.
	before := r.applied
	r.applied = nil
	if err := r.applySettings(ctx); err != nil {
		return err
	}
	// A condemned replica and a new min ISR do not show in the difference between two images.
	if r.replicas.condemned.Swap(false) || r.staleRoles {
		before = nil
	}
	if r.restarts.Observe(i) {
		r.engine.MarkUnconfirmed()
	}

	changed, err := reconcile.Image(ctx, r, r.store.Member(), r.replicas.Node, before, i)
	if err != nil {
		return err
	}
	if err := forEach(len(changed), maxParallel, func(n int) error { return r.applyTopic(before, i, changed[n]) }); err != nil {
		return err
	}

	r.staleRoles = false
	if !slices.ContainsFunc(changed, func(t *meta.Topic) bool { return r.catalog.ByID(t.ID).needsRetry() }) {
		r.applied = i
	}
	r.catalog.progress.advance(i.Index())
	return nil
}

// applySettings applies changed broker settings.
func (r *reconciler) applySettings(ctx context.Context) error {
	if err := r.catalog.lock(ctx); err != nil {
		return err
	}
	defer r.catalog.unlock()
	now := r.store.Image().BrokerSettings
	if maps.EqualFunc(now, r.settings, maps.Equal) {
		// If the retry fails, that must not block the image.
		_ = r.configs.retryOptions()
		return nil
	}
	r.settings = now
	r.staleRoles = true
	r.configs.setLive()
	return r.configs.refresh(r.catalog.All())
}

// Applied implements reconcile.Broker.
func (r *reconciler) Applied(t *meta.Topic) bool {
	old := r.catalog.ByID(t.ID)
	return old != nil && old.Topic == t && !old.needsRetry() && !old.hasStaleReplica() && !r.replicas.anyAbandoned(t) &&
		!(r.staleRoles && old.staleMinISR(r.live.View()))
}

// DropTopics implements reconcile.Broker.
func (r *reconciler) DropTopics(all []*meta.Topic) error {
	return forEach(len(all), maxParallel, func(n int) error { return dropLogs(r.engine, all[n].Name, 0, all[n].Partitions) })
}

// DropLogs implements reconcile.Broker.
func (r *reconciler) DropLogs(match func(topic string, partition int) bool) error {
	return dropMatching(r.engine, match)
}

// CloseDeleted removes deleted topics from the view and closes their partitions.
func (r *reconciler) CloseDeleted(ctx context.Context, before, i *meta.Image) error {
	if err := r.catalog.lock(ctx); err != nil {
		return err
	}
	defer r.catalog.unlock()

	view := *r.catalog.view.Load()
	var deleted []*Topic
	for id := range reconcile.ChangedOr(view.byID.Keys(), before, i) {
		if t := view.byID.Get(id); t != nil && i.ByID.Get(id) == nil {
			view = view.without(t)
			deleted = append(deleted, t)
		}
	}
	if len(deleted) == 0 {
		return nil
	}

	r.catalog.publish(view)
	for _, t := range deleted {
		for _, s := range t.slots {
			if s.p != nil {
				r.replicas.StopFetching(s.p, nil)
			}
		}
		t.close()
		r.catalog.notify(Event{Kind: Deleted, Topic: t})
	}
	return nil
}

// applyTopic opens, closes and updates the local replicas that a topic's change affects, and publishes it. before is as for
// reconcile.Image.
func (r *reconciler) applyTopic(before, i *meta.Image, t *meta.Topic) error {
	p := &pendingTopic{Topic: t, slots: make([]slot, t.Partitions), old: r.catalog.ByID(t.ID)}
	if p.old != nil {
		copy(p.slots, p.old.slots)
	}
	p.applyAll = before == nil || p.old == nil || p.old.Partitions != t.Partitions
	p.affected = p.affectedSince(before, r.live.View())
	p.roleChanged = make([]bool, len(p.affected))

	next, tick := newTopic(r.live.View(), r.store.Image(), t, p.slots), tickerOf(r.store.Image(), time.Now())
	err := forEach(len(p.affected), parallelism(&next.options), func(k int) (err error) {
		n := p.affected[k]
		p.slots[n], p.roleChanged[k], err = r.replicas.apply(i, next, n, p.slots[n])
		if s := p.slots[n]; err == nil && s.p != nil && s.err == nil {
			// A new replica does not know the cluster yet, and an ISR may be due for its next change. Neither should wait for
			// the next tick.
			tick(s.p, t.Replicas.At(n))
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.batcher.publish(r, p)
}
