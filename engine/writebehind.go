package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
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

// writeBackLock is a held core.WriteBackLock: the right to write a log's pending batches to its segments.
type writeBackLock struct{ l *Log }

// lockWriteBack waits for the write-back lock, even if the log is dropped. The caller holds mu.
func (x *opLocks) lockWriteBack() writeBackLock {
	l := x.l
	for !l.core.TryLock(core.WriteBackLock) {
		l.changed.Wait()
	}
	return writeBackLock{l}
}

func (w writeBackLock) unlock() { w.l.locks.unlock(core.WriteBackLock) }

// writeOut writes the batches that were pending at the call to the log's segments, in the page cache, and makes them
// readable there. Any goroutine may call it, without the log's lock. Errors come from Volume.Classify. After an error
// the batches stay readable in memory, and if the error was transient, the next call writes them.
func (l *Log) writeOut() error {
	l.mu.Lock()
	w := l.locks.lockWriteBack()
	batches, err := l.unwritten, error(nil)
	if len(batches) > 0 {
		err = l.e.Err()
	}
	if len(batches) == 0 || err != nil {
		l.core.Unlock(core.WriteBackLock)
		l.changed.Broadcast()
		l.mu.Unlock()
		return err
	}
	l.unwritten = l.spare[:0]
	l.mu.Unlock()
	defer w.unlock()
	return w.write(batches)
}

// write writes pending batches, and requeues the rest after an error.
func (w writeBackLock) write(batches []pending) error {
	l := w.l
	for n := 0; n < len(batches); {
		end := n + 1
		for end < len(batches) && batches[end].segment == batches[n].segment {
			end++
		}
		if err := w.writeRun(batches[n].segment, batches[n:end]); err != nil {
			l.mu.Lock()
			l.unwritten = append(batches[n:len(batches):len(batches)], l.unwritten...)
			l.mu.Unlock()
			return l.e.vol.Classify(err)
		}
		n = end
	}
	clear(batches)
	l.spare = batches[:0]
	return nil
}

var runs = sync.Pool{New: func() any { return new([][]byte) }}

// writeRun writes consecutive batches of one segment in one call, and makes them readable there.
func (w writeBackLock) writeRun(p *logSegment, run []pending) error {
	l := w.l
	pool := runs.Get().(*[][]byte)
	bufs, size := (*pool)[:0], int64(0)
	for i := range run {
		bufs = append(bufs, run[i].b)
		size += int64(len(run[i].b))
	}
	err := p.seg.Write(bufs, p.seg.Size()) // only the holder of this lock changes the size
	clear(bufs)
	*pool = bufs[:0]
	runs.Put(pool)
	if err != nil {
		return err
	}
	l.mu.Lock()
	w.wrote(p, run, p.seg.Append)
	l.behind -= size
	p.dirty = true
	p.writeBackLater()
	l.mu.Unlock()
	for i := range run {
		if run[i].own != nil {
			run[i].own.Release()
		}
	}
	l.e.writeBehind.release(l, size)
	return nil
}

// wrote calls add to make batches readable in their segment, and completes a snapshot draft that ends at one of them.
// The caller holds the log's lock.
func (w writeBackLock) wrote(p *logSegment, run []pending, add func(h batch.Batch, size int64)) {
	l := w.l
	for i := range run {
		b := run[i].b
		add(b, int64(len(b)))
		l.ckpt.sinceSnapshot += int64(len(b))
		next := b.NextOffset()
		drafted := next == l.ckpt.draft.at
		if i < len(run)-1 && !drafted {
			continue
		}
		p.noteLast(b)
		l.core.Flush(max(l.core.Flushed, next)) // a log that is not Fsync counts as flushed here
		l.core.Write(next)
		if drafted {
			l.ckpt.completed = completedSnapshot{next, p.snapshot(l.ckpt.draft.producers)}
			l.tasks.requestLocked(taskSnapshot)
		}
	}
	p.touched = l.e.vol.Elapsed()
	l.ckpt.lsn = max(l.ckpt.lsn, run[len(run)-1].at)
	for i, q := range l.segments.list[:len(l.segments.list)-1] {
		if q == p && l.core.Written == l.segments.list[i+1].seg.Base { // the rolled segment is fully written
			l.tasks.requestLocked(taskMaintain)
		}
	}
}

// discard releases pending batches that will never be written. The log is closed, and the caller holds its lock.
func (w writeBackLock) discard() {
	l, bytes := w.l, int64(0)
	for i := range l.unwritten {
		b := l.unwritten[i].b
		bytes += int64(len(b))
		l.core.Flush(max(l.core.Flushed, b.NextOffset())) // still reported to the observer
		if own := l.unwritten[i].own; own != nil {
			own.Release()
		}
	}
	l.unwritten, l.spare, l.behind = nil, nil, 0
	l.e.writeBehind.release(l, bytes)
}
