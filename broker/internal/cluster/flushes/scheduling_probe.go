package flushes

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/engine/timing"
)

const (
	schedulingInterval = 10 * time.Millisecond
	schedulingLinger   = time.Minute // after the last flush; then an idle broker sleeps
)

// schedulingProbe measures scheduling delay by how late a goroutine wakes. That covers a cgroup's CPU limit, a busy machine
// or hypervisor, and the runtime's own queues.
type schedulingProbe struct {
	wake chan struct{}

	mu     sync.Mutex
	delays timing.Histogram
	due    time.Time // of the next wakeup; zero while the probe is paused
	until  time.Time // when it pauses
}

func newSchedulingProbe() *schedulingProbe {
	return &schedulingProbe{wake: make(chan struct{}, 1), until: time.Now().Add(schedulingLinger)}
}

// run measures until ctx ends.
func (p *schedulingProbe) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-p.wake:
		case <-ctx.Done():
			return
		}
		if p.woken(time.Now()) {
			timer.Reset(schedulingInterval)
		}
	}
}

// woken records a wakeup, and reports whether another is due.
func (p *schedulingProbe) woken(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.observe(now)
	p.due = now.Add(schedulingInterval)
	if now.After(p.until) {
		p.due = time.Time{}
	}
	return !p.due.IsZero()
}

func (p *schedulingProbe) observe(now time.Time) {
	if !p.due.IsZero() && now.After(p.due) {
		p.delays.Observe(now.Sub(p.due))
		p.due = now
	}
}

// sample returns all delays so far, including one in progress, and whether the probe has been running. If the broker is
// busy, it runs from now on.
func (p *schedulingProbe) sample(now time.Time, busy bool) (delays timing.Snapshot, running bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.observe(now)
	running = !p.due.IsZero()
	if busy {
		p.until = now.Add(schedulingLinger)
	}
	if busy && !running {
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
	return p.delays.Snapshot(), running
}
