package coordination

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
)

// openGroups runs a coordinator for each partition of __consumer_offsets that this broker leads.
func (c *Coordinators) openGroups(ctx context.Context) error {
	c.epochEnds = &epochEnds{c: c, known: map[epochKey]batch.Offset{}}
	c.unverified = newVerifyQueue()
	limits := c.GroupLimits()
	limits.Leaders, limits.Logger = c.epochEnds, c.Logger
	c.Groups = newDirectory(c, topics.OffsetsTopic, coordinators.Options[*group.Coordinator]{BelowMinISR: true,
		Open: func(_ context.Context, log partition.Leadership) (*group.Coordinator, error) {
			offsets, err := group.OpenOffsets(log, c.Clock)
			if err != nil {
				return nil, err
			}
			limits := limits
			limits.MaxBatchBytes = log.Log().MaxBatchBytes
			g := group.Start(limits, offsets)
			c.unverified.add(g)
			return g, nil
		}})
	_, err := c.Topics.Watch(ctx, func(e topics.Event) {
		if e.Kind == topics.Deleted {
			// A coordinator that is still loading may later find a new topic of the same name.
			c.Groups.Each(func(one *group.Coordinator) { one.TopicsDeleted(e.Topic.Name) })
		}
	})
	if err != nil {
		return err
	}
	return followLeadership(ctx, c, topics.OffsetsTopic, c.Groups)
}

// groupTopics returns the group coordinators' view of the topics. It catches up on each call, because a loading
// coordinator deletes the offsets of topics that it cannot find.
func groupTopics(feed topics.Feed) func() *consumer.Image {
	var mu sync.Mutex
	last := consumer.NewImage(1, nil)
	apply := func(version int64, name string, t *meta.Topic) {
		if t == nil {
			last = last.Without(version, name)
			return
		}
		now := consumer.Topic{ID: t.ID, Partitions: int32(t.Partitions)}
		if was, _ := last.Topic(name); was != now { // most changes do not affect groups
			last = last.With(version, name, now)
		}
	}
	return func() *consumer.Image {
		mu.Lock()
		defer mu.Unlock()
		feed(apply)
		return last
	}
}

// GroupLimits returns the group settings. Dynamic and per-group settings are looked up on each use; the others are
// fixed at startup.
func (c *Coordinators) GroupLimits() group.Limits {
	s := c.Config
	return group.Limits{
		MinSession: config.Millis(s.Long("group.min.session.timeout.ms")), MaxSession: config.Millis(s.Long("group.max.session.timeout.ms")),
		MaxSize: s.Int("group.max.size"), InitialDelay: config.Millis(s.Long("group.initial.rebalance.delay.ms")),
		ConsumerMaxSize: s.Int("group.consumer.max.size"), Assignors: s.Value("group.consumer.assignors").Items,
		Migration: migrations[s.Value("group.consumer.migration.policy").Raw],
		Settings:  c.groupSettings, Topics: groupTopics(c.Topics.NewFeed()), CommitTimeout: c.waits.commit,
		ShareMaxSize: s.Int("group.share.max.size"), ShareSettings: c.shareSettings, Brokers: c.preferredLeaders,
		Retention:     c.offsetsRetention,
		CheckInterval: config.Millis(s.Long("offsets.retention.check.interval.ms")),
		Clock:         c.Clock,
		Log:           group.NewRebalanceLog(c.Logger), Budget: c.Budget,
	}
}

var migrations = map[string]group.Migration{
	"bidirectional": group.Bidirectional, "upgrade": group.OnlyUpgrade, "downgrade": group.OnlyDowngrade, "disabled": group.Disabled,
}

func (c *Coordinators) offsetsRetention() time.Duration {
	return config.Duration(c.Topics.Live().View().Long("offsets.retention.minutes"), time.Minute)
}

func (c *Coordinators) groupSettings(id string) group.Settings {
	v, own := c.Topics.Live().View(), c.Topics.Store().Image().GroupSettings.Get(id)
	return group.Settings{
		Session: groupMillis(v, own, "consumer.session.timeout.ms"), Heartbeat: groupMillis(v, own, "consumer.heartbeat.interval.ms"),
		Assignment: groupMillis(v, own, "consumer.assignment.interval.ms"),
	}
}

func groupMillis(v *config.View, own map[string]string, key string) time.Duration {
	return config.Millis(v.Group(own, key).Num)
}
