package commit

import (
	"math/bits"
	"slices"
	"time"
)

// A group normally starts as soon as the previous one is published. In two cases the committer waits for a larger one.

// delay says how long the next group waits: until a time, or until the queue is large enough. The zero delay is none.
type delay struct {
	until   time.Time
	entries int // 0: any number of entries is too few
}

func (d *delay) over(entries int, bytes int64) bool {
	return d.entries > 0 && entries >= d.entries || bytes >= minBudget
}

// overlapDelay spaces the flushes of a fast disk while requests overlap, because every flush wakes several threads in
// the broker and its clients. It is called when a group is flushed and not yet acknowledged.
//
// Only a second batch of a log that is being flushed proves an overlap, so a producer with one request in flight never
// waits. The wait ends when as many batches are queued as were in flight, so producers that send only after an
// acknowledgement lose no throughput: they share one flush.
func overlapDelay(group, queue []Entry, began time.Time, took time.Duration) delay {
	if took >= overlapInterval || len(queue) == 0 || queue[0].Received ||
		!slices.ContainsFunc(group, func(e Entry) bool { return e.Log == queue[0].Log }) {
		return delay{}
	}
	return delay{began.Add(min(overlapInterval, overlapFlushes*took)), len(group) + len(queue)}
}

// capacity learns the load above which the disk cannot write every byte twice. Beyond it a queue would stand for good,
// because portions are placed only while a queue makes them large. Groups are then spaced by placingInterval instead,
// which makes the portions large enough at a fraction of that latency. It is pure.
type capacity struct {
	began, ended         time.Time // of the current window, and of its last group
	bytes, twice, queued int64     // in the window: all, not placed, and in heavy groups
	congested            uint8     // a bit for each of the last windows

	limit  int64         // bytes per second; 0: unknown
	spaced int           // windows since the load exceeded the limit; 0: it does not
	hold   time.Duration // how long a limit is applied before it is learned again
	left   time.Duration // of that
	tested time.Time     // when the last limit expired
}

// observe takes a group's bytes, those that it placed, and the times between which it was written.
func (c *capacity) observe(bytes, placed int64, began, now time.Time) {
	if began.Sub(c.ended) > capacityWindow { // the load has paused
		c.began, c.bytes, c.twice, c.queued, c.congested, c.spaced = began, 0, 0, 0, 0, 0
	}
	c.ended, c.bytes, c.twice = now, c.bytes+bytes, c.twice+bytes-placed
	if bytes >= HeavyGroup {
		c.queued += bytes
	}
	if took := now.Sub(c.began); took >= capacityWindow {
		if c.spaced > 0 {
			c.endSpaced(took, now)
		} else {
			c.endUnspaced(took, now)
		}
		c.began, c.bytes, c.twice, c.queued = now, 0, 0, 0
	}
}

func (c *capacity) load(took time.Duration) int64 { return int64(float64(c.bytes) / took.Seconds()) }

// endUnspaced learns a limit from a queue that recurs although much is written twice. One stall is too short for that.
func (c *capacity) endUnspaced(took time.Duration, now time.Time) {
	if c.congested <<= 1; 3*c.queued >= c.bytes && 4*c.twice >= c.bytes && c.bytes > 0 {
		c.congested |= 1
	}
	if bits.OnesCount8(c.congested) >= congestedWindows {
		if now.Sub(c.tested) > minHold { // otherwise the last limit was right
			c.hold = 0
		}
		c.hold = min(max(holdGrowth*c.hold, minHold), maxHold)
		c.limit, c.left, c.congested = c.load(took)*3/4, c.hold, 0
	}
	if c.limit > 0 && c.load(took) >= c.limit {
		c.spaced = 1
	}
}

// endSpaced stops the spacing when it is no longer needed or does not help. If it fails from the start, the producers
// are waiting for their acknowledgements or the portions stay small, and the limit does not apply to this load.
func (c *capacity) endSpaced(took time.Duration, now time.Time) {
	c.left -= took
	switch helps := c.load(took) >= c.limit && 2*c.twice <= c.bytes; {
	case c.left <= 0:
		c.limit, c.spaced, c.tested = 0, 0, now
	case helps:
		c.spaced++
	case c.spaced == 1:
		c.limit, c.spaced = 0, 0
	default:
		c.spaced = 0
	}
}

// Spaced reports whether groups are spaced so that their portions can be placed. Any goroutine may call it.
func (c *Committer) Spaced() bool { return c.count.spaced.Load() }

// planDelay decides the delay of the next group. It is called between a group's flush and its acknowledgement.
func (c *Committer) planDelay(group []Entry, began time.Time, took time.Duration) {
	if c.o.Placing {
		bytes, placed := groupBytes(group)
		c.capacity.observe(bytes, placed, began, began.Add(took))
		c.count.spaced.Store(c.capacity.spaced > 0)
		c.count.twiceLimit.Store(c.capacity.limit)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.delay = overlapDelay(group, c.queue, began, took); c.capacity.spaced > 0 {
		c.delay = delay{until: began.Add(placingInterval)}
	}
}

// awaitDelay waits for the next group's delay, and reports whether there was one.
func (c *Committer) awaitDelay() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer func() { c.delay = delay{} }()
	left := time.Until(c.delay.until)
	if left <= 0 {
		return false
	}
	c.count.delayed.Add(1)
	defer time.AfterFunc(left, func() {
		c.mu.Lock() // so that the committer is not between its check and its Wait
		defer c.mu.Unlock()
		c.work.Signal()
	}).Stop()
	for !c.delay.over(len(c.queue), c.queued) && c.state() == nil && time.Now().Before(c.delay.until) {
		c.work.Wait()
	}
	return true
}
