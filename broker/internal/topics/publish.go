package topics

import (
	"sync"

	"github.com/streambus/streambus/broker/internal/meta"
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
func (x *publishBatcher) publish(u *reconciler, p *pendingTopic) error {
	x.mu.Lock()
	x.waiting = append(x.waiting, p)
	x.mu.Unlock()
	<-u.catalog.token
	defer u.catalog.unlock()
	if p.published {
		return p.err
	}
	x.mu.Lock()
	all := x.waiting
	x.waiting = nil
	x.mu.Unlock()
	view := *u.catalog.view.Load()
	for _, p := range all {
		next := newTopic(u.live.View(), p.Topic, p.slots) // the settings may have changed since
		if p.published, p.err = true, setOptions([]*Topic{next}); p.err == nil {
			view = view.sameLeader(next)
		}
	}
	u.catalog.publish(view)
	for _, p := range all {
		if p.err == nil {
			p.notify(u.catalog, view.byName.Get(p.Name))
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
