package consumer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// A consumer group can include members that use the classic protocol (KIP-848 online migration). Their generation is
// the member epoch. JoinGroup carries their subscription and owned partitions, SyncGroup returns their assignment, and
// ErrRebalanceInProgress in a heartbeat response makes them rejoin. None of them is the group leader.

// Errors specific to classic members.
var (
	ErrIllegalGeneration    = errors.New("illegal generation")
	ErrRebalanceInProgress  = errors.New("rebalance in progress")
	ErrInconsistentProtocol = errors.New("inconsistent group protocol")
)

// ClassicJoin is a consumer's JoinGroup request.
type ClassicJoin struct {
	Member, Instance     string
	NewID                string // the member ID to assign if Member is empty
	ClientID, ClientHost string
	Rack                 string
	Topics               []string
	Owned                []TopicPartition
	Session, Rebalance   time.Duration
	Protocols            []record.ClassicProtocol // in order of preference
}

// ClassicJoined is the result of a ClassicJoin.
type ClassicJoined struct {
	Member   string
	Epoch    int32
	Protocol string
}

func supports(all []record.ClassicProtocol, name string) bool {
	return slices.ContainsFunc(all, func(p record.ClassicProtocol) bool { return p.Name == name })
}

// Join handles a JoinGroup. Records and errors behave as for Heartbeat. Errors: ErrInconsistentProtocol, ErrMaxSize,
// ErrUnknownMember, ErrFencedInstance.
func (g *Group) Join(now time.Time, image *Image, j ClassicJoin) (ClassicJoined, []Record, error) {
	*g.step = step{now: now, image: image}
	if len(j.Protocols) == 0 || !g.members.haveCommonProtocol(j.Member, j.Protocols) {
		return ClassicJoined{}, nil, fmt.Errorf("%w: no assignor is supported by all members", ErrInconsistentProtocol)
	}
	p, err := g.members.admitClassic(j)
	if err != nil {
		return ClassicJoined{}, nil, err
	}
	m, joined := g.enter(p)
	defer g.members.recount(m)
	was := m.value()
	m.updateClassic(j)
	g.advance(m, joined, g.emitMember(m, was), j.Owned, true, 0)                     // it would rejoin until its epoch is the group's
	m.deadline, m.classicBy = now.Add(m.sessionTimeout), now.Add(m.rebalanceTimeout) // the deadline for SyncGroup
	return ClassicJoined{m.id, m.epoch, j.Protocols[0].Name}, g.records, nil
}

// Sync returns a member's assignment, and the metadata and name of its preferred assignor. protocolType and protocol
// are empty if the client omits them. Errors: ErrUnknownMember, ErrFencedInstance, ErrIllegalGeneration,
// ErrInconsistentProtocol, ErrRebalanceInProgress.
func (g *Group) Sync(now time.Time, id, instance string, epoch int32,
	protocolType, protocol string) (assigned []TopicPartition, metadata []byte, name string, err error) {
	m, err := g.members.lookupClassic(id, instance)
	if err != nil {
		return nil, nil, "", err
	}
	defer g.members.recount(m)
	switch {
	case epoch != m.epoch:
		return nil, nil, "", fmt.Errorf("%w: %d, but the member epoch is %d", ErrIllegalGeneration, epoch, m.epoch)
	case protocolType != "" && protocolType != "consumer" || protocol != "" && !supports(m.classic.Protocols, protocol):
		return nil, nil, "", fmt.Errorf("%w: %q %q", ErrInconsistentProtocol, protocolType, protocol)
	case g.epoch > m.epoch && m.state != unrevoked:
		m.requireRejoin(now)
		return nil, nil, "", ErrRebalanceInProgress
	}
	m.classicBy, m.deadline = time.Time{}, now.Add(m.sessionTimeout)
	first := m.classic.Protocols[0]
	return m.assigned, first.Metadata, first.Name, nil
}

