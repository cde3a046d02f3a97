package topics

import (
	"context"
	"errors"
	"maps"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
)

// setLive loads the dynamic broker settings from the metadata into live. The caller holds the catalog lock.
func (c *Configs) setLive() {
	i := c.store.Image()
	node := int32(c.live.View().Int("node.id"))
	for _, what := range c.live.Set(maps.Clone(i.BrokerSettings[node]), maps.Clone(i.BrokerSettings[meta.EveryBroker])) {
		c.log.Warn("ignoring a dynamic broker setting in the metadata", "setting", what)
	}
}

// changeTopic persists and applies a topic's new settings. The caller holds the catalog lock.
func (c *Configs) changeTopic(ctx context.Context, t *Topic, next map[string]string) error {
	if err := c.store.Topics().Change(ctx, t.ID, next); err != nil {
		return err
	}
	for name, why := range fixedForInternal {
		if value, set := next[name]; (t.Internal || t.Managed) && set && value != t.Settings[name] {
			c.log.Warn("setting has no effect on an internal topic", "topic", t.Name, "setting", name, "why", why)
		}
	}
	if c.catalog.clustered {
		return nil
	}
	return c.refresh([]*Topic{t})
}

// changeBroker persists a broker's new settings and applies them, also to all topics. The caller holds the catalog
// lock.
func (c *Configs) changeBroker(ctx context.Context, node int32, next map[string]string) error {
	if err := c.store.SetBroker(ctx, node, next); err != nil || c.catalog.clustered {
		return err
	}
	c.setLive()
	return c.refresh(c.catalog.All())
}

// refresh applies the current topic and broker settings to topics. It publishes the validation rules first, so that no
// batch is accepted under old rules once a log has changed. The caller holds the catalog lock. Errors: the disk's.
func (c *Configs) refresh(old []*Topic) error {
	view := *c.catalog.view.Load()
	var changed []*Topic
	for _, o := range old {
		now := o.Topic // in a cluster the reconciler applies changes to the topic itself
		if !c.catalog.clustered {
			now = c.store.Image().ByID.Get(o.ID)
		}
		t := newTopic(c.live.View(), c.store.Image(), now, o.slots)
		if t.Topic == o.Topic && t.Rules == o.Rules && t.options == o.options && t.Tier == o.Tier {
			continue
		}
		view = view.with(t)
		changed = append(changed, t)
	}
	c.catalog.publish(view)
	err := setOptions(changed)
	if err != nil {
		c.optionsPending.Store(true)
	}
	for _, t := range changed {
		c.catalog.notify(Event{Kind: Changed, Topic: t})
	}
	return err
}

// retryOptions sets log options that failed earlier; changing a log's durability needs disk space. The caller holds the
// catalog lock.
func (c *Configs) retryOptions() error {
	if !c.optionsPending.Load() {
		return nil
	}
	err := setOptions(c.catalog.All())
	c.optionsPending.Store(err != nil)
	return err
}

// setOptions applies the topics' options to all their logs and returns the first error. It skips closed logs, which get
// the new options when they are reopened.
func setOptions(topics []*Topic) error {
	var g errgroup.Group
	g.SetLimit(maxParallelCheckpointed)
	for _, t := range topics {
		for _, s := range t.slots {
			if s.p == nil {
				continue
			}
			g.Go(func() error {
				if err := s.p.Log().SetOptions(t.options); !errors.Is(err, engine.ErrClosed) {
					return err
				}
				return nil
			})
		}
	}
	return g.Wait()
}
