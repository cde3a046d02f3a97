package uring

import (
	"runtime"
	"time"

	"github.com/streambus/streambus/engine/disk"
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
// Normally that takes two system calls, a write and a sync. RWF_DSYNC would save one, but on a drive that supports FUA the
// kernel then uses that in place of a flush, which takes consumer SSDs 2.4 times as long. The ring would pass the write
// through kernel workers, which adds a tenth to a fast flush, and more when the CPUs are busy.
//
// But an ordinary system call wakes the Go runtime's monitor thread, which then polls every 20 µs until the flush has
// ended. So under a light load on a fast disk, the write goes through the ring, which saves a ninth of the broker's CPU
// time at 500 flushes a second. A raw pwritev2 would do that too, but a stalled disk would then block the garbage collector,
// and with it every goroutine. The ring's wait has a timeout, and the collector's signal interrupts it. This write uses
// RWF_DSYNC, because a linked sync would cost more CPU time than the ring saves. If that makes it slow, the load is no longer
// light.
func (c *commitQueue) writeAlone(write operation, r request) {
	light := c.load.light
	if ForceLight != nil {
		light = *ForceLight
	}
	if !light || !c.hasRaw {
		disk.Syscalls{}.Write(write.write)
		return
	}

	r.async = true
	c.push(write, r)
	if c.unsent > 0 {
		n, _ := c.q.submitRaw() // After an error, drain submits again.
		c.unsent -= n
		c.inFlight += n
	}
	c.drain()
}

// ObserveFlush takes the committer's measurement of a group.
func (c *commitQueue) ObserveFlush(began, ended time.Time) {
	c.load.flushes++
	c.load.waited += ended.Sub(began)
	if ended.Sub(c.load.since) >= loadWindow {
		c.load.endWindow(ended, c.q.processTime(), runtime.GOMAXPROCS(0))
	}
}

// load tells whether the last window had frequent, fast flushes, and a processor to spare.
type load struct {
	light bool
	// The current window began at since, when the process had used cpu of CPU time.
	since time.Time
	cpu   time.Duration
	// flushes counts the flushes of the current window, and waited is their total duration.
	flushes int
	waited  time.Duration
}

// endWindow decides from the window that ends now whether the load is light, and begins the next window.
func (l *load) endWindow(now time.Time, cpu time.Duration, processors int) {
	elapsed, flushes := now.Sub(l.since), time.Duration(l.flushes)
	frequent, fast := elapsed < flushes*rareWrites, l.waited < flushes*maxRawWait
	spare := processors > 1 && float64(cpu-l.cpu+l.waited) < lightLoad*float64(elapsed)
	*l = load{light: frequent && fast && spare, since: now, cpu: cpu}
}
