package topics

import (
	"maps"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// pendingTopic is a topic whose local replicas are open and have their roles, and that waits to be published.
type pendingTopic struct {
	*meta.Topic
	slots       []slot
	applyAll    bool   // nothing is known about what has changed, so every partition is applied
	affected    []int  // the partitions that are applied
	roleChanged []bool // for each of affected: see reconcile.Result.Changed
	old         *Topic // nil for a new topic
	published   bool
	err         error
}

// affectedSince returns the partitions that must be applied, given the last image that was fully applied.
func (p *pendingTopic) affectedSince(before *meta.Image, v *config.View) []int {
	if p.applyAll {
		before = nil
	}
	all := slices.Collect(p.ChangedPartitions(before))
	// A reassignment of the first partition can change the min ISR of all.
	if p.applyAll || (!p.settingsChanged() && MinISR(v, p.old.Topic) == MinISR(v, p.Topic)) {
		return all
	}
	for n, s := range p.slots {
		if s.err != nil || s.staleMinISR(v, p.Topic, n) {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (p *pendingTopic) settingsChanged() bool { return !maps.Equal(p.old.Settings, p.Settings) }

// publishBatcher publishes topics that become ready at about the same time in one view. A failover may change them all.
type publishBatcher struct {
	mu      sync.Mutex
	waiting []*pendingTopic
}

// publish returns once the topic is visible. The first caller to get the catalog lock publishes all topics that are
// waiting by then. Errors: the disk's.
func (b *publishBatcher) publish(r *reconciler, p *pendingTopic) error {
	b.mu.Lock()
	b.waiting = append(b.waiting, p)
	b.mu.Unlock()

	<-r.catalog.token
	defer r.catalog.unlock()
	if p.published {
		return p.err
	}
	b.mu.Lock()
	all := b.waiting
	b.waiting = nil
	b.mu.Unlock()

	view := *r.catalog.view.Load()
	for _, p := range all {
		// Build the topic again, because the settings may have changed since its replicas were opened.
		next := newTopic(r.live.View(), r.store.Image(), p.Topic, p.slots)
		p.published = true
		p.err = setOptions([]*Topic{p.needingOptions(next, view)})
		if p.err == nil {
			view = view.with(next)
		}
	}

	r.catalog.publish(view)
	for _, p := range all {
		if p.err == nil {
			p.notify(r.catalog, view.byName.Get(p.Name))
		}
	}
	return p.err
}

// needingOptions returns next with only the slots whose logs may lack its options.
func (p *pendingTopic) needingOptions(next *Topic, published view) *Topic {
	if old := published.byID.Get(p.ID); p.applyAll || old == nil || old.options != next.options {
		return next
	}
	some := &Topic{options: next.options}
	for _, n := range p.affected {
		some.slots = append(some.slots, p.slots[n])
	}
	return some
}

// notify sends the topic's events to the watchers. The caller holds the catalog lock.
func (p *pendingTopic) notify(c *Catalog, next *Topic) {
	switch {
	case p.old == nil:
		c.notify(Event{Kind: Created, Topic: next})
	case p.old.Partitions != next.Partitions:
		c.notify(Event{Kind: Grown, Topic: next})
	case p.applyAll || p.settingsChanged():
		c.notify(Event{Kind: Changed, Topic: next})
	}
	for k, n := range p.affected {
		if p.roleChanged[k] || (!p.applyAll && (p.slots[n].p != nil || p.slots[n].err != nil)) {
			c.notify(Event{Kind: RoleChanged, Topic: next, Partition: int32(n)})
		}
	}
}
