package topics

import (
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// pendingTopic is a topic whose local replicas are open and have their roles, and that waits to be published.
type pendingTopic struct {
	*meta.Topic
	slots       []slot
	roleChanged []bool // partitions whose leader or leader epoch changed
	old         *Topic // nil for a new topic
	published   bool
	err         error
}

// publishBatcher publishes topics that become ready at about the same time in one view. A failover may change them all.
type publishBatcher struct {
	mu      sync.Mutex
	waiting []*pendingTopic
}

// publish returns once the topic is visible. Errors: the disk's.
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
		next := newTopic(r.live.View(), r.store.Image(), p.Topic, p.slots) // the settings may have changed since
		if p.published, p.err = true, setOptions([]*Topic{next}); p.err == nil {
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

// notify sends the topic's events to the watchers. The caller holds the catalog lock.
func (p *pendingTopic) notify(c *Catalog, next *Topic) {
	switch {
	case p.old == nil:
		c.notify(Event{Kind: Created, Topic: next})
	case p.old.Partitions != next.Partitions:
		c.notify(Event{Kind: Grown, Topic: next})
	default:
		c.notify(Event{Kind: Changed, Topic: next})
	}
	for n, changed := range p.roleChanged {
		if changed {
			c.notify(Event{Kind: RoleChanged, Topic: next, Partition: int32(n)})
		}
	}
}
