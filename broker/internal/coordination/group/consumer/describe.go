package consumer

import "slices"

// Description is a group in a ConsumerGroupDescribe response.
type Description struct {
	State           State
	Epoch           int32
	AssignmentEpoch int32
	Assignor        string
	Members         []MemberDescription
}

// MemberDescription is a member in a Description. The slices are read-only.
type MemberDescription struct {
	ID, Instance, Rack   string
	ClientID, ClientHost string
	Epoch                int32
	Classic              bool     // the member uses the classic protocol
	Topics               []string // subscribed by name, excluding matches of Regex
	Regex                string
	Assigned, Target     []TopicPartition // sorted
}

// Describe returns the group's current state.
func (g *Group) Describe() Description {
	d := Description{State: g.State(), Epoch: g.epoch, AssignmentEpoch: g.assignments.targetEpoch,
		Assignor: g.members.assignor(g.assignors)}
	for _, m := range g.members.sorted() {
		d.Members = append(d.Members, MemberDescription{
			ID: m.id, Instance: m.instance, Rack: m.rack, ClientID: m.clientID, ClientHost: m.clientHost, Epoch: m.epoch,
			Classic: m.classic != nil,
			Topics:  slices.Clone(m.topics), Regex: m.regex, Assigned: m.assigned, Target: g.assignments.target[m.id],
		})
	}
	return d
}
