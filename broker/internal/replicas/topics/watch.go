package topics

import "context"

// Kind is the type of an Event.
type Kind uint8

// The kinds of events.
const (
	Created Kind = iota
	Deleted
	Grown       // partitions were added
	Changed     // its settings changed, and any of its partitions may have
	RoleChanged // a local replica was added or removed, went offline, or has a new leader, leader epoch or ISR
)

// Event describes a change to a topic. Topic is the new state, or the last state of a deleted topic.
type Event struct {
	Kind      Kind
	Topic     *Topic
	Partition int32 // only for RoleChanged
}

type watch struct{ f func(Event) }

// Watch calls f with Created for each existing topic, and then for each change, in order and after it became visible,
// until cancel is called. f must be quick and must not change topics or call Watch or cancel. Errors: the context's.
func (c *Catalog) Watch(ctx context.Context, f func(Event)) (cancel func(), err error) {
	if err := c.lock(ctx); err != nil {
		return nil, err
	}
	defer c.unlock()
	w := &watch{f}
	c.watchMu.Lock()
	defer c.watchMu.Unlock()
	c.watches[w] = struct{}{}
	for _, t := range c.All() {
		f(Event{Kind: Created, Topic: t})
	}
	return func() {
		c.watchMu.Lock()
		defer c.watchMu.Unlock()
		delete(c.watches, w)
	}, nil
}

// notify calls the watchers. The caller holds the catalog lock or has exclusive access.
func (c *Catalog) notify(e Event) {
	c.watchMu.Lock()
	defer c.watchMu.Unlock()
	for w := range c.watches {
		w.f(e)
	}
}
