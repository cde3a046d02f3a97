package group

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Migration is group.consumer.migration.policy: the directions in which a non-empty group may change protocol. An empty
// group always may.
type Migration uint8

// The policies, with Kafka's names.
const (
	Bidirectional Migration = iota
	OnlyUpgrade
	OnlyDowngrade
	Disabled
)

// upgraded returns the consumer group that the classic group would become, and its records, without modifying c.
// Errors: ErrNotFound if the upgrade is not allowed; ErrNotAvailable during a rebalance.
func (c *core) upgraded(now time.Time) (*consumer.Group, []consumer.Record, error) {
	g := c.classic
	limits := c.limits.consumers()
	no := func(why string) error {
		return fmt.Errorf("%w: %q is not a consumer group: %s", ErrNotFound, c.id, why)
	}
	switch {
	case g.State() == Empty:
		fresh, records := consumer.FromClassic(limits, now, int32(g.rebalance.generation), nil)
		return fresh, records, nil
	case c.limits.Migration != Bidirectional && c.limits.Migration != OnlyUpgrade:
		return nil, nil, no("it has classic members and group.consumer.migration.policy disables the upgrade")
	case g.rebalance.protocolType != ConsumerType:
		return nil, nil, no("its members are not consumers")
	case c.limits.ConsumerMaxSize > 0 && len(g.members.order) > c.limits.ConsumerMaxSize:
		return nil, nil, no("it has more members than group.consumer.max.size")
	case g.State() != Stable:
		return nil, nil, fmt.Errorf("%w: %q is rebalancing", ErrNotAvailable, c.id)
	}
	image := c.limits.image()
	members := make([]consumer.ClassicMember, len(g.members.order))
	for i, m := range g.members.order {
		j, err := parseClassicJoin(image, m.Identity, m.protocolsPreferring(g.rebalance.protocol))
		assigned, err2 := parseAssignment(m.assignment)
		if err != nil || err2 != nil {
			return nil, nil, no("its members' metadata cannot be parsed")
		}
		j.ClientID, j.ClientHost, j.Session, j.Rebalance = m.clientID, m.clientHost, m.sessionTimeout, m.rebalanceTimeout
		members[i] = consumer.ClassicMember{ClassicJoin: j, Assigned: withTopicIDs(image, assigned)}
	}
	made, records := consumer.FromClassic(limits, now, int32(g.rebalance.generation), members)
	return made, records, nil
}

// parseClassicJoin parses the metadata of a consumer's first protocol. Errors: errEmbedded.
func parseClassicJoin(image *consumer.Image, ident Identity, protocols []Protocol) (consumer.ClassicJoin, error) {
	j := consumer.ClassicJoin{Member: ident.Member, Instance: ident.Instance}
	if len(protocols) == 0 {
		return j, fmt.Errorf("%w: no protocols", errEmbedded)
	}
	s, err := parseSubscription(protocols[0].Metadata)
	if err != nil {
		return j, err
	}
	j.Rack, j.Topics, j.Owned = s.rack, s.topics, withTopicIDs(image, s.owned)
	for _, p := range protocols {
		j.Protocols = append(j.Protocols, record.ClassicProtocol(p))
	}
	return j, nil
}

// withTopicIDs converts topic names to IDs and drops the partitions that do not exist.
func withTopicIDs(image *consumer.Image, all []TopicPartition) (out []consumer.TopicPartition) {
	for _, tp := range all {
		if t, ok := image.Topic(tp.Topic); ok && tp.Partition >= 0 && tp.Partition < t.Partitions {
			out = append(out, consumer.TopicPartition{Topic: t.ID, Partition: tp.Partition})
		}
	}
	return out
}

