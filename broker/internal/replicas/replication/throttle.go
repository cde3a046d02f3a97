package replication

import (
	"math"
	"slices"
	"sync"
	"time"
)

// Throttle limits the replication of partitions outside the ISR, across all leaders, or their verification. It counts its
// debt in bytes, so that a new rate also applies to earlier traffic. It is safe for concurrent use.
type Throttle struct {
	mu   sync.Mutex
	debt float64 // bytes received ahead of the rate, as of at
	at   time.Time
	rate int64 // in effect since at
}

// burst is how far replication may run ahead of its rate.
const burst = 100 * time.Millisecond

// Charge counts received bytes and returns how long their partition must wait. rate is in bytes per second; 0 counts as
// 1.
func (t *Throttle) Charge(now time.Time, bytes int, rate int64) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.debt = max(t.debt-now.Sub(t.at).Seconds()*float64(t.rate), 0) + float64(bytes)
	t.at, t.rate = now, max(rate, 1)
	const year = 365 * 24 * 60 * 60
	return max(time.Duration(min(t.debt/float64(t.rate), year)*float64(time.Second))-burst, 0)
}

// rateCheckInterval is how often throttled partitions check for a new rate. The old one may have delayed them by days.
const rateCheckInterval = time.Second

// throttledBytes limits a throttled partition's response, unless the rate allows more in 10 ms.
// Thousands may be fetched before the first one is delayed.
const throttledBytes = 64 << 10

// rate returns a replica's throttle in bytes per second, or a negative value for none. An ISR member is never
// throttled, because producers wait for it.
func (c *Core) rate(r *replica) int64 {
	rate, _ := c.throttleOf(r)
	return rate
}

// throttleOf returns a replica's rate, and the throttle that it shares with the others of that rate.
func (c *Core) throttleOf(r *replica) (int64, *Throttle) {
	if c.inSync(r) {
		return -1, nil
	}
	if rate := c.Rate(r.id); rate >= 0 {
		return rate, &c.throttle
	}
	if c.MoveRate == nil || (r.backlogEnd > 0 && r.log.EndOffset() >= r.backlogEnd) {
		return -1, nil
	}
	return c.MoveRate(r.id), &c.moves
}

func (c *Core) inSync(r *replica) bool { return slices.Contains(r.Role().ISR, c.Node) }

// maxBytes returns a replica's PartitionMaxBytes. A negative value reports a full disk; the leader then sends one
// batch, with which the follower retries. 0 cannot have that meaning, because it is a valid setting, in older releases
// too.
func (c *Core) maxBytes(r *replica) int {
	switch {
	case r.full:
		return -1
	case r.Blank():
		// A blank replica drops its first response to begin its initial sync, so one batch is enough.
		return 1
	case c.rate(r) >= 0:
		return int(min(int64(c.PartitionBytes), max(throttledBytes, c.rate(r)/100)))
	}
	return c.PartitionBytes
}

// windowResponses is the size of the window, in responses of replica.fetch.max.bytes: one that the follower flushes, one
// that waits for the next flush, and two on the network.
const windowResponses = 4

// window is how many bytes of a partition the leader may have in flight. With 0, the leader rewinds to the fetch offset
// and responds once.
func (c *Core) window(r *replica) int {
	if !r.pipelined || c.rate(r) >= 0 {
		return 0
	}
	return int(min(windowResponses*int64(c.PartitionBytes), math.MaxInt32))
}

// applyThrottle delays a replica that has exceeded its rate.
func (c *Core) applyThrottle(now time.Time, r *replica, bytes int) {
	rate, t := c.throttleOf(r)
	if rate < 0 {
		return
	}
	if wait := t.Charge(now, bytes, rate); wait > 0 {
		r.delayedUntil, r.rate = now.Add(wait), rate
	}
}
