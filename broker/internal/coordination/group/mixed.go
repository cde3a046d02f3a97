package group

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// heartbeat handles a consumer-protocol heartbeat, upgrading the group first if needed.
func (c *core) heartbeat(now time.Time, h consumer.Heartbeat) (consumer.Result, []keyValue, error) {
	if c.share != nil {
		return consumer.Result{}, nil, fmt.Errorf("%w: %q is a share group", ErrNotFound, c.id)
	}
	if err := c.admitHeartbeat(Identity{h.Member, h.Instance}, h.Epoch, h.Bytes()); err != nil {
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
	if a.Err = err; err == nil {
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
