package group

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/group/consumer"
)

func (g *Group) onLeave(e Leave) {
	errs := make([]error, len(e.Members))
	var left consumer.Reasons
	for i, who := range e.Members {
		var m *member
		if m, errs[i] = g.leave(who); m != nil {
			left.Add(because(m, "left", e.reason(i)))
		}
	}
	g.answer(e.Ticket, LeaveAnswer{errs})
	if left.Count > 0 || g.State() == PreparingRebalance { // the join phase may have been waiting for a pending member ID
		g.rebalance.proceed(left.String())
	}
}

// leave removes one member. An administrator may identify a static member by its instance ID alone (KIP-345).
func (g *Group) leave(who Identity) (gone *member, err error) {
	if g.State() == Dead {
		return nil, ErrNotAvailable
	}
	if who.Member == "" && who.Instance != "" {
		m, ok := g.members.static[who.Instance]
		if !ok {
			return nil, fmt.Errorf("%w: no static member %q", ErrUnknownMember, who.Instance)
		}
		who.Member = m.Member
	}
	if _, ok := g.members.pending[who.Member]; ok && who.Instance == "" {
		delete(g.members.pending, who.Member)
		return nil, nil
	}
	m, err := g.members.know(who)
	if err != nil {
		return nil, err
	}
	g.rebalance.remove(m)
	return m, nil
}
