package group

import (
	"fmt"
	"slices"
)

func (g *Group) onJoin(e Join) {
	session := g.limits.checkSession(e.SessionTimeout)
	switch {
	case g.State() == Dead:
		g.rejectJoin(e, e.Identity.Member, ErrNotAvailable)
	case session != nil:
		g.rejectJoin(e, e.Identity.Member, session)
	case !g.hasCapacity(e.Identity):
		delete(g.members.pending, e.Identity.Member)
		g.rejectJoin(e, "", fmt.Errorf("%w: it has %d members", ErrMaxSize, len(g.members.order)))
	case !g.compatible(e):
		g.rejectJoin(e, e.Identity.Member, fmt.Errorf("%w: type %q", ErrInconsistentProtocol, e.ProtocolType))
	case e.Identity.Member == "":
		g.joinNew(e)
	default:
		g.joinKnown(e)
	}
}

// hasCapacity follows Kafka's acceptJoiningMember: during a join phase only the members that have rejoined count. A
// returning static member reuses its slot.
func (g *Group) hasCapacity(ident Identity) bool {
	id := ident.Member
	if _, known := g.members.static[ident.Instance]; known && id == "" {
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
func (g *Group) compatible(e Join) bool {
	if e.ProtocolType == "" || len(e.Protocols) == 0 {
		return false
	}
	if len(g.members.order) == 0 {
		return true
	}
	if e.ProtocolType != g.rebalance.protocolType {
		return false
	}
	return slices.ContainsFunc(e.Protocols, func(p Protocol) bool { return g.members.allSupport(p.Name, e.Identity.Member) })
}

func (g *Group) joinNew(e Join) {
	if e.Identity.Instance != "" {
		if old, ok := g.members.static[e.Identity.Instance]; ok {
			g.replaceStatic(e, old)
			return
		}
		g.addMember(e, e.NewID)
		return
	}
	if e.RequireKnownID {
		g.members.pending[e.NewID] = g.now.Add(e.SessionTimeout)
		g.rejectJoin(e, e.NewID, ErrMemberIDRequired)
		return
	}
	g.addMember(e, e.NewID)
}

func (g *Group) joinKnown(e Join) {
	if _, ok := g.members.pending[e.Identity.Member]; ok && e.Identity.Instance == "" {
		g.addMember(e, e.Identity.Member)
		return
	}
	m, err := g.members.lookup(e.Identity)
	if err != nil {
		g.rejectJoin(e, e.Identity.Member, err)
		return
	}
	same := m.matches(e.Protocols)
	switch {
	case g.State() == CompletingRebalance && same, // the response was lost; send it again
		g.State() == Stable && same && m.Member != g.members.leader:
		g.touch(m)
		m.isNew = false
		g.respond(e.Ticket, g.rebalance.joinResult(m))
	default:
		cause := g.rejoinCause(m, e, same)
		g.park(m, e)
		g.rebalance.proceed(describeCause(m, cause, e.Reason))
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
	m := &member{Identity: Identity{Member: id, Instance: e.Identity.Instance}, isNew: true}
	g.members.add(m)
	g.rebalance.newcomer = true
	g.park(m, e)
	g.rebalance.proceed(describeCause(m, "joined", e.Reason))
}

// replaceStatic lets a restarted static member take over under a new member ID (KIP-345). A stable group does not
// rebalance unless the selected protocol would change.
func (g *Group) replaceStatic(e Join, m *member) {
	wasLeader := g.members.leader
	g.failJoin(m, ErrFencedInstance)
	g.failSync(m, ErrFencedInstance)
	g.members.rename(m, e.NewID)
	g.park(m, e)
	if g.State() != Stable || g.members.selectProtocol() != g.rebalance.protocol {
		g.rebalance.proceed(describeCause(m, "replaced the static member of that instance", e.Reason))
		return
	}
	g.rebalance.save() // persist the new member ID
	a := g.rebalance.joinResult(m)
	if e.CanSkip {
		a.Skip = a.Leader == m.Member
	} else { // before v9, return the old leader ID so that the client does not compute an assignment
		a.Leader, a.Members = wasLeader, nil
	}
	g.respond(m.join, a)
	m.join = 0
}
