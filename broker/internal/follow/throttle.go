package follow

import (
	"math"
	"slices"
	"sync"
	"time"
)

// throttle bounds the bytes that are copied of partitions that are not in sync yet, from all leaders together. What is owed is counted in bytes, so that a
// new rate holds for what was copied before, too.
type throttle struct {
	mu   sync.Mutex
	owed float64 // bytes that were copied, and not paid for by time, at a moment
	at   time.Time
	rate int64 // since then
}

// burst is how far copying may be ahead of its rate.
const burst = 100 * time.Millisecond

// paid says how long a partition has to rest of which so many bytes have come. rate is in bytes a second; 0: none at all.
func (t *throttle) paid(now time.Time, bytes int, rate int64) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.owed = max(t.owed-now.Sub(t.at).Seconds()*float64(t.rate), 0) + float64(bytes)
	t.at, t.rate = now, max(rate, 1)
	const year = 365 * 24 * 60 * 60
	return max(time.Duration(min(t.owed/float64(t.rate), year)*float64(time.Second))-burst, 0)
}

// rateLook is how often partitions that rest are asked whether the rate for which they do still holds: it may have been so low that they would rest for days.
const rateLook = time.Second

// slowBytes is about how much is asked of a partition at a time that is not copied as fast as it can be. There may be thousands, and all are asked about before
// the first one rests.
const slowBytes = 64 << 10

// rate is how many bytes a second may be copied of partitions like this one; below 0: as many as there are. One that is in sync is never held up: producers
// wait for it.
func (s *source) rate(c *copied) int64 {
	if s.inSync(c) {
		return -1
	}
	return s.f.o.Rate(c.at)
}

func (s *source) inSync(c *copied) bool { return slices.Contains(c.Role().ISR, s.f.o.Node) }

// most is how many bytes of a partition are to come at a time. Below 0 it tells the leader that there is no room for any; it sends one batch, which tries that
// again. 0 may be set, also where an older broker follows.
func (s *source) most(c *copied) int {
	switch {
	case c.full:
		return -1
	case c.Blank():
		return 1 // one batch, to see that there is any: it comes again
	case s.rate(c) >= 0:
		return min(s.f.o.Partition, slowBytes)
	}
	return s.f.o.Partition
}

// windowResponses is the size of the window, in responses of replica.fetch.max.bytes: one that the follower flushes, one
// that waits for the next flush, and two on the network.
const windowResponses = 4

// window is how many bytes of a partition the leader may have in flight. With 0, the leader rewinds to the fetch offset
// and responds once.
func (s *source) window(c *copied) int {
	if !c.pipelined || s.rate(c) >= 0 {
		return 0
	}
	return int(min(windowResponses*int64(s.f.o.Partition), math.MaxInt32))
}

// slow has a partition rest that was copied faster than it may be.
func (s *source) slow(c *copied, bytes int) {
	rate := s.rate(c)
	if rate < 0 {
		return
	}
	now := time.Now()
	if rest := s.f.throttle.paid(now, bytes, rate); rest > 0 {
		c.until, c.rate = now.Add(rest), rate
	}
}
