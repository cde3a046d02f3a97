package measure

import (
	"sync"
	"time"
)

// Throttle tracks the throttle times that brokers return to clients that exceed a quota. A throttle counts in every
// sample that it overlaps, because the client sends nothing to that broker until it ends. The zero value is ready to
// use, and it is safe for concurrent use.
type Throttle struct {
	mu      sync.Mutex
	longest time.Duration // in effect since the last sample; mu guards this and all fields below
	last    time.Duration // the throttle that ends last
	until   time.Time     // its end
}

// Record records a response's throttle time.
func (t *Throttle) Record(d time.Duration, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.longest = max(t.longest, d)
	if until := now.Add(d); until.After(t.until) {
		t.last, t.until = d, until
	}
}

// take returns the longest throttle time in effect since the previous call.
func (t *Throttle) take(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	longest := t.longest
	t.longest = 0
	if t.until.After(now) {
		t.longest = t.last
	}
	return longest
}
