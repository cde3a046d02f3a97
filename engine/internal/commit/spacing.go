package commit

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
)

// A group normally starts as soon as the previous one is published. In two cases the committer waits for a larger one.

// delay says how long the next group waits: until a time, or until the queue is large enough. The zero delay is none.
type delay struct {
	until   time.Time
	entries int
	bytes   int64 // 0: any number of bytes is too few
}

func (d *delay) over(entries int, bytes int64) bool {
	return entries >= d.entries || (d.bytes > 0 && bytes >= d.bytes)
}

// overlapDelay spaces the flushes of a fast disk while requests overlap, because every flush wakes several threads in
// the broker and its clients. At 10,000 requests per second, that saves a quarter of the CPU time, and adds 0.2 ms to
// the median. It is called when a group is flushed and not yet acknowledged.
//
// Only a second batch of a log that is being flushed proves an overlap, so a producer with one request in flight never
// waits. The wait ends when as many batches are queued as were in flight, so producers that send only after an
// acknowledgement lose no throughput: they share one flush.
func overlapDelay(group, queue []Entry, began time.Time, took time.Duration) delay {
	if took >= overlapInterval || len(queue) == 0 || queue[0].Received ||
		!slices.ContainsFunc(group, func(e Entry) bool { return e.Log == queue[0].Log }) {
		return delay{}
	}
	return delay{began.Add(min(overlapInterval, overlapFlushes*took)), len(group) + len(queue), minBudget}
}

// plannedDelay spaces the groups by the interval of the disk model's plan. The queued bytes do not end this delay,
// because logs that await their turns keep the queue long anyway. As in overlapDelay, the number of entries does end
// it, so producers that send only after an acknowledgement lose nothing. No delay follows a heavy group, because the
// disk is behind and must not idle. At 80 MB/s on 16 partitions of a cloud volume, the delay takes a fifth off the
// CPU time and the median latency.
func plannedDelay(interval time.Duration, group, queue []Entry, g diskmodel.Group) delay {
	if g.Bytes >= HeavyGroup {
		return delay{}
	}
	return delay{until: g.Began.Add(interval), entries: len(group) + len(queue)}
}

// nextDelay returns the delay that follows a group.
func nextDelay(m *diskmodel.Model, group, queue []Entry, g diskmodel.Group) delay {
	if interval := m.Interval(); interval > 0 {
		return plannedDelay(interval, group, queue, g)
	}
	return overlapDelay(group, queue, g.Began, g.Ended.Sub(g.Began))
}

// tally adds a group's batches to the model, and returns their totals.
func tally(m *diskmodel.Model, group []Entry, portions int, began, ended time.Time) diskmodel.Group {
	g := diskmodel.Group{Began: began, Ended: ended, Portions: portions}
	for i := range group {
		n := len(group[i].Batch)
		m.Add(group[i].Log, n)
		g.Bytes += int64(n)
		if group[i].Placed {
			g.Placed += int64(n)
		}
		if m.Large(n) {
			g.Large += int64(n)
		}
	}
	return g
}

// Model returns the model of the disk. Only the commit goroutine may use it.
func (c *Committer) Model() *diskmodel.Model { return c.model }

// SetLimits configures the model of the disk. Any goroutine may call it.
func (c *Committer) SetLimits(l diskmodel.Limits) { c.limits.Store(&l) }

// Disk returns the status of the model. Any goroutine may call it.
func (c *Committer) Disk() (s diskmodel.Status) {
	if last := c.count.disk.Load(); last != nil {
		s = last.AsOf(time.Now())
	}
	if l := c.limits.Load(); l != nil {
		s = s.With(*l)
	}
	return s
}

// planDelay updates the model, and decides the delay of the next group. It is called between a group's flush and its
// acknowledgement.
func (c *Committer) planDelay(g diskmodel.Group, group []Entry) {
	c.mu.Lock()
	g.Queued = c.queued - g.Bytes
	c.delay = nextDelay(c.model, group, c.queue, g)
	c.mu.Unlock()

	g.Absorbed = c.observeBurst(g)
	if l := c.limits.Load(); l != nil {
		c.model.Configure(*l)
	}
	if c.model.Observe(g) {
		s := c.model.Status()
		if old := c.count.disk.Swap(&s); old != nil && c.o.DiskChanged != nil {
			c.o.DiskChanged(*old, s)
		}
	}
}

// awaitDelay waits for the next group's delay, and reports whether there was one.
func (c *Committer) awaitDelay() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer func() { c.delay = delay{} }()
	if time.Until(c.delay.until) <= 0 {
		return false
	}
	c.count.delayed.Add(1)
	c.waitFor(c.delay.until, func() bool { return c.delay.over(len(c.queue), c.queued) || c.stopErr() != nil })
	return true
}

// waitFor waits on c.work until done is true or the deadline has passed. Only the commit goroutine calls it, with mu held.
func (c *Committer) waitFor(deadline time.Time, done func() bool) {
	if c.waitTimer == nil {
		c.waitTimer = time.AfterFunc(time.Until(deadline), c.endWait)
	}
	c.waitTimer.Reset(time.Until(deadline))
	defer c.waitTimer.Stop()
	for !done() && time.Now().Before(deadline) {
		c.work.Wait()
	}
}

// endWait wakes waitFor at its deadline. It takes the lock so that the committer is not between its check and its
// Wait.
func (c *Committer) endWait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.work.Signal()
}
