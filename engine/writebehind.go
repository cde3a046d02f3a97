package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/volume"
)

// pending is a batch in the write-behind queue: durable in the commit log (or accepted, in an unlogged log), but not
// yet written to its segment.
type pending struct {
	b       batch.Batch
	segment *logSegment
	own     Owner      // of b; may be nil
	at      commit.LSN // of its frame
}

// writeBehind tracks the logs with pending batches. One goroutine writes them, several batches at a time, because with
// many logs a system call per batch would dominate the cost. Waiting is safe, since the commit log has the batches, and
// only memory limits it. Lock order: writeBehind.mu is a leaf.
type writeBehind struct {
	soft, hard int64 // bytes above which logs are written, and above which commits wait

	mu      lock.Mutex
	space   sync.Cond // signaled when bytes falls to hard, and on stop
	bytes   int64     // of all logs
	queued  logQueue  // logs with pending batches, oldest first
	urgent  logQueue  // logs with enough for one write
	timed   bool      // the segment goroutine's timer is running
	stopped bool      // the segment goroutine has exited

	wake chan struct{}
	busy atomic.Int64 // nanoseconds that the segment goroutine has spent writing
}

// backlog is a log's entry in writeBehind, whose lock guards it.
type backlog struct {
	bytes          int64
	queued, urgent bool // whether the log is in each queue
}

// newWriteBehind sets the soft limit to a quarter of the cache. A cache chunk is freed only when every log that uses it
// is written, and by then as much again has arrived.
func newWriteBehind(cacheBytes int64) *writeBehind {
	q := &writeBehind{soft: max(cacheBytes/4, minWriteBehindBytes), wake: make(chan struct{}, 1)}
	q.hard = 2 * q.soft
	q.space.L = &q.mu
	return q
}

// logQueue is a FIFO queue of logs.
type logQueue struct {
	logs []*Log
	head int
}

func (q *logQueue) len() int { return len(q.logs) - q.head }

func (q *logQueue) push(l *Log) {
	if q.head > 0 && len(q.logs) == cap(q.logs) {
		n := copy(q.logs, q.logs[q.head:])
		clear(q.logs[n:])
		q.logs, q.head = q.logs[:n], 0
	}
	q.logs = append(q.logs, l)
}

func (q *logQueue) pop() *Log {
	l := q.logs[q.head]
	q.logs[q.head] = nil
	q.head++
	return l
}

// add records a group's portions, and reports whether the segment goroutine must wake to write or to start its timer.
func (q *writeBehind) add(portions []portion) (due bool) {
	q.mu.Lock()
	for i := range portions {
		g := &portions[i]
		if g.placed {
			continue
		}
		l := g.log
		q.bytes += g.bytes
		l.backlog.bytes += g.bytes
		if !l.backlog.queued {
			l.backlog.queued = true
			q.queued.push(l)
		}
		if !l.backlog.urgent && (l.backlog.bytes >= writeBytes || g.borrows) {
			l.backlog.urgent = true
			q.urgent.push(l)
		}
	}
	due = q.urgent.len() > 0 || q.bytes > q.soft || !q.timed && q.queued.len() > 0
	q.mu.Unlock()
	return due
}

// signal wakes the segment goroutine.
func (q *writeBehind) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// release subtracts n bytes from a log's backlog.
func (q *writeBehind) release(l *Log, n int64) {
	q.mu.Lock()
	l.backlog.bytes -= n
	q.bytes -= n
	fits := q.bytes <= q.hard
	q.mu.Unlock()
	if fits {
		q.space.Broadcast()
	}
}

// throttle waits while the queue exceeds its hard limit.
func (q *writeBehind) throttle() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.bytes > q.hard && !q.stopped {
		q.space.Wait()
	}
}

// next returns a log to write, or nil. late counts down the waiting logs to return even below the soft limit.
func (q *writeBehind) next(late *int) *Log {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.urgent.len() > 0 {
		l := q.urgent.pop()
		l.backlog.urgent = false
		return l
	}
	if q.queued.len() > 0 && (q.bytes > q.soft || *late > 0) {
		*late = max(*late-1, 0)
		l := q.queued.pop()
		l.backlog.queued = false
		return l
	}
	return nil
}

// requeue queues a log again after a failed write.
func (q *writeBehind) requeue(l *Log) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !l.backlog.queued {
		l.backlog.queued = true
		q.queued.push(l)
	}
}

func (q *writeBehind) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.queued.len()
}

// needsTimer reports whether a log waits. If none does, add reports the next one.
func (q *writeBehind) needsTimer() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.timed = q.queued.len() > 0
	return q.timed
}

// stop releases all current and future waiters.
func (q *writeBehind) stop() {
	q.mu.Lock()
	q.stopped = true
	q.mu.Unlock()
	q.space.Broadcast()
}

// run is the segment goroutine. It writes pending batches until the engine stops or the disk fails.
func (q *writeBehind) run(vol *volume.Volume) {
	defer q.stop()
	var tick <-chan time.Time // nil while no log waits, so that an idle engine does not wake up
	for late := 0; ; {
		if l := q.next(&late); l != nil {
			began := time.Now()
			err := l.writeOut()
			q.busy.Add(int64(time.Since(began)))
			if fault.Transient(err) {
				q.requeue(l)
				if vol.Backoff() {
					continue
				}
			}
			if err != nil {
				return
			}
			continue
		}
		if tick == nil && q.needsTimer() {
			tick = time.After(maxWriteDelay)
		}
		select {
		case <-q.wake:
		case <-tick:
			tick, late = nil, q.waiting()
		case <-vol.Stopped():
			return
		case <-vol.Failed():
			return
		}
	}
}
