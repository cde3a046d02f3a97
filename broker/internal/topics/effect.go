package topics

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine"
)

// setLive brings what was set over the wire into effect for whoever asks live. Callers have the turn.
func (c *Configs) setLive() {
	i := c.store.Image()
	node := int32(c.live.View().Int("node.id"))
	for _, what := range c.live.Set(maps.Clone(i.Brokers[node]), maps.Clone(i.Brokers[meta.EveryBroker])) {
		c.log.Warn("a setting of the broker in the metadata does not count", "setting", what)
	}
}

// changeTopic makes new settings of a topic durable, and then true. Callers have the turn.
func (c *Configs) changeTopic(ctx context.Context, t *Topic, next map[string]string) error {
	if err := c.store.Topics().Change(ctx, t.ID, next); err != nil {
		return err
	}
	for name, why := range fixedForInternal {
		if value, set := next[name]; t.Internal && set && value != t.Settings[name] {
			c.log.Warn("setting has no effect on an internal topic", "topic", t.Name, "setting", name, "why", why)
		}
	}
	if c.catalog.clustered() {
		return nil
	}
	return c.follow([]*Topic{t})
}

// changeBroker makes new settings of a broker durable, and then true, for all topics too. Callers have the turn.
func (c *Configs) changeBroker(ctx context.Context, node int32, next map[string]string) error {
	if err := c.store.SetBroker(ctx, node, next); err != nil || c.catalog.clustered() {
		return err
	}
	c.setLive()
	return c.follow(c.catalog.All())
}

// follow brings topics to what the metadata and the broker's settings say. The rules for producers come first, so that no batch is
// taken by an old one once a log has changed. Callers have the turn. Errors: the disk's.
func (c *Configs) follow(old []*Topic) error {
	view := *c.catalog.view.Load()
	var changed []*Topic
	for _, o := range old {
		now := o.Topic // in a cluster what else has changed of it is upkeep's to carry out
		if !c.catalog.clustered() {
			now = c.store.Image().ByID.Get(o.ID)
		}
		t := describe(c.live.View(), now, o.slots)
		if t.Topic == o.Topic && t.Rules == o.Rules && t.options == o.options {
			continue
		}
		view = view.with(t)
		changed = append(changed, t)
	}
	c.catalog.publish(view)
	err := setOptions(changed)
	if err != nil {
		c.owed.Store(true)
	}
	for _, t := range changed {
		c.catalog.tell(Event{Kind: Changed, Topic: t})
	}
	return err
}

// makeUp gives logs the options that they could not get before, as a change of their durability needs room on the disk. Callers have the turn.
func (c *Configs) makeUp() error {
	if !c.owed.Load() {
		return nil
	}
	err := setOptions(c.catalog.All())
	c.owed.Store(err != nil)
	return err
}

// setOptions gives the logs of topics their options. A log that is closed is going with the engine: it is opened with the new ones.
func setOptions(topics []*Topic) error {
	var mu sync.Mutex
	var failed error
	var wg sync.WaitGroup
	turns := make(chan struct{}, atOnceCheckpointed)
	for _, t := range topics {
		for _, s := range t.slots {
			if s.p == nil {
				continue
			}
			turns <- struct{}{}
			wg.Go(func() {
				defer func() { <-turns }()
				if err := s.p.Log().SetOptions(t.options); err != nil && !errors.Is(err, engine.ErrClosed) {
					mu.Lock()
					failed = cmp.Or(failed, err)
					mu.Unlock()
				}
			})
		}
	}
	wg.Wait()
	return failed
}
