package share

import "github.com/streambus/streambus/broker/internal/coordination/group/consumer"

// Bytes estimates the memory of a member with the heartbeat's fields, like consumer.Heartbeat.Bytes.
func (h Heartbeat) Bytes() int64 { return consumer.BytesOfMember(h.Topics, h.Member, h.ClientID) }

// Bytes estimates the memory of the members.
func (g *Group) Bytes() (n int64) {
	for id := range g.members {
		n += g.BytesOf(id)
	}
	return n
}

// BytesOf estimates the memory of a member; 0 if there is none.
func (g *Group) BytesOf(id string) int64 {
	m := g.members[id]
	if m == nil {
		return 0
	}
	return consumer.BytesOfMember(m.Topics, id, m.ClientID, m.Rack)
}
