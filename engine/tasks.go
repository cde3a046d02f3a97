package engine

import (
	"errors"
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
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

// requestLocked requests tasks. The caller holds mu.
func (x *pendingTasks) requestLocked(w task) {
	l := x.l
	fresh := w &^ x.requested
	if fresh&taskMaintain != 0 {
		l.e.maintenance.add(l)
	}
	if fresh&^taskMaintain != 0 && x.requested&^taskMaintain == 0 {
		l.e.tasks.add(l)
	}
	x.requested |= w
}

// request requests tasks. The caller does not hold mu.
func (x *pendingTasks) request(w task) {
	l := x.l
	l.mu.Lock()
	x.requestLocked(w)
	l.mu.Unlock()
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

// run runs all requested tasks except maintenance, which takes long.
func (x *pendingTasks) run() {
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

// workQueue holds one goroutine's work: logs with pending tasks, each at most once, and functions. Its lock is a leaf.
type workQueue struct {
	mu     lock.Mutex
	logs   []*Log
	work   []func()
	closed bool          // accepts no more functions
	wake   chan struct{} // signals new work
}

func newWorkQueue() *workQueue { return &workQueue{wake: make(chan struct{}, 1)} }

func (a *workQueue) add(l *Log) {
	a.mu.Lock()
	a.logs = append(a.logs, l)
	a.mu.Unlock()
	a.signal()
}

// do queues f. It returns false if the queue is closed.
func (a *workQueue) do(f func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false
	}
	a.work = append(a.work, f)
	a.signal()
	return true
}

func (a *workQueue) signal() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// next returns a log or a function, or two nils if the queue is empty.
func (a *workQueue) next() (l *Log, f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case len(a.work) > 0:
		f, a.work[0] = a.work[0], nil
		a.work = a.work[1:]
	case len(a.logs) > 0:
		l, a.logs[0] = a.logs[0], nil
		a.logs = a.logs[1:]
	}
	return l, f
}

// errQueueClosed means that the next Open does the remaining work.
var errQueueClosed = errors.New("the engine is closed")

// close makes later calls of do fail.
func (a *workQueue) close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
}

// run runs queued work until the engine stops.
func (a *workQueue) run(stopped <-chan struct{}) {
	for {
		a.drain()
		select {
		case <-a.wake:
		case <-stopped:
			a.drain()
			return
		}
	}
}

// drain runs work until the queue is empty.
func (a *workQueue) drain() {
	for {
		switch l, f := a.next(); {
		case f != nil:
			f()
		case l != nil:
			l.tasks.run()
		default:
			return
		}
	}
}
