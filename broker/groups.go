package broker

import (
	"context"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
)

// openGroups loads a standalone broker's group coordinator from __consumer_offsets and subscribes it to topic events.
func (c *coordination) openGroups(ctx context.Context) error {
	offsets, err := group.OpenOffsets(ctx, logsOf[group.Log](c.topics, topics.OffsetsTopic), c.now)
	if err != nil {
		return err
	}
	seen := newTopicView()
	if _, err := c.topics.Watch(ctx, seen.follow); err != nil {
		return err
	}
	all := group.Start(c.groupLimits(seen.current), offsets)
	c.groups = coordinators.Standalone(all)
	_, err = c.topics.Watch(ctx, func(e topics.Event) {
		if e.Kind == topics.Deleted {
			// This is synchronous, so that the tombstones precede any commit for a new topic of the same name. It
			// creates no topic: if there are offsets, __consumer_offsets exists.
			all.TopicsDeleted(e.Topic.Name)
		}
	})
	return err
}

// openClusterGroups runs a coordinator for each partition of __consumer_offsets that this broker leads.
func (c *coordination) openClusterGroups(ctx context.Context) error {
	limits := c.groupLimits(clusterTopics(c.topics.Store()))
	limits.CommitTimeout = group.DefaultCommitTimeout
	c.groups = coordinators.New(coordinators.Options[*group.Coordinator]{Logger: c.logger, BelowMinISR: true,
		IsCoordinator: c.leaders().IsCoordinator(topics.OffsetsTopic), LedPartitions: c.leaders().LedPartitions(topics.OffsetsTopic),
		Open: func(ctx context.Context, log partition.Leadership) (*group.Coordinator, error) {
			offsets, err := group.OpenOffsets(ctx, func(context.Context, bool) ([]group.Log, error) { return []group.Log{log}, nil }, c.now)
			if err != nil {
				return nil, err
			}
			return group.Start(limits, offsets), nil
		}})
	_, err := c.topics.Watch(ctx, func(e topics.Event) {
		assign(c.groups, topics.OffsetsTopic, e)
		if e.Kind == topics.Deleted {
			// A coordinator that is still loading may later find a new topic of the same name.
			c.groups.Each(func(one *group.Coordinator) { one.TopicsDeleted(e.Topic.Name) })
		}
	})
	return err
}

// groupLimits returns the group settings. Dynamic and per-group settings are looked up on each use; the others are
// fixed at startup.
func (c *coordination) groupLimits(seen func() *consumer.Image) group.Limits {
	s := c.config
	return group.Limits{
		MinSession: millis(s, "group.min.session.timeout.ms"), MaxSession: millis(s, "group.max.session.timeout.ms"),
		MaxSize: s.Int("group.max.size"), InitialDelay: millis(s, "group.initial.rebalance.delay.ms"),
		ConsumerMaxSize: s.Int("group.consumer.max.size"), Assignors: s.Value("group.consumer.assignors").Items,
		Migration: migrations[s.Value("group.consumer.migration.policy").Raw],
		Settings:  c.groupSettings, Topics: seen,
		ShareMaxSize: s.Int("group.share.max.size"), ShareSettings: c.shareSettings, Brokers: c.preferredLeaders,
		Retention:     c.offsetsRetention,
		CheckInterval: millis(s, "offsets.retention.check.interval.ms"),
		Now:           c.now, Steady: c.steady,
		Log: group.NewRebalanceLog(c.logger), Budget: c.budgets.Groups, MemberBudget: c.budgets.Members,
	}
}

var migrations = map[string]group.Migration{
	"bidirectional": group.Bidirectional, "upgrade": group.OnlyUpgrade, "downgrade": group.OnlyDowngrade, "disabled": group.Disabled,
}

func (c *coordination) offsetsRetention() time.Duration {
	return time.Duration(min(c.topics.Live().View().Long("offsets.retention.minutes"), maxMinutes)) * time.Minute
}

// maxMinutes is the most that a time.Duration holds.
const maxMinutes = int64(math.MaxInt64 / time.Minute)

func (c *coordination) groupSettings(id string) group.Settings {
	v, own := c.topics.Live().View(), c.topics.Store().Image().GroupSettings[id]
	return group.Settings{
		Session: groupMillis(v, own, "consumer.session.timeout.ms"), Heartbeat: groupMillis(v, own, "consumer.heartbeat.interval.ms"),
	}
}

func groupMillis(v *config.View, own map[string]string, key string) time.Duration {
	return time.Duration(v.Group(own, key).Num) * time.Millisecond
}
