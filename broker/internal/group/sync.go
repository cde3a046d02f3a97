package group

import "fmt"

func (g *Group) onSync(e Sync) {
	m, err := g.maySync(e)
	if err != nil {
		g.answer(e.Ticket, SyncAnswer{Err: err})
		return
	}
	m.synced = true
	g.touch(m)
	if g.State() == Stable {
		g.answer(e.Ticket, g.rebalance.assigned(m))
		return
	}
	g.failSync(m, ErrRebalanceInProgress) // an earlier attempt of the same client
	m.sync = e.Ticket
	if m.Member == g.members.leader {
		g.rebalance.assign(e.Assignments)
	}
}

func (g *Group) maySync(e Sync) (*member, error) {
	if g.State() == Dead {
		return nil, ErrNotAvailable
	}
	m, err := g.memberAt(e.Who, e.Generation)
	if err != nil {
		return nil, err
	}
	if r := &g.rebalance; e.ProtocolType != "" && e.ProtocolType != r.protocolType || e.Protocol != "" && e.Protocol != r.protocol {
		return nil, fmt.Errorf("%w: %q %q, the group has %q %q", ErrInconsistentProtocol, e.ProtocolType, e.Protocol, r.protocolType, r.protocol)
	}
	if g.State() == PreparingRebalance {
		return nil, ErrRebalanceInProgress
	}
	return m, nil
}
