package group

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
	"github.com/streambus/streambus/broker/internal/group/record"
)

// Migration says which way a group with members may go between the protocols (group.consumer.migration.policy). An empty one always may.
type Migration uint8

// The policies, as Kafka names them.
const (
	Bidirectional Migration = iota
	OnlyUpgrade
	OnlyDowngrade
	Disabled
)

// upgraded makes the consumer group that a classic one becomes, with its records. Nothing is changed.
// Errors: ErrNotFound where it may not be; ErrNotAvailable in the middle of a rebalance, which soon ends.
func (c *core) upgraded(now time.Time) (*consumer.Group, []consumer.Record, error) {
	g := c.classic
	limits := c.limits.consumers()
	no := func(why string) error { return fmt.Errorf("%w: %q is no consumer group: %s", ErrNotFound, c.id, why) }
	switch {
	case g.State() == Empty:
		fresh, records := consumer.FromClassic(limits, now, int32(g.rebalance.generation), nil)
		return fresh, records, nil
	case c.limits.Migration != Bidirectional && c.limits.Migration != OnlyUpgrade:
		return nil, nil, no("it has members of the classic protocol, and the upgrade is disabled")
	case g.rebalance.protocolType != ConsumerType:
		return nil, nil, no("its members are no consumers")
	case c.limits.ConsumerMaxSize > 0 && len(g.members.order) > c.limits.ConsumerMaxSize:
		return nil, nil, no("it has more members than a consumer group may")
	case g.State() != Stable:
		return nil, nil, fmt.Errorf("%w: %q is rebalancing", ErrNotAvailable, c.id)
	}
	image := c.limits.image()
	members := make([]consumer.ClassicMember, len(g.members.order))
	for i, m := range g.members.order {
		j, err := joinOf(image, m.Identity, m.ordered(g.rebalance.protocol))
		assigned, err2 := parseAssignment(m.assignment)
		if err != nil || err2 != nil {
			return nil, nil, no("what its members say of themselves cannot be read")
		}
		j.ClientID, j.ClientHost, j.Session, j.Rebalance = m.clientID, m.clientHost, m.sessionTimeout, m.rebalanceTimeout
		members[i] = consumer.ClassicMember{ClassicJoin: j, Assigned: byID(image, assigned)}
	}
	made, records := consumer.FromClassic(limits, now, int32(g.rebalance.generation), members)
	return made, records, nil
}

// joinOf reads what a consumer says in the metadata for its first protocol. Errors: errEmbedded.
func joinOf(image *consumer.Image, who Identity, protocols []Protocol) (consumer.ClassicJoin, error) {
	j := consumer.ClassicJoin{Member: who.Member, Instance: who.Instance}
	if len(protocols) == 0 {
		return j, fmt.Errorf("%w: no protocols", errEmbedded)
	}
	s, err := parseSubscription(protocols[0].Metadata)
	if err != nil {
		return j, err
	}
	j.Rack, j.Topics, j.Owned = s.rack, s.topics, byID(image, s.owned)
	for _, p := range protocols {
		j.Protocols = append(j.Protocols, record.ClassicProtocol(p))
	}
	return j, nil
}

// byID gives the ids of the topics that exist.
func byID(image *consumer.Image, all []TopicPartition) (out []consumer.TopicPartition) {
	for _, tp := range all {
		if t, ok := image.Topic(tp.Topic); ok && tp.Partition >= 0 && tp.Partition < t.Partitions {
			out = append(out, consumer.TopicPartition{Topic: t.ID, Partition: tp.Partition})
		}
	}
	return out
}

// embed writes an assignment as the consumer protocol has it (embedded.go), in the version of a member's metadata.
func embed(image *consumer.Image, all []consumer.TopicPartition, metadata []byte) []byte {
	version := uint16(0)
	if len(metadata) >= 2 {
		version = min(binary.BigEndian.Uint16(metadata), 3)
	}
	topics := map[string][]int32{}
	for _, tp := range all {
		if name, ok := image.Name(tp.Topic); ok {
			topics[name] = append(topics[name], tp.Partition)
		}
	}
	b := binary.BigEndian.AppendUint16(nil, version)
	b = binary.BigEndian.AppendUint32(b, uint32(len(topics)))
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		b = binary.BigEndian.AppendUint16(b, uint16(len(name)))
		b = append(b, name...)
		b = binary.BigEndian.AppendUint32(b, uint32(len(topics[name])))
		for _, p := range topics[name] {
			b = binary.BigEndian.AppendUint32(b, uint32(p))
		}
	}
	return binary.BigEndian.AppendUint32(b, 0xffffffff) // no user data
}

// downgrade makes a consumer group classic again when the last member of the new protocol has gone and others are left. They go on in a
// rebalance: until they have joined, each may commit by the epoch that it was told. The record has a higher one, so that they join again, too, if another
// coordinator takes over meanwhile.
func (c *core) downgrade(now time.Time) []pair {
	members := c.consumer.Classics()
	if len(members) == 0 || c.limits.Migration == OnlyUpgrade || c.limits.Migration == Disabled || len(members) > c.limits.MaxSize {
		return nil
	}
	image := c.limits.image()
	v := &record.ClassicValue{ProtocolType: ConsumerType, Generation: c.consumer.Epoch(), Leader: members[0].Member, StateMs: c.limits.wall(now).UnixMilli()}
	v.Protocol = common(members)
	for _, m := range members {
		i := slices.IndexFunc(m.Protocols, func(p record.ClassicProtocol) bool { return p.Name == v.Protocol })
		if i < 0 {
			return nil // the core lets nobody in who has no protocol in common with the others
		}
		v.Members = append(v.Members, record.ClassicMember{
			ID: m.Member, Instance: m.Instance, ClientID: m.ClientID, ClientHost: m.ClientHost, RebalanceMs: millis(m.Rebalance),
			SessionMs: millis(m.Session), Subscription: m.Protocols[i].Metadata, Assignment: embed(image, m.Assigned, m.Protocols[i].Metadata),
		})
	}
	pairs := append(c.pairs(c.consumer.Tombstones()), pair{c.key(record.Classic), v})
	c.consumer, c.classic = nil, Restore(*c.limits, now, v)
	for _, m := range members {
		back := c.classic.members.byID[m.Member]
		back.protocols, back.epoch = nil, Generation(m.Epoch)
		for _, p := range m.Protocols {
			back.protocols = append(back.protocols, Protocol(p))
		}
	}
	c.classic.rebalance.prepare("the last member of the consumer protocol is gone; the group returns to the classic protocol") // nobody waits for anything, so there are no effects
	return pairs
}

// common is the first protocol of the first member that all have.
func common(members []consumer.ClassicMember) string {
	for _, p := range members[0].Protocols {
		if !slices.ContainsFunc(members, func(m consumer.ClassicMember) bool {
			return !slices.ContainsFunc(m.Protocols, func(q record.ClassicProtocol) bool { return q.Name == p.Name })
		}) {
			return p.Name
		}
	}
	return ""
}
