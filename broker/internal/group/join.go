package group

import (
	"fmt"
	"slices"
)

func (g *Group) onJoin(e Join) {
	session := g.limits.checkSession(e.SessionTimeout)
	switch {
	case g.State() == Dead:
		g.refuse(e, e.Who.Member, ErrNotAvailable)
	case session != nil:
		g.refuse(e, e.Who.Member, session)
	case !g.hasRoom(e.Who):
		delete(g.members.pending, e.Who.Member)
		g.refuse(e, "", fmt.Errorf("%w: it has %d members", ErrMaxSize, len(g.members.order)))
	case !g.fits(e):
		g.refuse(e, e.Who.Member, fmt.Errorf("%w: type %q", ErrInconsistentProtocol, e.ProtocolType))
	case e.Who.Member == "":
		g.joinNew(e)
	default:
		g.joinKnown(e)
	}
}

// hasCapacity follows Kafka's acceptJoiningMember: during a join phase only the members that have rejoined count. A
// returning static member reuses its slot.
func (g *Group) hasRoom(who Identity) bool {
	id := who.Member
	if _, known := g.members.static[who.Instance]; known && id == "" {
		return true
	}
	switch g.State() {
	case Empty:
		return true
	case PreparingRebalance:
		if m := g.members.byID[id]; m != nil && m.join != 0 {
			return true
		}
		return g.members.awaitingJoin() < g.limits.MaxSize
	}
	return g.members.byID[id] != nil || len(g.members.order) < g.limits.MaxSize
}

// compatible reports whether the member has the group's protocol type and a protocol that all members support.
func (g *Group) fits(e Join) bool {
	if e.ProtocolType == "" || len(e.Protocols) == 0 {
		return false
	}
	if len(g.members.order) == 0 {
		return true
	}
	if e.ProtocolType != g.rebalance.protocolType {
		return false
	}
	return slices.ContainsFunc(e.Protocols, func(p Protocol) bool { return g.members.allSupport(p.Name, e.Who.Member) })
}

func (g *Group) joinNew(e Join) {
	if e.Who.Instance != "" {
		if old, ok := g.members.static[e.Who.Instance]; ok {
			g.replaceStatic(e, old)
			return
		}
		g.addMember(e, e.NewID)
		return
	}
	if e.RequireKnownID {
		g.members.pending[e.NewID] = g.now.Add(e.SessionTimeout)
		g.refuse(e, e.NewID, ErrMemberIDRequired)
		return
	}
	g.addMember(e, e.NewID)
}

func (g *Group) joinKnown(e Join) {
	if _, ok := g.members.pending[e.Who.Member]; ok && e.Who.Instance == "" {
		g.addMember(e, e.Who.Member)
		return
	}
	m, err := g.members.know(e.Who)
	if err != nil {
		g.refuse(e, e.Who.Member, err)
		return
	}
	same := m.matches(e.Protocols)
	switch {
	case g.State() == CompletingRebalance && same, // the response was lost; send it again
		g.State() == Stable && same && m.Member != g.members.leader:
		g.touch(m)
		m.fresh = false
		g.answer(e.Ticket, g.rebalance.joined(m))
	default:
		did := g.rejoinCause(m, e, same)
		g.park(m, e)
		g.rebalance.proceed(because(m, did, e.Reason))
	}
}

// rejoinCause describes what changed in a known member's join. A consumer's metadata includes its owned partitions, so
// it changes in the second round of every cooperative rebalance.
func (g *Group) rejoinCause(m *member, e Join, same bool) string {
	if same {
		return "rejoined as the leader"
	}
	if g.rebalance.protocolType == ConsumerType && g.State() != PreparingRebalance {
		was, err1 := parseSubscription(m.protocols[0].Metadata)
		now, err2 := parseSubscription(e.Protocols[0].Metadata)
		slices.Sort(was.topics)
		slices.Sort(now.topics)
		if err1 == nil && err2 == nil && !slices.Equal(was.topics, now.topics) {
			return "changed its subscription"
		}
	}
	return "rejoined with new metadata"
}

func (g *Group) addMember(e Join, id string) {
	delete(g.members.pending, id)
	if len(g.members.order) == 0 {
		g.rebalance.protocolType = e.ProtocolType
	}
	m := &member{Identity: Identity{Member: id, Instance: e.Who.Instance}, fresh: true}
	g.members.add(m)
	g.rebalance.newcomer = true
	g.park(m, e)
	g.rebalance.proceed(because(m, "joined", e.Reason))
}

// replaceStatic lets a restarted static member take over under a new member ID (KIP-345). A stable group does not
// rebalance unless the selected protocol would change.
func (g *Group) replaceStatic(e Join, m *member) {
	wasLeader := g.members.leader
	g.failJoin(m, ErrFencedInstance)
	g.failSync(m, ErrFencedInstance)
	g.members.rename(m, e.NewID)
	g.park(m, e)
	if g.State() != Stable || g.members.choose() != g.rebalance.protocol {
		g.rebalance.proceed(because(m, "replaced the static member of that instance", e.Reason))
		return
	}
	g.rebalance.save() // persist the new member ID
	a := g.rebalance.joined(m)
	if e.CanSkip {
		a.Skip = a.Leader == m.Member
	} else { // before v9, return the old leader ID so that the client does not compute an assignment
		a.Leader, a.Members = wasLeader, nil
	}
	g.answer(m.join, a)
	m.join = 0
}
