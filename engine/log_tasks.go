package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/compact"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/segment"
)

// A log's background work is requested as tasks. The short ones share the engine's task queue. Maintenance takes long, so
// it has its own queue and goroutine, which seals rolled segments and finds the logs whose compaction is due
// (retention_compaction.go).

// task is a set of background tasks for a log. A task is requested under the log's lock, is never lost, and runs once
// however often it was requested.
type task uint8

const (
	taskGrow     task = 1 << iota // preallocate more of the active segment
	taskSync                      // sync an Interval log
	taskSnapshot                  // write a completed snapshot
	taskDelete                    // delete the files of removed segments
	taskMaintain                  // seal and compact segments
)

// pendingTasks holds a log's requested tasks. The log's lock guards it.
type pendingTasks struct {
	l         *Log
	requested task
	// missed holds the tasks that found their operation lock held. They are requested again when a lock is released.
	missed task
	// timer requests the next sync of an Interval log. It is nil if it is not running.
	timer *time.Timer
	// recheck is the timer of recheckLater. It is nil before its first use.
	recheck *time.Timer
	backlog cleanerBacklog
}

// request requests tasks. The caller does not hold mu.
func (x *pendingTasks) request(w task) {
	l := x.l
	l.mu.Lock()
	x.requestLocked(w)
	l.mu.Unlock()
}

// requestLocked requests tasks, and adds the log to each queue that does not have it yet. The caller holds mu.
func (x *pendingTasks) requestLocked(w task) {
	l := x.l
	fresh := w &^ x.requested
	if fresh&taskMaintain != 0 {
		l.e.maintenance.Add(maintenanceJob{x})
	}
	if fresh&^taskMaintain != 0 && x.requested&^taskMaintain == 0 {
		l.e.tasks.Add(x)
	}
	x.requested |= w
}

// take clears and returns the requested tasks among of.
func (x *pendingTasks) take(of task) task {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	w := x.requested & of
	x.requested &^= of
	return w
}

// Run implements work.Job. It runs all requested tasks except maintenance, which takes long.
func (x *pendingTasks) Run() {
	l := x.l
	w := x.take(^taskMaintain)
	if w&taskGrow != 0 {
		x.growAhead()
	}
	if w&taskSync != 0 {
		x.sync()
	}
	if w&taskSnapshot != 0 {
		l.ckpt.writeCompleted()
	}
	if w&taskDelete != 0 {
		x.deleteSegments()
	}
}

// errQueueClosed means that the engine accepts no more background work. The next Open does what remains.
var errQueueClosed = errors.New("the engine is closed")

// runMaintenance is the maintenance goroutine. It seals segments, and starts the compactions that are due.
func (x *housekeeper) runMaintenance() {
	e := x.e
	for {
		e.cleaners.dispatch(e)
		if e.maintenance.RunNext() {
			continue
		}
		select {
		case <-e.maintenance.Signaled():
		case <-e.vol.Stopped():
			return
		case <-e.vol.Failed():
			return
		}
	}
}

// maintenanceJob is a log's entry in the maintenance queue.
type maintenanceJob struct{ *pendingTasks }

// Run implements work.Job.
func (j maintenanceJob) Run() { j.maintain() }

// maintain seals the log's rolled segments, and queues it for compaction if that is due. If the maintenance lock is held,
// the task is requeued on release.
func (x *pendingTasks) maintain() {
	l := x.l
	x.take(taskMaintain)
	if !l.locks.tryLock(core.MaintenanceLock, taskMaintain) {
		return
	}
	held := maintenanceLock{l}
	defer held.unlock()

	held.seal()
	x.recheckLater()

	// This plan only decides whether and in which lane the log is queued. The cleaner plans again when the log's turn comes.
	r, err := held.planRound()
	held.reportCompaction(err)
	if r != nil {
		release(r.list)
		l.e.cleaners.add(l, compact.ClassOf(r.Plan, l.opts().Reserve))
	}
}

// minRecheck is the shortest delay of recheckLater.
const minRecheck = 100 * time.Millisecond

// recheckLater requests maintenance again while the last rolled segment is not compacted. It may be waiting for a
// compaction lag, the high watermark or the end of a transaction, none of which signals the cleaner. The delay grows with
// the time since the segment's last write, until the retention check is frequent enough.
func (x *pendingTasks) recheckLater() {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.segments.list
	if !l.opts().Compact || l.core.Closed() || len(list) < 2 || l.ckpt.cleaned >= list[len(list)-1].seg.Base {
		return
	}
	switch delay := max((l.e.vol.Elapsed()-list[len(list)-2].touched)/2, minRecheck); {
	case delay >= l.e.o.TidyInterval:
	case x.recheck == nil:
		x.recheck = time.AfterFunc(delay, func() { x.request(taskMaintain) })
	default:
		x.recheck.Reset(delay)
	}
}

// seal seals the log's rolled, fully written segments.
func (c maintenanceLock) seal() {
	l := c.l
	for {
		p, end := c.nextUnsealed()
		if p == nil {
			return
		}

		// Write the segment's dirty pages back under the pacer first, so that the seal's sync has little left to write.
		err := l.checkSealSpace(p)
		if err == nil {
			_, err = p.catchUp(c.limiter(pace.WriteBack))
		}
		if err == nil {
			err = p.seg.Seal(l.e.o.FS, &l.mu, l.id, end, c.limiter(pace.Seal))
		}
		// If this is the last reference, the segment has left the log, so an error does not matter.
		_ = p.seg.Release()

		switch {
		case disk.SyncFailed(err):
			// This fails the disk even if the log is closed, or the final checkpoint would record the segment as durable.
			_ = l.e.vol.Fail(fmt.Errorf("seal: %w", err))
			return
		case c.removed(p):
			// A trim has removed the segment meanwhile, and its deletion may have missed the side files that the seal has
			// just created. If they cannot be removed here either, they are harmless.
			_ = l.e.vol.ClassifyOpen(l.dir.Unseal(p.seg.Base))
		case err == nil:
		case errors.Is(err, segment.ErrCorrupt):
			if !p.quarantineError(err) {
				p.quarantineAll(err)
			}
		case errors.Is(err, fault.ErrStopped), errors.Is(err, errInterrupted):
			return
		case l.locks.closed():
			// The log is being closed or dropped, which may be the cause of the error.
			return
		default:
			// After a transient error, the next retention check requests the seal again. Any other error fails the disk.
			_ = l.e.vol.Classify(fmt.Errorf("seal: %w", err))
			return
		}
	}
}

// nextUnsealed acquires and returns a segment to seal, with its successor's base offset. It returns nil if there is none.
func (c maintenanceLock) nextUnsealed() (p *logSegment, end batch.Offset) {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, p := range l.segments.list {
		if i+1 < len(l.segments.list) && !l.core.Closed() && !p.seg.Sealed() && len(p.corrupt) == 0 &&
			l.core.Written >= l.segments.list[i+1].seg.Base {
			p.seg.Acquire()
			return p, l.segments.list[i+1].seg.Base
		}
	}
	return nil, 0
}

// removed reports whether the log is open and no longer contains p.
func (c maintenanceLock) removed(p *logSegment) bool {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	return !c.l.core.Closed() && !slices.Contains(c.l.segments.list, p)
}
