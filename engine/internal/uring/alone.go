package uring

import (
	"errors"
	"runtime"
	"syscall"
	"time"
)

const (
	// maxRawWait covers the flush of a network volume. A slower one releases the processor.
	maxRawWait = 2 * time.Millisecond
	loadWindow = 20 * time.Millisecond
)

// LightLoad is the number of busy processors below which the committer may keep one while it waits. It is a variable only
// so that tests can force either strategy.
var LightLoad = 0.7

// writeAlone does a group's only write, which is durable, and waits for it.
//
// An ordinary system call wakes the Go runtime's monitor thread, which then polls every 20 µs until the flush has ended.
// At a few hundred flushes a second, that is a fifth of a broker's CPU time. A raw pwritev2 would avoid it, but a stalled
// disk would then block the garbage collector, and with it every goroutine. The ring's wait has a timeout, and the
// collector's signal interrupts it.
func (c *commitQueue) writeAlone(write operation, r request) {
	began := time.Now()
	if began.Sub(c.load.since) >= loadWindow {
		c.load.endWindow(began, c.q.processTime(), runtime.GOMAXPROCS(0))
	}
	if c.load.light && !c.noRaw {
		r.async = true
		c.push(write, r)
		if c.unsent > 0 {
			n, err := c.q.submitRaw() // After an error, drain submits again.
			c.unsent, c.inFlight, c.noRaw = c.unsent-n, c.inFlight+n, errors.Is(err, syscall.EINVAL)
		}
		c.drain()
	} else {
		// Other goroutines need the processor, and the monitor is awake anyway. The ring would pass the write through
		// kernel workers, which adds a tenth to a fast flush, and more when the CPUs are busy.
		write.res = c.q.writeNow(r)
		c.ops = append(c.ops, write)
	}
	c.load.waited += time.Since(began)
}

// load tells whether the process had a processor to spare in the last window.
type load struct {
	light  bool
	since  time.Time     // the start of the current window
	cpu    time.Duration // of the process, until then
	waited time.Duration // for lone writes, since then
}

func (l *load) endWindow(now time.Time, cpu time.Duration, processors int) {
	busy := float64(cpu-l.cpu+l.waited) / float64(now.Sub(l.since))
	*l = load{light: processors > 1 && busy < LightLoad, since: now, cpu: cpu}
}
