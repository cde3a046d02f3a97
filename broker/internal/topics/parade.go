package topics

import (
	"sync"

	"github.com/streambus/streambus/broker/internal/meta"
)

// placed is a topic whose partitions are open here, each in its role, and which is to be shown.
type placed struct {
	*meta.Topic
	slots []slot
	moved []bool // partitions in which this broker has another role than before
	old   *Topic // nil: there was none
	shown bool
	err   error
}

// parade has topics shown together that are ready at about the same time. After a failover all may have changed.
type parade struct {
	mu      sync.Mutex
	waiting []*placed
}

// show returns when a topic is shown. Errors: the disk's.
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
		next := describe(u.live.View(), p.Topic, p.slots) // the settings may be others by now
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

// tell tells who watches what has become of the topic. Callers have the turn.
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