// ClassicHeartbeat renews a classic member's session. Errors: ErrUnknownMember, ErrFencedInstance,
// ErrIllegalGeneration, and ErrRebalanceInProgress if the member must rejoin.
func (g *Group) ClassicHeartbeat(now time.Time, image *Image, id, instance string, epoch int32) ([]Record, error) {
	m, err := g.members.lookupClassic(id, instance)
	if err != nil {
		return nil, err
	}
	if epoch != m.epoch {
		return nil, fmt.Errorf("%w: %d, but the member epoch is %d", ErrIllegalGeneration, epoch, m.epoch)
	}
	defer g.members.recount(m)
	m.deadline = now.Add(m.sessionTimeout)
	*g.step = step{now: now, image: image}
	if g.subscriptions.refresh(false) { // do not rely on consumer-protocol heartbeats to notice topic changes
		g.bump(topicsChanged)
	}
	if m.epoch < g.epoch || m.state == unrevoked || m.state == unreleased && !g.assignments.blocked(m) {
		m.requireRejoin(now)
		return g.records, ErrRebalanceInProgress
	}
	return g.records, nil
}

// Leave removes a member of either protocol, since Kafka's Admin client removes all members with LeaveGroup. A static
// member may be identified by its instance ID alone. Errors: ErrUnknownMember, ErrFencedInstance.
func (g *Group) Leave(now time.Time, id, instance, clientReason string) ([]Record, error) {
	if holder := g.members.static[instance]; holder != nil && id == "" {
		id = holder.id
	}
	m, err := g.members.lookup(id, instance)
	if err != nil {
		return nil, err
	}
	*g.step = step{now: now}
	g.remove(m, WithClientReason("left", clientReason))
	return g.records, nil
}

// ClassicMember is a member's state during an upgrade or downgrade.
type ClassicMember struct {
	ClassicJoin
	Assigned []TopicPartition
	Epoch    int32 // the member epoch in the consumer group
}

// FromClassic converts a stable classic group and returns the records of its entire state. If a partition was assigned
// twice, the first member keeps it. A partition that a member owned at its last join and that is now unassigned may
// still be under revocation (KIP-429).
func FromClassic(l Limits, now time.Time, generation int32, members []ClassicMember) (*Group, []Record) {
	g := New(l)
	g.now = now
	g.epoch, g.assignments.targetEpoch = generation, generation
	for _, c := range members {
		m := &Member{id: c.Member, instance: c.Instance, epoch: generation, previousEpoch: generation}
		m.updateClassic(c.ClassicJoin)
		m.deadline = now.Add(m.sessionTimeout)
		m.assigned = g.assignments.unowned(flatten(byTopic(c.Assigned)))
		g.members.add(m)
		g.assignments.own(m)
		g.assignments.setTarget(m.id, m.assigned)
	}
	for _, c := range members {
		g.assignments.revokeUnassigned(g.members.byID[c.Member], c.Owned)
	}
	for _, m := range g.members.sorted() {
		g.members.recount(m)
		g.emit(record.Member, m.id, m.value())
		g.emit(record.MemberTarget, m.id, targetValue(m.assigned))
		g.emit(record.Current, m.id, m.current())
	}
	g.emit(record.Consumer, "", &record.ConsumerValue{Epoch: g.epoch, MetadataHash: g.subscriptions.hash})
	g.emit(record.Target, "", &record.TargetValue{Epoch: generation, TimestampMs: now.UnixMilli()})
	return g, g.records
}

// ClassicMembers returns the members in order if all of them use the classic protocol, and nil otherwise.
func (g *Group) ClassicMembers() (out []ClassicMember) {
	for _, m := range g.members.sorted() {
		if m.classic == nil {
			return nil
		}
		out = append(out, ClassicMember{
			ClassicJoin: ClassicJoin{
				Member: m.id, Instance: m.instance, ClientID: m.clientID, ClientHost: m.clientHost, Rack: m.rack, Topics: m.topics,
				Session: m.sessionTimeout, Rebalance: m.rebalanceTimeout, Protocols: m.classic.Protocols,
			},
			Assigned: m.assigned, Epoch: m.epoch,
		})
	}
	return out
}
