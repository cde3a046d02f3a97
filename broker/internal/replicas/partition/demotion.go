package partition

import "slices"

// demoted reports whether a follower is demoted.
func (c *Core) demoted(broker int32) bool {
	return broker != c.role.Self && slices.Contains(c.cluster.Demoted, broker)
}

// spares reports whether an ISR can do without a follower, because that is demoted and the others suffice (P8).
func (c *Core) spares(broker int32, isr []int32) bool {
	return c.demoted(broker) && !c.cluster.Awaited && c.sufficeWithout(broker, isr)
}

// withoutDemoted removes the followers that an ISR can spare.
func (c *Core) withoutDemoted(isr []int32) []int32 {
	for _, b := range c.cluster.Demoted {
		if f := c.followers[b]; f != nil && slices.Contains(isr, b) && c.spares(b, isr) {
			f.removal = Demoted
			isr = slices.DeleteFunc(isr, func(member int32) bool { return member == b })
		}
	}
	return isr
}

// joining reports whether a follower outside the ISR is close enough to join, so that the high watermark should wait
// for it. The caller checks that it is still fetching. Normally it must have reached the high watermark. A demoted
// follower trails the high watermark for as long as records arrive, so it counts as joining as soon as the ISR needs it
// and it has reached the start of this epoch.
func (c *Core) joining(broker int32, f *followerState) bool {
	if c.demoted(broker) {
		return f.end >= c.start && !c.spares(broker, c.role.ISR)
	}
	return f.end >= c.high
}
