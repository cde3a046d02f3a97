package group

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
)

// core is a group of any type, and converts between classic and consumer groups. Like the state machines it is pure:
// time is a parameter, and it returns effects and records. Topic metadata comes from Limits.Topics.
type core struct {
	id         string
	holder     string // to which the budgets are charged: that of the last join, or heartbeat of the newer protocols
	limits     *Limits
	classic    *Group // exactly one of classic, consumer and share is set
	consumer   *consumer.Group
	share      *share.Group
	emptySince time.Time // when a consumer group's last member left; zero if it has members
	peakSize   int       // the most members that it has had under this coordinator

	reported       phase              // as of the last call of transitions
	rebalanceBegan time.Time          // of the rebalance in progress
	warned         *loglimit.Interval // by tooLarge; nil until then
}

// updateEmptySince tracks when a consumer group became empty, which consumer.Group does not record.
func (c *core) updateEmptySince(now time.Time) {
	switch {
	case c.consumer == nil || c.consumer.Len() > 0:
		c.emptySince = time.Time{}
	case c.emptySince.IsZero():
		c.emptySince = now
	}
}

// step applies a classic-protocol event or a Tick.
func (c *core) step(now time.Time, ev Event) ([]Effect, []keyValue) {
	if c.share != nil {
		return c.stepShare(now, ev)
	}
	if c.consumer != nil {
		return c.stepConsumer(now, ev)
	}
	return c.classic.Step(now, ev), nil
}

// deadline returns when the next Tick is due.
func (c *core) deadline() (at time.Time, ok bool) {
	if c.share != nil {
		return c.share.Deadline()
	}
	if c.consumer != nil {
		return c.consumer.Deadline()
	}
	return c.classic.Deadline()
}

// state returns Kafka's name for the group's state.
func (c *core) state() string {
	if c.share != nil {
		return c.share.State()
	}
	if c.consumer != nil {
		return string(c.consumer.State())
	}
	return c.classic.State().String()
}

// empty reports whether the group has no members.
func (c *core) empty() bool {
	if c.share != nil {
		return c.share.Len() == 0
	}
	if c.consumer != nil {
		return c.consumer.Len() == 0
	}
	return c.classic.State() == Empty
}

// noPendingMembers reports whether no client holds a member ID that it has yet to join with (KIP-394).
func (c *core) noPendingMembers() bool {
	return c.classic == nil || len(c.classic.members.pending) == 0
}

// unused reports whether the group is empty and has never had a generation.
func (c *core) unused() bool {
	return c.classic != nil && c.classic.State() == Empty && c.classic.rebalance.generation == 0
}

// key returns the group's record key of a kind that has no name.
func (c *core) key(kind record.Kind) record.Key { return record.Key{Kind: kind, Group: c.id} }

// keyValues adds the group ID to the records of a consumer or share group.
func (c *core) keyValues(records []consumer.Record) []keyValue {
	out := make([]keyValue, len(records))
	for i, r := range records {
		r.Key.Group = c.id
		out[i] = keyValue{r.Key, r.Value}
	}
	return out
}

// tombstones returns the records that delete the group. As in Kafka, a classic group without a generation has none.
func (c *core) tombstones() []keyValue {
	switch {
	case c.share != nil:
		return c.keyValues(c.share.Tombstones())
	case c.consumer != nil:
		return c.keyValues(c.consumer.Tombstones())
	case c.classic.rebalance.generation == 0:
		return nil
	}
	return []keyValue{{key: c.key(record.Classic)}}
}

// checkCommit validates an offset commit against the group's membership.
func (c *core) checkCommit(now time.Time, r CommitRequest) error {
	if c.share != nil {
		return fmt.Errorf("%w: %q is a share group, which has no committed offsets", ErrNotFound, c.id)
	}
	if c.consumer != nil {
		return checkConsumerCommit(c.consumer, c.limits.image(), r)
	}
	fx := c.classic.Step(now, Commit{1, r.Identity, r.Generation, r.Producer != nil})
	return fx[0].Result.(ErrResult).Err
}

// checkConsumerCommit follows Kafka's ConsumerGroup.validateOffsetCommit.
func checkConsumerCommit(g *consumer.Group, image *consumer.Image, r CommitRequest) error {
	switch {
	case r.Generation < 0 && g.Len() == 0:
		return nil
	case r.Generation < 0 && r.Producer != nil && r.Identity == Identity{}:
		return nil
	}
	m, err := g.Member(r.Identity.Member)
	switch {
	case err != nil:
		return err
	case r.Producer == nil && !r.Epochs && !m.IsClassic():
		return fmt.Errorf("%w: members of a consumer group must use OffsetCommit v9 or later", ErrUnsupportedVersion)
	}
	all := make([]consumer.TopicPartition, len(r.Offsets))
	for i, o := range r.Offsets {
		t, _ := image.Topic(o.Topic) // a deleted topic gets the zero ID, which is assigned to no member
		all[i] = consumer.TopicPartition{Topic: t.ID, Partition: o.Partition}
	}
	return m.CheckCommit(int32(r.Generation), all)
}

// checkFetch validates an offset fetch. A classic group accepts every fetch.
func (c *core) checkFetch(member string, epoch Generation) error {
	if c.consumer == nil {
		return nil
	}
	m, err := c.consumer.Member(member)
	if err != nil {
		return err
	}
	return m.CheckFetch(int32(epoch))
}

// subscription returns a predicate for the group's subscribed topics. known is false if the members are not consumers,
// since their metadata is opaque. As in Kafka, a consumer with unparsable metadata counts as subscribed to every topic.
func (c *core) subscription() (subscribed func(topic string) bool, known bool) {
	if c.consumer != nil {
		return c.consumer.IsSubscribed, true
	}
	g := c.classic
	if len(g.members.order) == 0 {
		return func(string) bool { return false }, true
	}
	if g.rebalance.protocolType != ConsumerType {
		return nil, false
	}
	topics := map[string]bool{}
	for _, m := range g.members.order {
		for _, p := range m.protocols {
			if g.rebalance.protocol != "" && p.Name != g.rebalance.protocol {
				continue
			}
			s, err := parseSubscription(p.Metadata)
			if err != nil {
				return func(string) bool { return true }, true
			}
			for _, t := range s.topics {
				topics[t] = true
			}
		}
	}
	return func(t string) bool { return topics[t] }, true
}

// expiry returns the group's offset expiration rule: when retention starts (zero means at each commit) and which topics
// are exempt. canExpire is false if no offset expires.
func (c *core) expiry() (since time.Time, subscribed func(string) bool, canExpire bool) {
	if c.share != nil {
		return time.Time{}, nil, c.share.Partitions.Empty() // an idle queue keeps its position
	}
	if c.consumer != nil {
		return c.emptySince, c.consumer.IsSubscribed, true
	}
	r := &c.classic.rebalance
	switch {
	case r.state == Empty && r.protocolType != "":
		return r.since, nil, true
	case r.state == Empty:
		return time.Time{}, nil, true
	case r.state == Stable && r.protocolType == ConsumerType:
		subscribed, canExpire = c.subscription()
		return time.Time{}, subscribed, canExpire
	}
	return time.Time{}, nil, false
}
