package group

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/group/record"
)

// core is a group of either protocol, and goes from the one to the other. It is as pure as both are: time is a parameter, and what was
// decided comes back as effects and records. The topics are what Limits.Topics gives.
type core struct {
	id       string
	limits   *Limits
	classic  *Group          // a group of the classic protocol, or
	consumer *consumer.Group // a consumer group: one of them is nil
	left     time.Time       // when the last member of a consumer group left; zero: it has some

	reported       phase     // as transitions saw it last
	rebalanceBegan time.Time // of the rebalance in progress
}

// noteLeft notes since when a consumer group is empty, which it does not know itself.
func (c *core) noteLeft(now time.Time) {
	switch {
	case c.consumer == nil || c.consumer.Len() > 0:
		c.left = time.Time{}
	case c.left.IsZero():
		c.left = now
	}
}

// step takes one event of the classic protocol, or a Tick.
func (c *core) step(now time.Time, ev Event) ([]Effect, []pair) {
	if c.consumer != nil {
		return c.stepConsumer(now, ev)
	}
	return c.classic.Step(now, ev), nil
}

// deadline is when the group next wants a Tick.
func (c *core) deadline() (at time.Time, ok bool) {
	if c.consumer != nil {
		return c.consumer.Deadline()
	}
	return c.classic.Deadline()
}

// state is the state that the group is in, as Kafka names it.
func (c *core) state() string {
	if c.consumer != nil {
		return string(c.consumer.State())
	}
	return c.classic.State().String()
}

// empty says that the group has no members.
func (c *core) empty() bool {
	if c.consumer != nil {
		return c.consumer.Len() == 0
	}
	return c.classic.State() == Empty
}

// idle says that nobody is about to come in.
func (c *core) idle() bool { return c.consumer != nil || len(c.classic.members.pending) == 0 }

// unused says that the group is empty and never had a generation.
func (c *core) unused() bool {
	return c.classic != nil && c.classic.State() == Empty && c.classic.rebalance.generation == 0
}

// key is a record's key without a name.
func (c *core) key(kind record.Kind) record.Key { return record.Key{Kind: kind, Group: c.id} }

// pairs are the records of a consumer group, with the group's name.
func (c *core) pairs(records []consumer.Record) []pair {
	out := make([]pair, len(records))
	for i, r := range records {
		r.Key.Group = c.id
		out[i] = pair{r.Key, r.Value}
	}
	return out
}

// tombstones are the records that take the group out. A classic one without a generation has none to take out, as in Kafka.
func (c *core) tombstones() []pair {
	switch {
	case c.consumer != nil:
		return c.pairs(c.consumer.Tombstones())
	case c.classic.rebalance.generation == 0:
		return nil
	}
	return []pair{{key: c.key(record.Classic)}}
}

// mayCommit asks the group.
func (c *core) mayCommit(now time.Time, r CommitRequest) error {
	if c.consumer != nil {
		return mayCommitConsumer(c.consumer, c.limits.image(), r)
	}
	fx := c.classic.Step(now, Commit{1, r.Who, r.Generation, r.Producer != nil})
	return fx[0].Answer.(ErrAnswer).Err
}

// mayCommitConsumer follows Kafka's ConsumerGroup.validateOffsetCommit.
func mayCommitConsumer(g *consumer.Group, image *consumer.Image, r CommitRequest) error {
	switch {
	case r.Generation < 0 && g.Len() == 0:
		return nil
	case r.Generation < 0 && r.Producer != nil && r.Who == Identity{}:
		return nil
	}
	m, err := g.Member(r.Who.Member)
	switch {
	case err != nil:
		return err
	case r.Producer == nil && !r.Epochs && !m.SpeaksClassic():
		return fmt.Errorf("%w: a member of a consumer group commits by version 9 or later", ErrUnsupportedVersion)
	}
	all := make([]consumer.TopicPartition, len(r.Offsets))
	for i, o := range r.Offsets {
		t, _ := image.Topic(o.Topic) // one that is gone was assigned to nobody
		all[i] = consumer.TopicPartition{Topic: t.ID, Partition: o.Partition}
	}
	return m.MayCommit(int32(r.Generation), all)
}

// mayFetch asks the group. Those of the classic protocol let everybody see.
func (c *core) mayFetch(member string, epoch Generation) error {
	if c.consumer == nil {
		return nil
	}
	m, err := c.consumer.Member(member)
	if err != nil {
		return err
	}
	return m.MayFetch(int32(epoch))
}

// subscription says which topics the members of the group read. known is false where members are no consumers: their metadata are their
// own. A consumer whose metadata cannot be read is taken to read everything, as in Kafka.
func (c *core) subscription() (reads func(topic string) bool, known bool) {
	if c.consumer != nil {
		return c.consumer.Reads, true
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

// expiry says how the group's offsets expire: since when they count, zero for when each was committed, and which topics they do not
// expire for. may is false where none do.
func (c *core) expiry() (since time.Time, reads func(string) bool, may bool) {
	if c.consumer != nil {
		return c.left, c.consumer.Reads, true
	}
	r := &c.classic.rebalance
	switch {
	case r.state == Empty && r.protocolType != "":
		return r.since, nil, true
	case r.state == Empty:
		return time.Time{}, nil, true
	case r.state == Stable && r.protocolType == ConsumerType:
		reads, may = c.subscription()
		return time.Time{}, reads, may
	}
	return time.Time{}, nil, false
}
