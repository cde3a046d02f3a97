package group

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
)

// Limits bound what members may ask for. Zero values mean the defaults given.
type Limits struct {
	MinSession   time.Duration // default 6 s
	MaxSession   time.Duration // default 30 min
	MaxSize      int           // default 2^31-1
	InitialDelay time.Duration // how long the first rebalance waits for more members; 0 is not at all

	// Of consumer groups (KIP-848).
	ConsumerMaxSize int                         // group.consumer.max.size; default 2^31-1
	Assignors       []string                    // group.consumer.assignors: the first is the default; default uniform, range
	Migration       Migration                   // group.consumer.migration.policy
	Settings        func(group string) Settings // a group's own settings; nil: the defaults. It must not block
	Topics          func() *consumer.Image      // the topics that there are now, all of them; nil: none. It must not block

	Retention     time.Duration // offsets.retention.minutes: how long offsets outlive their group; default 7 days, negative is for ever
	CheckInterval time.Duration // offsets.retention.check.interval.ms; default 10 min

	Patience time.Duration // how long an answer waits for other brokers to have what it depends on; 0: there are none, and it waits

	Log *RebalanceLog // nil: rebalances are not logged

	// Now is the wall clock, for when a group came into its state; nil: the time of the step. Sessions and rebalances do not follow it.
	// Steady is the time by which offsets expire, and should not jump as Now may; default Now.
	Now, Steady func() time.Time
}

func (l *Limits) defaults() {
	if l.MinSession == 0 {
		l.MinSession = 6 * time.Second
	}
	if l.MaxSession == 0 {
		l.MaxSession = 30 * time.Minute
	}
	if l.MaxSize == 0 {
		l.MaxSize = 1<<31 - 1
	}
	if l.Retention == 0 {
		l.Retention = 7 * 24 * time.Hour
	}
	if l.CheckInterval == 0 {
		l.CheckInterval = 10 * time.Minute
	}
	if l.Steady == nil {
		l.Steady = func() time.Time { return l.wall(time.Now()) }
	}
}

// checkSession refuses a session timeout that members may not ask for. Errors: ErrInvalidSession.
func (l *Limits) checkSession(d time.Duration) error {
	if d < l.MinSession || d > l.MaxSession {
		return fmt.Errorf("%w: %v is not within %v and %v", ErrInvalidSession, d, l.MinSession, l.MaxSession)
	}
	return nil
}

// wall is the wall clock's time at a step.
func (l *Limits) wall(step time.Time) time.Time {
	if l.Now == nil {
		return step
	}
	return l.Now()
}

// Settings are those of one consumer group (KIP-848, group configs). Zero values mean the defaults given.
type Settings struct {
	Session   time.Duration // consumer.session.timeout.ms; default 45 s
	Heartbeat time.Duration // consumer.heartbeat.interval.ms, that members are told; default 5 s
}

func (l *Limits) consumers() consumer.Limits {
	return consumer.Limits{MaxSize: l.ConsumerMaxSize, Assignors: l.Assignors}
}

// settings are those that a group has.
func (l *Limits) settings(id string) (s Settings) {
	if l.Settings != nil {
		s = l.Settings(id)
	}
	if s.Session == 0 {
		s.Session = 45 * time.Second
	}
	if s.Heartbeat == 0 {
		s.Heartbeat = 5 * time.Second
	}
	return s
}

// noTopics is what a Coordinator sees that was given no topics.
var noTopics = consumer.NewImage(1, nil)

// image is the topics that there are.
func (l *Limits) image() *consumer.Image {
	if l.Topics == nil {
		return noTopics
	}
	return l.Topics()
}
