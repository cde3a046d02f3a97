package partition

import "github.com/streambus/streambus/engine/batch"

// Membership is the current, uninterrupted period that a replica has been in the ISR. It is not stored, so it ends with the process.
//
// Only an election without a live ISR can lose committed records, and it leaves the new leader alone in the ISR. Every other
// replica sees such a role before it rejoins, because it must fetch from that leader first.
type Membership struct {
	InSync bool
	// Since and Until are the leader epochs of the period's first role, and of the current role.
	Since, Until batch.Epoch
}

// after returns the membership once a role applies.
func (m Membership) after(r *Role) Membership {
	switch {
	case !r.inSync(r.Self):
		return Membership{}
	case !m.InSync:
		return Membership{true, r.Epoch, r.Epoch}
	}
	return Membership{true, m.Since, r.Epoch}
}

// Membership returns since when the replica has been in the ISR.
func (c *Core) Membership() Membership { return c.membership }

// Membership calls Core.Membership.
func (p *Partition) Membership() Membership {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.core.Membership()
}
