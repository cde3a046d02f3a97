package commit

import "time"

// A request's batches are queued one at a time. A group that started with the first would make the request wait for two
// flushes. So the caller plugs the queue meanwhile, as in the kernel's block layer. Without that, requests for twelve
// partitions take 1.4 times as long on a cloud volume.
//
// A group waits only for the plugs that exist when it could start, so overlapping requests cannot starve it. It waits at
// most maxPlugTime, and only once for each plug, because the holder may be blocked, even on that group.

// Plug delays the next group until Unplug.
type Plug struct {
	c     *Committer
	round uint64
}

// plugs counts the plugs that a group may wait for. Committer.mu guards it.
type plugs struct {
	// round advances whenever a group begins to wait.
	round uint64
	// fresh counts the open plugs of this round.
	fresh int
	// awaited counts the open plugs of the previous round, while a group waits for them.
	awaited int
}

// Plug asks that the entries which the caller queues before Unplug join one group.
func (c *Committer) Plug() Plug {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.plugs.fresh++
	return Plug{c, c.plugs.round}
}

// Unplug ends the plug. The caller must call it exactly once.
func (p Plug) Unplug() {
	c := p.c
	c.mu.Lock()
	x, wake := &c.plugs, false
	switch {
	case p.round == x.round:
		x.fresh--
	case p.round+1 == x.round && x.awaited > 0:
		x.awaited--
		wake = x.awaited == 0
	}
	c.mu.Unlock()
	if wake {
		c.work.Signal()
	}
}

// awaitPlugs waits for the requests that are being queued. A large group does not, since the disk would only idle. The
// caller holds mu.
func (c *Committer) awaitPlugs() {
	x := &c.plugs
	if x.fresh == 0 || c.queued >= HeavyGroup {
		return
	}
	*x = plugs{round: x.round + 1, awaited: x.fresh}
	c.waitFor(time.Now().Add(maxPlugTime), func() bool { return x.awaited == 0 })
	x.awaited = 0
}
