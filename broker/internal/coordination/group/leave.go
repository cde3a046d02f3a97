package group

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

func (g *Group) onLeave(e Leave) {
	errs := make([]error, len(e.Members))
	var left consumer.Reasons
	for i, ident := range e.Members {
		var m *member
		if m, errs[i] = g.leave(ident); m != nil {
			left.Add(describeCause(m, "left", e.reason(i)))
		}
	}
	g.respond(e.Ticket, LeaveResult{errs})
	if left.Count > 0 || g.State() == PreparingRebalance { // the join phase may have been waiting for a pending member ID
		g.rebalance.proceed(left.String())
	}
}

// leave removes one member. An administrator may identify a static member by its instance ID alone (KIP-345).
func (g *Group) leave(ident Identity) (gone *member, err error) {
	if g.State() == Dead {
		return nil, ErrNotAvailable
	}
	if ident.Member == "" && ident.Instance != "" {
		m, ok := g.members.static[ident.Instance]
		if !ok {
			return nil, fmt.Errorf("%w: no static member %q", ErrUnknownMember, ident.Instance)
		}
		ident.Member = m.Member
	}
	if _, ok := g.members.pending[ident.Member]; ok && ident.Instance == "" {
		delete(g.members.pending, ident.Member)
		return nil, nil
	}
	m, err := g.members.lookup(ident)
	if err != nil {
		return nil, err
	}
	g.rebalance.remove(m)
	return m, nil
}
