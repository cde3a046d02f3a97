package topics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/immutable"
	"github.com/streambus/streambus/broker/internal/meta"
)

// Catalog is the topics that are visible. Its methods may be called by any goroutine.
type Catalog struct {
	turn chan struct{}        // one token: who has it changes what is visible, or settings
	view atomic.Pointer[view] // replaced by who has the turn

	progress *progress // nil: there are no other brokers
	Changes  Changes

	watching sync.Mutex
	watches  map[*watch]struct{}
}

// view is an immutable snapshot of the visible topics.
type view struct {
	byName   immutable.Map[string, *Topic]
	byID     immutable.Map[meta.UUID, *Topic]
	byMetric immutable.Map[string, string] // topic names that contain '.' or '_', by their names in metrics
}

// with adds a topic, or replaces the one of that name.
func (v view) with(t *Topic) view {
	if old := v.byName.Get(t.Name); old != nil && old.ID != t.ID {
		v = v.without(old)
	}
	v.byName, v.byID = v.byName.With(t.Name, t), v.byID.With(t.ID, t)
	if strings.ContainsAny(t.Name, "._") {
		v.byMetric = v.byMetric.With(metricName(t.Name), t.Name)
	}
	return v
}

func (v view) without(t *Topic) view {
	return view{v.byName.Without(t.Name), v.byID.Without(t.ID), v.byMetric.Without(metricName(t.Name))}
}

func newCatalog(p *progress) *Catalog {
	c := &Catalog{turn: make(chan struct{}, 1), progress: p, watches: map[*watch]struct{}{}}
	c.turn <- struct{}{}
	return c
}

// clustered says whether the topics follow the metadata of a cluster. Those of a broker that is alone change together with it.
func (c *Catalog) clustered() bool { return c.progress != nil }

func (c *Catalog) take(ctx context.Context) error {
	select {
	case <-c.turn:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("topics: %w", context.Cause(ctx))
	}
}

func (c *Catalog) give() { c.turn <- struct{}{} }

// publish makes a new set of topics visible. Callers have the turn.
func (c *Catalog) publish(v view) {
	c.view.Store(&v)
	if c.clustered() {
		c.progress.turned(0)
	}
}

// replace makes a topic visible, in the place of what had its name. Callers have the turn.
func (c *Catalog) replace(t *Topic) { c.publish(c.view.Load().with(t)) }

// remove takes a topic out of what is visible. Callers have the turn.
func (c *Catalog) remove(t *Topic) { c.publish(c.view.Load().without(t)) }

// Topic finds a topic by name, nil when there is none.
func (c *Catalog) Topic(name string) *Topic { return c.view.Load().byName.Get(name) }

// TopicBytes is Topic without making a string.
func (c *Catalog) TopicBytes(name []byte) *Topic {
	return immutable.GetBytes(c.view.Load().byName, name)
}

// ByID finds a topic by id, nil when there is none.
func (c *Catalog) ByID(id meta.UUID) *Topic { return c.view.Load().byID.Get(id) }

// All lists the topics by name.
func (c *Catalog) All() []*Topic {
	return slices.SortedFunc(c.view.Load().byName.Values(), func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
}

// Offline is how many partitions are offline. It takes no lock.
func (c *Catalog) Offline() (n int) {
	for t := range c.view.Load().byName.Values() {
		for i := range t.slots {
			if t.slots[i].err != nil {
				n++
			}
		}
	}
	return n
}
