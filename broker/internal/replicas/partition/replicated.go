package partition

import "github.com/streambus/streambus/engine/batch"

// Replicated returns the offset below which every replica has the committed records, in the ISR or not. A follower has it
// from its leader. It is 0 while a replica is down, because its disk may return with less than it has acknowledged.
func (c *Core) Replicated() batch.Offset {
	if !c.role.Leads() {
		return c.leaderReplicated
	}
	end := c.high
	for _, b := range c.role.Replicas {
		switch f := c.followers[b]; {
		case b == c.role.Self:
		case f == nil || f.end == batch.NoOffset || f.ineligible:
			return 0
		default:
			end = min(end, f.end)
		}
	}
	return end
}

// DeletesEnd returns the offset below which compaction may remove tombstones and transaction markers (P9). A full ISR
// needs no word from the leader, whose release may not send one.
func (c *Core) DeletesEnd() batch.Offset {
	if c.role.fullISR() {
		return maxOffset
	}
	return c.Replicated()
}

// Replicated calls Core.Replicated.
func (p *Partition) Replicated() batch.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.core.Replicated()
}
