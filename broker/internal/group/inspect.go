package group

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
)

// Inspection is a group of either protocol, with what explains its lag.
type Inspection struct {
	State      string // Kafka's state name
	Members    []InspectedMember
	Offsets    []TimedOffset           // sorted
	Rebalances []RebalanceStart        // the latest under this coordinator, oldest first
	Subscribed func(topic string) bool // may be called at any time
}

// InspectedMember is a member and its current assignment.
type InspectedMember struct {
	ID, Instance, ClientID, ClientHost string
	Assigned                           []TopicPartition
}

// TimedOffset is a committed offset with the times of its last commit, and of the commit that last changed it.
type TimedOffset struct {
	Committed
	At, Changed time.Time
}

// RebalanceStart is the start of a rebalance.
type RebalanceStart struct {
	At     time.Time
	Reason string
}

// keptRebalances is the length of a group's rebalance history.
const keptRebalances = 10

// remember adds the start of a rebalance to the group's history. The caller holds mu.
func (e *entry) remember(now time.Time, t transition) {
	if !t.completed {
		e.rebalances = append(e.rebalances[max(len(e.rebalances)+1-keptRebalances, 0):], RebalanceStart{now, t.reason})
	}
}

// Inspect returns a group. ok is false if it does not exist, is a share group, or the coordinator is closed.
func (a *Admin) Inspect(id string) (out Inspection, ok bool) {
	e, open := a.groups.find(id, false)
	if !open {
		return out, false
	}
	out = Inspection{State: Empty.String(), Offsets: a.offsets.timed(id)}
	var classic Description
	var modern consumer.Description
	topics := map[string]bool{}
	if ok = e != nil && e.lockLive(); ok {
		if e.group.share != nil {
			e.mu.Unlock()
			return out, false
		}
		out.State, out.Rebalances = e.group.state(), slices.Clone(e.rebalances)
		if e.group.consumer != nil {
			modern = e.group.consumer.Describe()
		} else {
			classic = e.group.classic.describe()
		}
		if subscribed, known := e.group.subscription(); known {
			for _, o := range out.Offsets {
				topics[o.Topic] = subscribed(o.Topic)
			}
		}
		e.mu.Unlock()
	}
	for _, m := range classic.Members {
		one := InspectedMember{ID: m.Member, Instance: m.Instance, ClientID: m.ClientID, ClientHost: m.ClientHost}
		if classic.ProtocolType == ConsumerType {
			one.Assigned, _ = parseAssignment(m.Assignment) // a malformed one assigns nothing
		}
		out.Members = append(out.Members, one)
	}
	image := a.offsets.topics()
	for _, m := range modern.Members {
		one := InspectedMember{ID: m.ID, Instance: m.Instance, ClientID: m.ClientID, ClientHost: m.ClientHost}
		for _, tp := range m.Assigned {
			if name, exists := image.Name(tp.Topic); exists {
				one.Assigned = append(one.Assigned, TopicPartition{name, tp.Partition})
			}
		}
		out.Members = append(out.Members, one)
	}
	out.Subscribed = func(topic string) bool { return topics[topic] }
	return out, ok || len(out.Offsets) > 0
}

// timed returns the group's committed offsets with their times.
func (o *Offsets) timed(group string) (all []TimedOffset) {
	now := o.topics()
	o.mu.Lock()
	defer o.mu.Unlock()
	g := o.cache.get(group)
	for _, tp := range g.partitions(false) {
		if s := g.offsets[tp]; !s.recreated(now) {
			all = append(all, TimedOffset{s.Committed, time.UnixMilli(s.committedMs), time.UnixMilli(s.changedMs)})
		}
	}
	return all
}
