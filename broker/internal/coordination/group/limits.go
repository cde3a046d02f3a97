package group

import (
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
)

// Limits configure a Coordinator. A zero value selects the default shown.
type Limits struct {
	MinSession   time.Duration // default 6 s
	MaxSession   time.Duration // default 30 min
	MaxSize      int           // default 2^31-1
	InitialDelay time.Duration // how long the first rebalance waits for more members; 0 does not wait

	// Consumer groups (KIP-848).
	ConsumerMaxSize int                         // group.consumer.max.size; default 2^31-1
	Assignors       []string                    // group.consumer.assignors: the first is the default; default uniform, range
	Migration       Migration                   // group.consumer.migration.policy
	Settings        func(group string) Settings // per-group settings; nil uses the defaults; must not block
	Topics          func() *consumer.Image      // the current metadata of all topics; nil means no topics; must not block

	// Share groups (KIP-932).
	ShareMaxSize  int                             // group.share.max.size; default 200
	ShareSettings func(group string) Settings     // like Settings
	Brokers       func(topic consumer.ID) []int32 // see share.Topics; must not block

	Retention     func() time.Duration // offsets.retention.minutes; default 7 days, negative never expires; must not block
	CheckInterval time.Duration        // offsets.retention.check.interval.ms; default 10 min

	CommitTimeout time.Duration // how long a response waits for replication; 0 waits indefinitely

	// MaxBatchBytes returns the largest batch that the log accepts; nil: any. It must not block.
	MaxBatchBytes func() int

	Log *RebalanceLog // nil: rebalances are not logged

	// Budget limits the memory of groups, members and offsets. nil: no limit.
	Budget *memory.State

	// Clock dates the states, and expires offsets; nil dates by the time of the step. Session and rebalance timeouts ignore it.
	Clock clock.Clock

	Leaders Leaders      // nil: offsets are never rewound
	Logger  *slog.Logger // required with Leaders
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
	if l.ShareMaxSize == 0 {
		l.ShareMaxSize = 200
	}
	if l.Retention == nil {
		l.Retention = func() time.Duration { return 7 * 24 * time.Hour }
	}
	if l.MaxBatchBytes == nil {
		l.MaxBatchBytes = func() int { return math.MaxInt }
	}
	if l.CheckInterval == 0 {
		l.CheckInterval = 10 * time.Minute
	}
}

// checkSession validates a session timeout. Errors: ErrInvalidSession.
func (l *Limits) checkSession(d time.Duration) error {
	if d < l.MinSession || d > l.MaxSession {
		return fmt.Errorf("%w: %v is not between %v and %v", ErrInvalidSession, d, l.MinSession, l.MaxSession)
	}
	return nil
}

// wall returns the wall-clock time of a step.
func (l *Limits) wall(step time.Time) time.Time {
	if l.Clock == nil {
		return step
	}
	return l.Clock.Stamp()
}

// Settings are the group configs of one consumer or share group. A zero value selects the default shown.
type Settings struct {
	Session    time.Duration // consumer.session.timeout.ms; default 45 s
	Heartbeat  time.Duration // consumer.heartbeat.interval.ms; default 5 s
	Assignment time.Duration // consumer.assignment.interval.ms; 0 assigns after every change
}

func (l *Limits) consumers() consumer.Limits {
	return consumer.Limits{MaxSize: l.ConsumerMaxSize, Assignors: l.Assignors}
}

// settings returns a consumer group's settings.
func (l *Limits) settings(id string) Settings { return withDefaults(l.Settings, id) }

// withDefaults returns a group's settings with defaults applied. lookup may be nil.
func withDefaults(lookup func(group string) Settings, id string) (s Settings) {
	if lookup != nil {
		s = lookup(id)
	}
	if s.Session == 0 {
		s.Session = 45 * time.Second
	}
	if s.Heartbeat == 0 {
		s.Heartbeat = 5 * time.Second
	}
	return s
}

// noTopics is the image used when Limits.Topics is nil.
var noTopics = consumer.NewImage(1, nil)

// image returns the current topic metadata.
func (l *Limits) image() *consumer.Image {
	if l.Topics == nil {
		return noTopics
	}
	return l.Topics()
}

func (l *Limits) shareTimeouts(id string) share.Timeouts {
	s := withDefaults(l.ShareSettings, id)
	return share.Timeouts{Session: s.Session, Interval: s.Heartbeat}
}

func (l *Limits) shareTopics() share.Topics {
	return share.Topics{Image: l.image(), Brokers: l.Brokers}
}
