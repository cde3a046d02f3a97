package topics

import (
	"sync"

	"github.com/streambus/streambus/broker/internal/meta"
)

// pendingTopic is a topic whose local replicas are open and have their roles, and that waits to be published.
type placed struct {
	*meta.Topic
	slots []slot
	moved []bool // partitions whose leader or leader epoch changed
	old   *Topic // nil for a new topic
	shown bool
	err   error
}

// publishBatcher publishes topics that become ready at about the same time in one view. A failover may change them all.
type parade struct {
	mu      sync.Mutex
	waiting []*placed
}

// publish returns once the topic is visible. Errors: the disk's.
func (x *parade) show(u *upkeep, p *placed) error {
	x.mu.Lock()
	x.waiting = append(x.waiting, p)
	x.mu.Unlock()
	<-u.catalog.turn
	defer u.catalog.give()
	if p.shown {
		return p.err
	}
	x.mu.Lock()
	all := x.waiting
	x.waiting = nil
	x.mu.Unlock()
	view := *u.catalog.view.Load()
	for _, p := range all {
		next := describe(u.live.View(), p.Topic, p.slots) // the settings may have changed since
		if p.shown, p.err = true, setOptions([]*Topic{next}); p.err == nil {
			view = view.with(next)
		}
	}
	u.catalog.publish(view)
	for _, p := range all {
		if p.err == nil {
			p.tell(u.catalog, view.byName.Get(p.Name))
		}
	}
	return p.err
}

// notify sends the topic's events to the watchers. The caller holds the catalog lock.
func (p *placed) tell(c *Catalog, next *Topic) {
	switch {
	case p.old == nil:
		c.tell(Event{Kind: Created, Topic: next})
	case p.old.Partitions != next.Partitions:
		c.tell(Event{Kind: Grown, Topic: next})
	default:
		c.tell(Event{Kind: Changed, Topic: next})
	}
	for n, moved := range p.moved {
		if moved {
			c.tell(Event{Kind: Moved, Topic: next, Partition: int32(n)})
		}
	}
}
