package topics

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Catalog holds the visible topics. It is safe for concurrent use.
type Catalog struct {
	// token is the catalog lock, which is held to change the view or settings. It is a channel, so that a wait for it
	// can be canceled.
	token  chan struct{}
	view   atomic.Pointer[view]         // replaced under the catalog lock
	sorted atomic.Pointer[sortedTopics] // the last result of All, which may be for an older view

	// clustered says that the topics follow a cluster's metadata asynchronously. On a standalone broker they change
	// together with the metadata.
	clustered bool
	progress  progress
	Changes   Changes

	watchMu sync.Mutex
	watches map[*watch]struct{}
}

// view is an immutable snapshot of the visible topics.
type view struct {
	byName   immutable.Map[string, *Topic]
	byID     immutable.Map[meta.UUID, *Topic]
	byMetric immutable.Map[string, string] // topic names that contain '.' or '_', by their names in metrics
	byStem   immutable.Map[string, int]    // the number of topics with each stem; see HasStem
}

// countStem returns byStem after a topic is added (1) or removed (-1).
func (v view) countStem(name string, delta int) immutable.Map[string, int] {
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 || !strings.HasPrefix(name, "__") {
		return v.byStem
	}
	stem := name[:dot]
	if n := v.byStem.Get(stem) + delta; n > 0 {
		return v.byStem.With(stem, n)
	}
	return v.byStem.Without(stem)
}

// with adds a topic, or replaces the one of that name.
func (v view) with(t *Topic) view {
	if old := v.byName.Get(t.Name); old != nil && old.ID != t.ID {
		v = v.without(old)
	}
	if v.byName.Get(t.Name) == nil {
		v.byStem = v.countStem(t.Name, 1)
	}
	v.byName, v.byID = v.byName.With(t.Name, t), v.byID.With(t.ID, t)
	if strings.ContainsAny(t.Name, "._") {
		v.byMetric = v.byMetric.With(metricName(t.Name), t.Name)
	}
	return v
}

func (v view) without(t *Topic) view {
	if v.byName.Get(t.Name) != nil {
		v.byStem = v.countStem(t.Name, -1)
	}
	return view{v.byName.Without(t.Name), v.byID.Without(t.ID), v.byMetric.Without(metricName(t.Name)), v.byStem}
}

func newCatalog(clustered bool) *Catalog {
	c := &Catalog{token: make(chan struct{}, 1), clustered: clustered, watches: map[*watch]struct{}{}}
	c.progress.changed = make(chan struct{})
	c.token <- struct{}{}
	return c
}

func (c *Catalog) lock(ctx context.Context) error {
	select {
	case <-c.token:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("topics: %w", context.Cause(ctx))
	}
}

func (c *Catalog) unlock() { c.token <- struct{}{} }

// publish makes a new view visible. The caller holds the catalog lock.
func (c *Catalog) publish(v view) {
	c.view.Store(&v)
	c.progress.advance(0)
}

// replace publishes a topic in place of any other of that name. The caller holds the catalog lock.
func (c *Catalog) replace(t *Topic) { c.publish(c.view.Load().with(t)) }

// remove unpublishes a topic. The caller holds the catalog lock.
func (c *Catalog) remove(t *Topic) { c.publish(c.view.Load().without(t)) }

// Topic returns the topic of that name, or nil.
func (c *Catalog) Topic(name string) *Topic { return c.view.Load().byName.Get(name) }

// TopicBytes is Topic without allocating a string.
func (c *Catalog) TopicBytes(name []byte) *Topic {
	return immutable.GetBytes(c.view.Load().byName, name)
}

// ByID returns the topic with that ID, or nil.
func (c *Catalog) ByID(id meta.UUID) *Topic { return c.view.Load().byID.Get(id) }

// sortedTopics is the result of All for one view.
type sortedTopics struct {
	of  immutable.Map[string, *Topic]
	all []*Topic
}

// All returns the topics, sorted by name. The caller must not modify the slice. It sorts only the topics that have changed
// since the last call.
func (c *Catalog) All() []*Topic {
	var last sortedTopics
	if p := c.sorted.Load(); p != nil {
		last = *p
	}
	now := c.view.Load().byName
	if now == last.of {
		return last.all
	}

	// Merge the changed topics into the last result. rest is the part of it that is not copied yet.
	all, rest := make([]*Topic, 0, now.Len()), last.all
	for _, name := range slices.Sorted(immutable.Changed(last.of, now)) {
		at, found := slices.BinarySearchFunc(rest, name, func(t *Topic, name string) int { return strings.Compare(t.Name, name) })
		all = append(all, rest[:at]...)
		rest = rest[at:]
		if found {
			rest = rest[1:]
		}
		if t := now.Get(name); t != nil {
			all = append(all, t)
		}
	}
	all = append(all, rest...)
	c.sorted.Store(&sortedTopics{now, all})
	return all
}

// HasStem reports whether stem is what precedes the last period in some topic's name. Only names that begin with two
// underscores are indexed, so that ordinary topics take no memory for it.
func (c *Catalog) HasStem(stem string) bool { return c.view.Load().byStem.Get(stem) > 0 }

// Offline counts the offline partitions. It takes no lock.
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
