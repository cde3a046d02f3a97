package commit

import (
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
	"github.com/streambus/streambus/engine/internal/pace"
)

// The commit log makes a batch durable, so the write-back of its segment can wait. One rule shares the disk between commits
// and the background writes, which are write-back and checkpoints, much as Linux throttles dirty pages. It scales their usual pace
// by how much of the log no checkpoint covers yet:
//
//	share │                              ╱
//	    1 ┤· · · · · · · · · · ·┌────────      · · while commits do not queue
//	    0 ┼────────────────────╱               ─── while they do
//	      0                   half          full log
//
// A burst thus gets the whole disk until it has filled about half of the log. The other half takes what arrives while a
// checkpoint covers the first, so the committer never has to stop for one.
//
// Absorbing is a bet that the burst will end. If the load lasts, the disk must write the dirty pages on top of it, and at once where
// the broker begins to place batches, because such a sync can write the whole segment. A local SSD loses little then, since it
// writes twice about as fast as it places. A throttled volume places almost twice as fast. At 80 MB/s on one of 125 MB/s, absorbing
// raises the p99 two- to ninefold, and gains a closed loop nothing. So by default only a local SSD absorbs.

// BurstLimits bounds a burst. With the zero value, background writes never yield.
type BurstLimits struct {
	Time    time.Duration // for how long the commits get the whole disk
	Bytes   int64         // how much of the log counts as its capacity; this bounds the dirty pages
	Grows   bool          // The log may have more than Options.Files files.
	AnyDisk bool          // The disk need not be a local SSD.
}

// usage describes how full the commit log is.
type usage struct {
	// uncovered is the number of bytes above the last checkpoint.
	uncovered int64
	// remaining is the number of bytes that the log can still take.
	remaining int64
	// absorbed means that the uncovered bytes stem from a burst.
	absorbed bool
}

// burst is the state of the rule above. Its methods do no I/O and read no clock.
type burst struct {
	limits BurstLimits
	local  bool // The disk is a local SSD.

	at       time.Time // when the last group ended
	left     bool      // That group left entries in the queue.
	queueing float64   // the part of the time during which commits queue; a moving average

	// These sums cover the groups that had a queue, and decay over speedTime. Their quotient is the disk's speed.
	flushed, flushing float64

	// These measure the burst. Unlike usage, they include placed batches, and a checkpoint does not lower them. A lasting
	// overload is therefore absorbed only once, and cannot hold back checkpoints and seals for good.
	bytes, seconds float64
}

// observe accounts for a flushed group.
func (b *burst) observe(g diskmodel.Group) {
	// Divide the time since the previous group into a calm part, and a busy one with a queue.
	since := g.Ended
	if g.Bytes+g.Queued >= burstQueue {
		since = g.Began
		if b.left {
			since = b.at
		}
		took := g.Ended.Sub(g.Began)
		keep := diskmodel.Decay(took, speedTime)
		b.flushed, b.flushing = keep*b.flushed+float64(g.Bytes), keep*b.flushing+took.Seconds()
	}
	calm, busy := since.Sub(b.at), g.Ended.Sub(since)
	b.at, b.left = g.Ended, g.Queued > 0

	// The sums of the burst decay only while background writes do not yield at all. Otherwise they grow.
	b.queueing *= diskmodel.Decay(calm, queueingTime)
	if b.queueing < queueingFrom {
		keep := diskmodel.Decay(calm, burstPause)
		b.bytes, b.seconds, calm = keep*b.bytes, keep*b.seconds, 0
	}
	b.queueing = 1 - (1-b.queueing)*diskmodel.Decay(busy, queueingTime)
	if b.queueing >= queueingFrom {
		b.bytes += float64(g.Bytes)
		b.seconds += (calm + busy).Seconds()
	}
}

// ramp rises from 0 at x = from to 1 at x = to.
func ramp(x, from, to float64) float64 { return min(max((x-from)/(to-from), 0), 1) }

// speed returns the bytes per second that the disk takes while commits queue.
func (b *burst) speed() float64 { return b.flushed / max(b.flushing, time.Microsecond.Seconds()) }

// demand returns the part of the disk, from 0 to 1, that commits may claim from background writes. idle is how long
// the committer has had no group.
func (b *burst) demand(idle time.Duration) float64 {
	if b.limits.Time <= 0 || (!b.local && !b.limits.AnyDisk) {
		return 0
	}
	return ramp(b.queueing*diskmodel.Decay(idle, queueingTime), queueingFrom, queueingTo)
}

// spent returns how far the burst has exhausted its limits, from 0 to 1.
func (b *burst) spent(l usage) float64 {
	capacity := min(l.uncovered+l.remaining, b.limits.Bytes)
	if capacity <= 0 || b.limits.Time <= 0 {
		return 1
	}
	size, duration := max(b.bytes, float64(l.uncovered))/float64(capacity), b.seconds/b.limits.Time.Seconds()
	return max(ramp(size, absorbedFrom, absorbedTo), ramp(duration, absorbedFrom/absorbedTo, 1))
}

// share returns the pace of the background writes, as drawn above.
func (b *burst) share(l usage, idle time.Duration) pace.Share {
	if l.remaining <= 0 {
		return pace.Urgent
	}
	granted := 1 - b.demand(idle)*(1-b.spent(l))
	s := pace.Share{Factor: granted * max(float64(l.uncovered)/float64(l.remaining), 1)}
	if l.absorbed {
		s.Floor = b.speed() / catchUpDivisor
	}
	return s
}

func (c *Committer) usage() usage {
	at := c.Durable()
	remaining, absorbed := c.files.burstRemaining(at)
	return usage{max(int64(at)-int64(c.covered.Load()), 0), remaining, absorbed}
}

// observeBurst passes a flushed group to the rule, and reports whether the log is absorbing a burst.
func (c *Committer) observeBurst(g diskmodel.Group) (absorbing bool) {
	c.mu.Lock()
	c.burst.observe(g)
	speed := c.burst.speed()
	if c.burst.local { // One stall of the disk should not end a burst.
		speed *= 2
	}
	c.burst.local = c.model.Local(speed)
	b := c.burst
	c.mu.Unlock()

	if b.demand(0) < absorbingDemand {
		return false
	}
	c.files.beginBurst()
	return b.spent(c.usage()) < 1
}

// Share returns the share of the disk for write-back and checkpoints. Any goroutine may call it.
func (c *Committer) Share() pace.Share {
	c.mu.Lock()
	b := c.burst
	c.mu.Unlock()

	var idle time.Duration
	if c.Busy() == 0 {
		idle = time.Since(b.at)
	}
	return b.share(c.usage(), idle)
}

// Overtaken reports whether a checkpoint of the state at an LSN should start again, because it has waited for a burst. Its
// syncs would have to write the whole burst, and yet it would free only the files below that LSN.
func (c *Committer) Overtaken(at LSN) bool {
	l, since := c.usage(), int64(c.Durable()-at)
	return l.absorbed && since > max(l.uncovered/2, 2*c.o.FileBytes) && l.uncovered < 2*l.remaining
}
