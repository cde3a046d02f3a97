package consumer

import "github.com/streambus/streambus/internal/pattern"

// Estimates of the memory for one of each, without its strings.
const (
	MemberBytes    = 1 << 10 // a member of any type of group
	itemBytes      = 64      // a subscribed topic, or a classic protocol
	partitionBytes = 200     // an assigned partition
)

// BytesOfMember estimates the memory of a member that subscribes to topics, and has these other strings.
func BytesOfMember(topics []string, others ...string) int64 {
	n := MemberBytes
	for _, s := range topics {
		n += itemBytes + len(s)
	}
	for _, s := range others {
		n += len(s)
	}
	return int64(n)
}

// BytesOfProtocol estimates the memory of one protocol of a classic member.
func BytesOfProtocol(name string, metadata []byte) int64 {
	return int64(itemBytes + len(name) + len(metadata))
}

// Bytes estimates the memory of a member with the heartbeat's fields. It leaves out the rack, which a request can
// replace but not add to.
func (e Heartbeat) Bytes() int64 {
	n := BytesOfMember(e.Topics, e.Member, e.Instance, e.ClientID)
	if e.Regex != nil {
		n += int64(len(*e.Regex))
	}
	return n
}

// BytesOfRegex estimates the memory that compiling the heartbeat's regular expression would add to g, which may be nil.
// It is 0 for an invalid one, which Heartbeat refuses.
func BytesOfRegex(g *Group, e Heartbeat) int64 {
	if e.Regex == nil || *e.Regex == "" || g != nil && !g.subscriptions.isNew(e.Regex) {
		return 0
	}
	p, _ := pattern.Parse(*e.Regex, pattern.MaxBytes)
	return p.Bytes
}

func (m *Member) bytes() int64 {
	n := BytesOfMember(m.topics, m.id, m.instance, m.clientID, m.rack, m.regex)
	if m.classic != nil {
		for _, p := range m.classic.Protocols {
			n += BytesOfProtocol(p.Name, p.Metadata)
		}
	}
	return n
}

// Bytes estimates the memory of the members, their assignments and their compiled regular expressions.
func (g *Group) Bytes() (n int64) {
	n = g.members.bytes + int64(partitionBytes*g.assignments.targeted)
	for _, re := range g.subscriptions.regexes {
		n += re.bytes
	}
	return n
}

// BytesOf estimates the memory of the member with an ID or an instance ID, without its assignment; 0 if there is none.
func (g *Group) BytesOf(id, instance string) int64 {
	for _, m := range []*Member{g.members.byID[id], g.members.static[instance]} {
		if m != nil {
			return m.bytes()
		}
	}
	return 0
}