// encodeAssignment encodes an assignment in the embedded consumer protocol, in the version of the member's metadata.
func encodeAssignment(image *consumer.Image, all []consumer.TopicPartition, metadata []byte) []byte {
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

// downgrade converts a consumer group to a classic group if only classic members remain, and starts a rebalance. Until
// a member rejoins, it may commit with its member epoch. The record stores a higher generation, so the members also
// rejoin if the coordinator fails over meanwhile.
func (c *core) downgrade(now time.Time) []keyValue {
	members := c.consumer.ClassicMembers()
	if len(members) == 0 || c.limits.Migration == OnlyUpgrade || c.limits.Migration == Disabled || len(members) > c.limits.MaxSize {
		return nil
	}
	image := c.limits.image()
	v := &record.ClassicValue{ProtocolType: ConsumerType, Generation: c.consumer.Epoch(), Leader: members[0].Member,
		StateMs: c.limits.wall(now).UnixMilli()}
	v.Protocol = commonProtocol(members)
	for _, m := range members {
		i := slices.IndexFunc(m.Protocols, func(p record.ClassicProtocol) bool { return p.Name == v.Protocol })
		if i < 0 {
			return nil // unreachable: a join requires a protocol in common with the other members
		}
		v.Members = append(v.Members, record.ClassicMember{
			ID: m.Member, Instance: m.Instance, ClientID: m.ClientID, ClientHost: m.ClientHost, RebalanceMs: millis(m.Rebalance),
			SessionMs: millis(m.Session), Subscription: m.Protocols[i].Metadata,
			Assignment: encodeAssignment(image, m.Assigned, m.Protocols[i].Metadata),
		})
	}
	kvs := append(c.keyValues(c.consumer.Tombstones()), keyValue{c.key(record.Classic), v})
	c.consumer, c.classic = nil, Restore(*c.limits, now, v)
	for _, m := range members {
		back := c.classic.members.byID[m.Member]
		back.protocols, back.epoch = nil, Generation(m.Epoch)
		for _, p := range m.Protocols {
			back.protocols = append(back.protocols, Protocol(p))
		}
	}
	// no request is parked, so there are no effects
	c.classic.rebalance.prepare("the last member of the consumer protocol is gone; the group returns to the classic protocol")
	return kvs
}

// commonProtocol returns the first member's most preferred protocol that all members support.
func commonProtocol(members []consumer.ClassicMember) string {
	for _, p := range members[0].Protocols {
		if !slices.ContainsFunc(members, func(m consumer.ClassicMember) bool {
			return !slices.ContainsFunc(m.Protocols, func(q record.ClassicProtocol) bool { return q.Name == p.Name })
		}) {
			return p.Name
		}
	}
	return ""
}

// heartbeat handles a consumer-protocol heartbeat, upgrading the group first if needed.
func (c *core) heartbeat(now time.Time, h consumer.Heartbeat) (consumer.Result, []keyValue, error) {
	if c.share != nil {
		return consumer.Result{}, nil, fmt.Errorf("%w: %q is a share group", ErrNotFound, c.id)
	}
	if err := c.admitHeartbeat(Identity{h.Member, h.Instance}, h.Holder, h.Epoch, h.Bytes()+consumer.BytesOfRegex(c.consumer, h)); err != nil {
		return consumer.Result{}, nil, err
	}
	if c.consumer != nil {
		a, records, err := c.consumer.Heartbeat(now, c.limits.image(), h)
		kvs := c.keyValues(records)
		if h.Epoch < 0 && err == nil {
			kvs = append(kvs, c.downgrade(now)...)
		}
		return a, kvs, err
	}
	if h.Epoch != consumer.JoinEpoch {
		return consumer.Result{}, nil, fmt.Errorf("%w: %q is not a consumer group", ErrNotFound, c.id)
	}
	g, records, err := c.upgraded(now)
	if err != nil {
		return consumer.Result{}, nil, err
	}
	a, more, err := g.Heartbeat(now, c.limits.image(), h)
	if err != nil {
		return a, nil, err // the classic group is unchanged
	}
	kvs := append(c.tombstones(), c.keyValues(append(records, more...))...)
	c.classic, c.consumer = nil, g
	return a, kvs, nil
}

// stepConsumer applies a classic-protocol event to a consumer group.
func (c *core) stepConsumer(now time.Time, ev Event) (fx []Effect, kvs []keyValue) {
	switch ev := ev.(type) {
	case Join:
		return c.joinConsumer(now, ev)
	case Sync:
		return []Effect{{ev.Ticket, c.syncConsumer(now, ev)}}, nil
	case Heartbeat:
		records, err := c.consumer.ClassicHeartbeat(now, c.limits.image(), ev.Identity.Member, ev.Identity.Instance, int32(ev.Generation))
		return []Effect{{ev.Ticket, ErrResult{err}}}, c.keyValues(records)
	case Leave:
		errs := make([]error, len(ev.Members))
		for i, ident := range ev.Members {
			var records []consumer.Record
			records, errs[i] = c.consumer.Leave(now, ident.Member, ident.Instance, ev.reason(i))
			kvs = append(kvs, c.keyValues(records)...)
		}
		return []Effect{{ev.Ticket, LeaveResult{errs}}}, append(kvs, c.downgrade(now)...)
	case Tick:
		kvs = c.keyValues(c.consumer.Tick(now))
		if len(kvs) > 0 {
			kvs = append(kvs, c.downgrade(now)...)
		}
		return nil, kvs
	}
	panic(fmt.Sprintf("group: event %T of a consumer group", ev))
}

// joinConsumer adds a classic consumer to a consumer group. An empty group converts to a classic group instead.
func (c *core) joinConsumer(now time.Time, j Join) (fx []Effect, kvs []keyValue) {
	if c.consumer.Len() == 0 {
		kvs = c.tombstones()
		g := New(*c.limits)
		g.rebalance.generation = Generation(c.consumer.Epoch()) // G2
		c.consumer, c.classic = nil, g
		return g.Step(now, j), kvs
	}
	a := JoinResult{Generation: NoGeneration, Member: j.Identity.Member}
	ident, err := parseClassicJoin(c.limits.image(), j.Identity, j.Protocols)
	session := c.limits.checkSession(j.SessionTimeout)
	switch {
	case session != nil:
		a.Err = session
	case j.ProtocolType != ConsumerType || err != nil:
		a.Err = fmt.Errorf("%w: type %q cannot join a consumer group", ErrInconsistentProtocol, j.ProtocolType)
	case j.Identity == Identity{} && j.RequireKnownID:
		a.Err, a.Member = ErrMemberIDRequired, j.NewID
	}
	if a.Err != nil {
		return []Effect{{j.Ticket, a}}, nil
	}
	ident.NewID, ident.ClientID, ident.ClientHost, ident.Session, ident.Rebalance = j.NewID, j.ClientID, j.ClientHost,
		j.SessionTimeout, j.RebalanceTimeout
	joined, records, err := c.consumer.Join(now, c.limits.image(), ident)
	kvs = c.keyValues(records)
	a.Err = err
	if err == nil {
		if back := c.downgrade(now); len(back) > 0 { // it replaced the last consumer-protocol member, which was static
			j.Identity.Member = joined.Member
			return c.classic.Step(now, j), append(kvs, back...)
		}
		a = JoinResult{Generation: Generation(joined.Epoch), ProtocolType: ConsumerType, Protocol: joined.Protocol, Member: joined.Member}
	}
	return []Effect{{j.Ticket, a}}, kvs
}

func (c *core) syncConsumer(now time.Time, s Sync) SyncResult {
	assigned, metadata, name, err := c.consumer.Sync(now, s.Identity.Member, s.Identity.Instance, int32(s.Generation),
		s.ProtocolType, s.Protocol)
	if err != nil {
		return SyncResult{Err: err}
	}
	return SyncResult{ProtocolType: ConsumerType, Protocol: name, Assignment: encodeAssignment(c.limits.image(), assigned, metadata)}
}
