package uring

import (
	"runtime"
	"time"
)

const (
	// maxRawWait is how long the committer keeps its processor while it waits. On a slower disk, the ring's kernel workers
	// would add more latency than they save.
	maxRawWait = time.Millisecond
	// Writes that are further apart than rareWrites cost too little CPU time to matter.
	rareWrites = 10 * time.Millisecond
	// lightLoad is the number of busy processors, the committer's included, below which the process can spare one. A
	// producer that sends after each acknowledgement keeps the committer or its connection busy throughout, and exceeds it.
	lightLoad  = 0.9
	loadWindow = 40 * time.Millisecond
)

// ForceLight replaces the measured load unless it is nil, so that engine/proof can test either strategy.
var ForceLight *bool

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
	if c.load.light && c.hasRaw {
		r.async = true
		c.push(write, r)
		if c.unsent > 0 {
			n, _ := c.q.submitRaw() // After an error, drain submits again.
			c.unsent, c.inFlight = c.unsent-n, c.inFlight+n
		}
		c.drain()
	} else {
		// Other goroutines need the processor, and the monitor is awake anyway. The ring would pass the write through
		// kernel workers, which adds a tenth to a fast flush, and more when the CPUs are busy.
		write.res = c.q.writeNow(r)
		c.ops = append(c.ops, write)
	}
	c.load.writes++
	c.load.waited += time.Since(began)
}

// load tells whether the last window had frequent, fast writes, and a processor to spare.
type load struct {
	light  bool
	since  time.Time     // the start of the current window
	cpu    time.Duration // of the process, until then
	writes int           // lone writes since then
	waited time.Duration // their total duration
}

func (l *load) endWindow(now time.Time, cpu time.Duration, processors int) {
	elapsed, writes := now.Sub(l.since), time.Duration(l.writes)
	frequent, fast := elapsed < writes*rareWrites, l.waited < writes*maxRawWait
	spare := processors > 1 && float64(cpu-l.cpu+l.waited) < lightLoad*float64(elapsed)
	*l = load{light: frequent && fast && spare, since: now, cpu: cpu}
	if ForceLight != nil {
		l.light = *ForceLight
	}
}
