package consumer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/group/record"
)

// Members that speak the classic protocol can be in the group beside the others (KIP-848, online migration): their generation is the member
// epoch. JoinGroup tells what they have and subscribe to, SyncGroup gives them their assignment, a heartbeat that is answered
// ErrRebalanceInProgress has them join again. Nobody of them leads.

// What only such members can be told.
var (
	ErrIllegalGeneration    = errors.New("illegal generation")
	ErrRebalanceInProgress  = errors.New("rebalance in progress")
	ErrInconsistentProtocol = errors.New("inconsistent group protocol")
)

// ClassicJoin is a JoinGroup of a consumer.
type ClassicJoin struct {
	Member, Instance     string
	NewID                string // the id to give where Member is ""
	ClientID, ClientHost string
	Rack                 string
	Topics               []string
	Owned                []TopicPartition
	Session, Rebalance   time.Duration
	Protocols            []record.ClassicProtocol // most wanted first
}

// ClassicJoined is its outcome.
type ClassicJoined struct {
	Member   string
	Epoch    int32
	Protocol string
}

func supports(all []record.ClassicProtocol, name string) bool {
	return slices.ContainsFunc(all, func(p record.ClassicProtocol) bool { return p.Name == name })
}

// Join takes a JoinGroup. Records and errors are as for Heartbeat. Errors: ErrInconsistentProtocol, ErrMaxSize, ErrUnknownMember, ErrFencedInstance.
func (g *Group) Join(now time.Time, image *Image, j ClassicJoin) (ClassicJoined, []Record, error) {
	*g.step = step{now: now, image: image}
	if len(j.Protocols) == 0 || !g.members.haveInCommon(j.Member, j.Protocols) {
		return ClassicJoined{}, nil, fmt.Errorf("%w: no assignor that all members have", ErrInconsistentProtocol)
	}
	p, err := g.members.admitClassic(j)
	if err != nil {
		return ClassicJoined{}, nil, err
	}
	m, joined := g.enter(p)
	was := m.value()
	m.updateClassic(j)
	g.advance(m, joined, g.renew(m, was), j.Owned, true)
	m.deadline, m.classicBy = now.Add(m.session), now.Add(m.rebalance) // until it syncs
	return ClassicJoined{m.id, m.epoch, j.Protocols[0].Name}, g.records, nil
}

// Sync gives a member its assignment, with its metadata for its first assignor, and that one's name. protocolType and protocol are "" where the client does not say.
// Errors: ErrUnknownMember, ErrFencedInstance, ErrIllegalGeneration, ErrInconsistentProtocol, ErrRebalanceInProgress.
func (g *Group) Sync(now time.Time, id, instance string, epoch int32, protocolType, protocol string) (assigned []TopicPartition, metadata []byte, name string, err error) {
	m, err := g.members.knowClassic(id, instance)
	if err != nil {
		return nil, nil, "", err
	}
	switch {
	case epoch != m.epoch:
		return nil, nil, "", fmt.Errorf("%w: %d, the member is at %d", ErrIllegalGeneration, epoch, m.epoch)
	case protocolType != "" && protocolType != "consumer" || protocol != "" && !supports(m.classic.Protocols, protocol):
		return nil, nil, "", fmt.Errorf("%w: %q %q", ErrInconsistentProtocol, protocolType, protocol)
	case g.epoch > m.epoch && m.state != unrevoked:
		m.joinWithin(now)
		return nil, nil, "", ErrRebalanceInProgress
	}
	m.classicBy, m.deadline = time.Time{}, now.Add(m.session)
	first := m.classic.Protocols[0]
	return m.assigned, first.Metadata, first.Name, nil
}

// Beat keeps a member in. Errors: ErrUnknownMember, ErrFencedInstance, ErrIllegalGeneration; ErrRebalanceInProgress: it must join again.
func (g *Group) Beat(now time.Time, image *Image, id, instance string, epoch int32) ([]Record, error) {
	m, err := g.members.knowClassic(id, instance)
	if err != nil {
		return nil, err
	}
	if epoch != m.epoch {
		return nil, fmt.Errorf("%w: %d, the member is at %d", ErrIllegalGeneration, epoch, m.epoch)
	}
	m.deadline = now.Add(m.session)
	*g.step = step{now: now, image: image}
	if g.subscriptions.refresh(false) { // members of the other protocol may be few, or late, to notice that topics have changed
		g.bump(topicsChanged)
	}
	if m.epoch < g.epoch || m.state == unrevoked || m.state == unreleased && !g.assignments.waits(m) {
		m.joinWithin(now)
		return g.records, ErrRebalanceInProgress
	}
	return g.records, nil
}

// Leave takes a member out, whatever it speaks: Kafka's Admin removes members with the LeaveGroup of the classic protocol. A static one may be
// named by its instance id alone. Errors: ErrUnknownMember, ErrFencedInstance.
func (g *Group) Leave(now time.Time, id, instance, clientReason string) ([]Record, error) {
	if holder := g.members.static[instance]; holder != nil && id == "" {
		id = holder.id
	}
	m, err := g.members.know(id, instance)
	if err != nil {
		return nil, err
	}
	*g.step = step{now: now}
	did := "left"
	if clientReason != "" {
		did = fmt.Sprintf("left; client reason: %.255s", clientReason)
	}
	g.remove(m, did)
	return g.records, nil
}

// ClassicMember is a member as it goes from the one protocol to the other.
type ClassicMember struct {
	ClassicJoin
	Assigned []TopicPartition // what it has
	Epoch    int32            // of a member of a consumer group
}

// FromClassic makes the group of a stable classic one. The records are all of it. Of a partition that was assigned twice the first keeps it.
// What a member had when it joined last, and nobody is assigned, it may be giving back only now (KIP-429).
func FromClassic(l Limits, now time.Time, generation int32, members []ClassicMember) (*Group, []Record) {
	g := New(l)
	g.now = now
	g.epoch, g.assignments.targetEpoch = generation, generation
	for _, c := range members {
		m := &Member{id: c.Member, instance: c.Instance, epoch: generation, previous: generation}
		m.updateClassic(c.ClassicJoin)
		m.deadline = now.Add(m.session)
		m.assigned = g.assignments.free(flat(byTopic(c.Assigned)))
		g.members.add(m)
		g.assignments.own(m)
		g.assignments.target[m.id] = m.assigned
	}
	for _, c := range members {
		g.assignments.owes(g.members.byID[c.Member], c.Owned)
	}
	for _, m := range g.members.order() {
		g.emit(record.Member, m.id, m.value())
		g.emit(record.TargetOf, m.id, targetValue(m.assigned))
		g.emit(record.Current, m.id, m.current())
	}
	g.emit(record.Consumer, "", &record.ConsumerValue{Epoch: g.epoch, MetadataHash: g.subscriptions.hash})
	g.emit(record.Target, "", &record.TargetValue{Epoch: generation, MadeMs: now.UnixMilli()})
	return g, g.records
}

// Classics gives the members, in order, when all speak the classic protocol and there are any; else none.
func (g *Group) Classics() (out []ClassicMember) {
	for _, m := range g.members.order() {
		if m.classic == nil {
			return nil
		}
		out = append(out, ClassicMember{
			ClassicJoin: ClassicJoin{
				Member: m.id, Instance: m.instance, ClientID: m.clientID, ClientHost: m.clientHost, Rack: m.rack, Topics: m.topics,
				Session: m.session, Rebalance: m.rebalance, Protocols: m.classic.Protocols,
			},
			Assigned: m.assigned, Epoch: m.epoch,
		})
	}
	return out
}
