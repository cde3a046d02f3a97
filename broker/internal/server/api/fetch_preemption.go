package api

import (
	"time"
)

// A fetch holds its memory reservation while it waits for records. When other requests need that memory, the pool preempts
// a waiting fetch (memory.Lease.Park), which then responds early.

// maxPreemptionPause caps the pause of a consumer whose fetch was preempted. It is the default of fetch.max.wait.ms.
const maxPreemptionPause = 500 * time.Millisecond

// notePreempted mutes the connection of a preempted fetch for the rest of its wait, during which it holds no memory.
// Otherwise the consumers would preempt each other without a pause.
func (c *caller) notePreempted(deadline time.Time) {
	c.session.mute(min(time.Until(deadline), maxPreemptionPause))
	if s := c.session.s; s.preemptionLogged.Due(time.Now(), time.Minute) {
		s.Logger.Warn("waiting fetches have used up their memory, so those of the largest holder respond early; "+
			"let its consumers poll fewer partitions, or raise the broker's memory limit", "largest_holder", c.holder, "client_id", clip(c.client))
	}
}
