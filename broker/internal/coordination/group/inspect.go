package group

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine/batch"
)

// Inspection is a group of any type, with what explains its lag.
type Inspection struct {
	State      string // Kafka's state name
	Share      bool
	Members    []InspectedMember
	Offsets    []TimedOffset           // grouped by topic
	Rebalances []RebalanceStart        // the latest under this coordinator, oldest first
	Subscribed func(topic string) bool // may be called at any time
}

// InspectedMember is a member and its current assignment.
type InspectedMember struct {
	ID, Instance, ClientID, ClientHost string
	Assigned                           []TopicPartition
}

// TimedOffset is a committed offset with the times of its last commit, and of the commit that last changed it. For a
// share group it is the start offset, without times.
type TimedOffset struct {
	Committed
	Finished       int64           // of a share group: the offsets above the start offset that need no delivery
	Retrying, Dead int64           // of a share group: see share.Offset
	Lost           int64           // likewise
	Failures       window.Failures // likewise
	Status         state.Status    // likewise
	At, Changed    time.Time
}

// RebalanceStart is the start of a rebalance.
type RebalanceStart struct {
	At     time.Time
	Reason string
}

// BrokerReason returns Reason without the client's text, which may name any topic.
func (r RebalanceStart) BrokerReason() string { return consumer.WithoutClientReason(r.Reason) }

// keptRebalances is the length of a group's rebalance history.
const keptRebalances = 10

// remember adds the start of a rebalance to the group's history. The caller holds mu.
func (e *entry) remember(now time.Time, t transition) {
	if !t.completed {
		e.rebalances = append(e.rebalances[max(len(e.rebalances)+1-keptRebalances, 0):], RebalanceStart{now, t.reason})
	}
}

// Inspect returns a group. ok is false if it does not exist or the coordinator is closed.
func (a *Admin) Inspect(id string) (out Inspection, ok bool) {
	e, open := a.groups.find(id, false)
	if !open {
		return out, false
	}
	out = Inspection{State: Empty.String(), Offsets: a.offsets.timed(id)}
	var classic Description
	var modern consumer.Description
	topics, image := map[string]bool{}, a.offsets.topics()
	if ok = e != nil && e.lockLive(); ok {
		out.State, out.Rebalances = e.group.state(), slices.Clone(e.rebalances)
		switch g := &e.group; {
		case g.share != nil:
			out.Share, out.Offsets, modern = true, shareOffsets(g.share, image), g.share.Describe(g.limits.shareTopics())
		case g.consumer != nil:
			modern = g.consumer.Describe()
		default:
			classic = g.classic.describe()
		}
		if !out.Share {
			subscribed, known := e.group.subscription()
			for _, o := range out.Offsets {
				topics[o.Topic] = known && subscribed(o.Topic)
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

// shareOffsets returns a share group's start offsets in the topics that exist.
func shareOffsets(g *share.Group, image *consumer.Image) (all []TimedOffset) {
	for _, o := range g.Offsets() {
		if name, exists := image.Name(o.Topic); exists && o.Start != share.Unresolved {
			at := Committed{TopicPartition: TopicPartition{name, o.Partition}, Offset: batch.Offset(o.Start)}
			all = append(all, TimedOffset{Committed: at, Finished: o.Finished, Retrying: o.Retrying, Dead: o.Dead,
				Lost: o.Lost, Failures: o.Failures, Status: o.Status})
		}
	}
	return all
}

// Positions returns where each group is in its partitions, by group ID: the committed offsets, or the start offsets of
// a share group. Each group's partitions are grouped by topic.
func (a *Admin) Positions(yield func(id string, offsets []TimedOffset) bool) {
	for _, id := range a.offsets.Names() {
		if !yield(id, a.offsets.timed(id)) {
			return
		}
	}
	for key := range a.groups.shares.Range {
		if e := key.(*entry); e.lockLive() {
			var offsets []TimedOffset
			if e.group.share != nil {
				offsets = shareOffsets(e.group.share, a.offsets.topics())
			}
			id := e.group.id
			e.mu.Unlock()
			if !yield(id, offsets) {
				return
			}
		}
	}
}

// timed returns the group's committed offsets with their times.
func (o *Offsets) timed(group string) (all []TimedOffset) {
	now := o.topics()
	o.mu.Lock()
	defer o.mu.Unlock()
	g := o.cache.get(group)
	for _, tp := range g.partitions(false) {
		if s, _ := g.offsets.get(tp); !s.recreated(now) {
			all = append(all, TimedOffset{Committed: s.Committed, At: time.UnixMilli(s.committedMs), Changed: time.UnixMilli(s.changedMs)})
		}
	}
	return all
}
