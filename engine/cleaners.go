package engine

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/internal/compact"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/pace"
)

// CleanerOptions configure compaction. Values below 1 act as 1.
type CleanerOptions struct {
	// how many logs are compacted at once; besides them, one that is small or has LogOptions.Reserve
	Threads        int
	MapBytes       int   // the most memory for the offset maps of all threads; a map exists only during a round
	BytesPerSecond int64 // the limit on reads plus writes of all threads
}

// SetCleaner replaces Options.CleanerBytes and Options.CleanBytesPerSecond, and the default of one thread. The rate
// applies within a second, and the rest from the next round on.
func (e *Engine) SetCleaner(o CleanerOptions) {
	o.Threads, o.BytesPerSecond = max(o.Threads, 1), max(o.BytesPerSecond, 1)
	e.cleaners.options.Store(&o)
	e.pacer.SetLimit(pace.Compaction, o.BytesPerSecond)
	e.maintenance.signal()
}

// cleaners runs the compaction rounds that the maintenance goroutine finds due, each in its own goroutine.
type cleaners struct {
	options atomic.Pointer[CleanerOptions]

	mu    lock.Mutex // a leaf
	queue compact.Queue[*Log]
}

// cleanerBacklog is the part of a log that waits for compaction. The log's lock guards it.
type cleanerBacklog struct {
	bytes int64         // dirty bytes; 0 while no round is due
	since time.Duration // when a round became due, by Volume.Elapsed
}

// setBacklog records the dirty bytes of the round that is due, or 0.
func (x maintenanceLock) setBacklog(bytes int64) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tasks.backlog.bytes == 0 && bytes > 0 {
		l.tasks.backlog.since = l.e.vol.Elapsed()
	}
	l.tasks.backlog.bytes = bytes
}

func (c *cleaners) add(l *Log, class compact.Class) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.Add(l, class)
}

// dispatch starts the rounds for which a lane is free. Only the maintenance goroutine calls it.
func (c *cleaners) dispatch(e *Engine) {
	o := c.options.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		l, express, ok := c.queue.Next(o.Threads)
		if !ok {
			return
		}
		e.wg.Go(func() {
			l.tasks.clean(&compaction{mapBytes: compact.MapBytes(o.MapBytes, o.Threads, express)})
			c.mu.Lock()
			c.queue.Done(express)
			c.mu.Unlock()
			e.maintenance.signal()
		})
	}
}

// clean runs one round. If the maintenance lock is held, the log is checked again on release.
func (x *pendingTasks) clean(c *compaction) {
	if !x.l.locks.tryLock(core.MaintenanceLock, taskMaintain) {
		return
	}
	now := maintenanceLock{x.l}
	defer now.unlock()
	now.reportCompaction(now.compact(c))
}
