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
	missed    task        // tasks that found their operation lock held
	timer     *time.Timer // the Interval timer; nil if it is not running
	recheck   *time.Timer // see recheckLater; nil before its first use
	backlog   cleanerBacklog
}

// request requests tasks. The caller does not hold mu.
func (x *pendingTasks) request(w task) {
	l := x.l
	l.mu.Lock()
	x.requestLocked(w)
	l.mu.Unlock()
}

// requestLocked requests tasks. The caller holds mu.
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

// errQueueClosed means that the next Open does the remaining work.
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
	if x.take(taskMaintain); !l.locks.tryLock(core.MaintenanceLock, taskMaintain) {
		return
	}
	now := maintenanceLock{l}
	defer now.unlock()
	now.seal()
	x.recheckLater()
	r, err := now.planRound()
	if now.reportCompaction(err); r != nil {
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
		err := l.checkSealSpace(p)
		if err == nil {
			_, err = p.catchUp(c.limiter(pace.WriteBack))
		}
		if err == nil {
			err = p.seg.Seal(l.e.o.FS, &l.mu, l.id, end, c.limiter(pace.Seal))
		}
		_ = p.seg.Release() // the log or a reader still holds it, or it is deleted
		switch {
		case disk.SyncFailed(err): // even for a closed log: the final checkpoint must not record it as durable
			_ = l.e.vol.Fail(fmt.Errorf("seal: %w", err))
			return
		case c.removed(p): // deleted meanwhile, possibly before some side files were created
			_ = l.e.vol.ClassifyOpen(l.dir.Unseal(p.seg.Base)) // leftover files are harmless
		case err == nil:
		case errors.Is(err, segment.ErrCorrupt):
			if !p.quarantineError(err) {
				p.quarantineAll(err)
			}
		case errors.Is(err, fault.ErrStopped), errors.Is(err, errInterrupted):
			return
		case l.locks.closed(): // the directory is being removed
			return
		default:
			_ = l.e.vol.Classify(fmt.Errorf("seal: %w", err)) // after a transient error, the next retention check retries
			return
		}
	}
}

// nextUnsealed acquires and returns a segment to seal, with its successor's base offset; nil if there is none.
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
