package group

import (
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// save emits the group's record. As in Kafka, the record is written when a generation gets its assignment, when a
// static member gets a new ID, and when the group becomes empty. A restart repeats any rebalance in between.
func (r *rebalance) save() {
	r.effects = append(r.effects, Effect{0, Save{r.value()}})
}

// value returns the group's record. It lists members only if the group is Stable.
func (r *rebalance) value() *record.ClassicValue {
	v := &record.ClassicValue{ProtocolType: r.protocolType, Generation: int32(r.generation), StateMs: r.since.UnixMilli()}
	if r.state != Stable {
		return v
	}
	v.Protocol, v.Leader = r.protocol, r.members.leader
	for _, m := range r.members.order {
		v.Members = append(v.Members, record.ClassicMember{
			ID: m.Member, Instance: m.Instance, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceMs: millis(m.rebalanceTimeout), SessionMs: millis(m.sessionTimeout),
			Subscription: m.metadata(r.protocol), Assignment: m.assignment,
		})
	}
	return v
}

func millis(d time.Duration) int32 { return int32(min(d.Milliseconds(), math.MaxInt32)) }

// Restore rebuilds a group from its record. Every member starts a new session.
func Restore(l Limits, now time.Time, v *record.ClassicValue) *Group {
	g := New(l)
	g.now = now
	r := &g.rebalance
	r.generation, r.protocolType = Generation(v.Generation), v.ProtocolType
	r.since = time.UnixMilli(v.StateMs)
	if v.StateMs < 0 {
		r.since = l.wall(now) // unknown (an old Kafka's record): err towards keeping offsets longer
	}
	for _, one := range v.Members {
		if g.members.byID[one.ID] != nil {
			continue
		}
		m := &member{
			Identity: Identity{one.ID, one.Instance}, clientID: one.ClientID, clientHost: one.ClientHost,
			protocols:        []Protocol{{v.Protocol, one.Subscription}},
			rebalanceTimeout: time.Duration(one.RebalanceMs) * time.Millisecond,
			sessionTimeout:   time.Duration(one.SessionMs) * time.Millisecond,
			assignment:       one.Assignment, synced: true,
		}
		g.members.add(m)
		g.touch(m)
	}
	if len(g.members.order) == 0 {
		return g
	}
	r.state, r.protocol = Stable, v.Protocol
	if g.members.byID[v.Leader] != nil {
		g.members.leader = v.Leader
	}
	return g
}
