package group

import "fmt"

func (g *Group) onSync(e Sync) {
	m, err := g.checkSync(e)
	if err != nil {
		g.respond(e.Ticket, SyncResult{Err: err})
		return
	}
	m.synced = true
	g.touch(m)
	if g.State() == Stable {
		g.respond(e.Ticket, g.rebalance.syncResult(m))
		return
	}
	g.failSync(m, ErrRebalanceInProgress) // an earlier attempt of the same client
	m.sync = e.Ticket
	if m.Member == g.members.leader {
		g.rebalance.assign(e.Assignments)
	}
}

func (g *Group) checkSync(e Sync) (*member, error) {
	if g.State() == Dead {
		return nil, ErrNotAvailable
	}
	m, err := g.memberAt(e.Identity, e.Generation)
	if err != nil {
		return nil, err
	}
	if r := &g.rebalance; e.ProtocolType != "" && e.ProtocolType != r.protocolType || e.Protocol != "" && e.Protocol != r.protocol {
		return nil, fmt.Errorf("%w: %q %q, the group has %q %q", ErrInconsistentProtocol, e.ProtocolType, e.Protocol,
			r.protocolType, r.protocol)
	}
	if g.State() == PreparingRebalance {
		return nil, ErrRebalanceInProgress
	}
	return m, nil
}
