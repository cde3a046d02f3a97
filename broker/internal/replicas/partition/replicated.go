package partition

import "github.com/streambus/streambus/engine/batch"

// Replicated returns the offset below which every replica has the committed records, whether it is in the ISR or not. A
// follower returns what its leader has sent. The result is 0 while a replica is down, because that replica's disk may
// return with less than it has acknowledged.
func (c *Core) Replicated() batch.Offset {
	if !c.role.Leads() {
		return c.leaderReplicated
	}
	end := min(c.high, c.flushed)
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

// DeletesEnd returns the offset below which compaction may remove tombstones and transaction markers (P9). With a full
// ISR there is no limit. A follower then does not depend on Replicated, which a leader of an older release does not
// send.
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
