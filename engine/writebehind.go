package engine

import (
	"slices"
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

// writeBehind tracks the logs with pending batches, and decides when the segment writer writes each. Waiting makes the
// writes larger. It is safe, since the commit log has the batches, and only memory limits it.
// Lock order: writeBehind.mu is a leaf.
type writeBehind struct {
	soft, hard int64 // bytes above which logs are written, and above which commits wait
	began      time.Time

	mu      lock.Mutex
	space   sync.Cond // signaled when bytes falls to hard, and on stop
	bytes   int64     // of all logs
	queued  logQueue  // logs with pending batches
	urgent  []*Log    // logs that have enough for one write, or borrowed batches
	timed   bool      // the segment writer's timer is running
	stopped bool      // the segment writer has exited

	wake chan struct{}
	busy atomic.Int64 // nanoseconds that the segment writer has spent writing
}

// backlog is a log's entry in writeBehind, whose lock guards it.
type backlog struct {
	bytes          int64         // negative while a portion is written but not yet added
	queued, urgent bool          // whether the log is in each queue
	since          time.Duration // when it was queued
	prev, next     *Log          // in that queue
}

// newWriteBehind sets the soft limit to a quarter of the cache. A cache chunk is freed only when every log that uses it
// is written, and by then as much again has arrived.
func newWriteBehind(cacheBytes int64) *writeBehind {
	q := &writeBehind{soft: max(cacheBytes/4, minWriteBehindBytes), began: time.Now(), wake: make(chan struct{}, 1)}
	q.hard = 2 * q.soft
	q.space.L = &q.mu
	return q
}

func (q *writeBehind) now() time.Duration { return time.Since(q.began) }

// logQueue is a list of logs, linked through their backlogs. The log that has waited longest is first.
type logQueue struct {
	first, last *Log
	len         int
}

func (q *logQueue) push(l *Log, now time.Duration) {
	b := &l.backlog
	b.queued, b.since, b.prev = true, now, q.last
	if q.last == nil {
		q.first = l
	} else {
		q.last.backlog.next = l
	}
	q.last = l
	q.len++
}

func (q *logQueue) remove(l *Log) {
	b := &l.backlog
	if b.prev == nil {
		q.first = b.next
	} else {
		b.prev.backlog.next = b.next
	}
	if b.next == nil {
		q.last = b.prev
	} else {
		b.next.backlog.prev = b.prev
	}
	b.queued, b.prev, b.next = false, nil, nil
	q.len--
}

// add records a group's portions, and reports whether the segment writer must wake to write or to start its timer.
func (q *writeBehind) add(portions []portion) (due bool) {
	now := q.now()
	q.mu.Lock()
	defer q.mu.Unlock()
	enough := int64(writeBytes)
	if q.crowded() {
		enough = writeBackPiece
	}
	for i := range portions {
		g := &portions[i]
		if g.placed {
			continue
		}
		b := &g.log.backlog
		q.bytes += g.bytes
		b.bytes += g.bytes
		if !b.queued && b.bytes > 0 {
			q.queued.push(g.log, now)
		}
		if !b.urgent && (b.bytes >= enough || g.borrows) {
			b.urgent = true
			q.urgent = append(q.urgent, g.log)
		}
	}
	return len(q.urgent) > 0 || q.bytes > q.soft || !q.timed && q.queued.len > 0
}

// signal wakes the segment writer.
func (q *writeBehind) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// release subtracts n bytes from a log's backlog. With any left, the log goes to the end of the queue.
func (q *writeBehind) release(l *Log, n int64) {
	q.mu.Lock()
	l.backlog.bytes -= n
	q.bytes -= n
	if l.backlog.queued {
		q.queued.remove(l)
	}
	if l.backlog.bytes > 0 {
		q.queued.push(l, q.now())
	}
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

// next returns a log to write. If none is due, it returns how long the segment writer may sleep, or 0 if it needs no
// timer: add then reports the next log.
func (q *writeBehind) next(now time.Duration) (l *Log, sleep time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.urgent) > 0 {
		l = q.urgent[0]
		l.backlog.urgent, q.urgent = false, slices.Delete(q.urgent, 0, 1)
		return l, 0
	}
	l = q.queued.first
	q.timed = l != nil
	if l == nil {
		return nil, 0
	}
	if left := l.backlog.since + maxWriteDelay - now; left > 0 && q.bytes <= q.soft {
		return nil, max(left, writeDelaySlack)
	}
	return l, 0
}

// crowded reports whether so many logs are pending that each should wait for a whole piece. The caller holds mu.
func (q *writeBehind) crowded() bool { return q.queued.len >= manyLogs }

// holdsBurst reports whether writing all that has been pending since a given time would be a burst.
func (q *writeBehind) holdsBurst(since time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.crowded() && q.queued.first.backlog.since < since
}

// stop releases all current and future waiters.
func (q *writeBehind) stop() {
	q.mu.Lock()
	q.stopped = true
	q.mu.Unlock()
	q.space.Broadcast()
}

// run is the segment writer. It writes pending batches until the engine stops or the disk fails.
func (q *writeBehind) run(vol *volume.Volume) {
	defer q.stop()
	var tick <-chan time.Time // nil while no log waits, so that an idle engine does not wake up
	for {
		now := q.now()
		l, sleep := q.next(now)
		if l != nil {
			err := l.writeOut() // after an error, the log stays queued
			q.busy.Add(int64(q.now() - now))
			if fault.Transient(err) && vol.Backoff() || err == nil {
				continue
			}
			return
		}
		if tick == nil && sleep > 0 {
			tick = time.After(sleep)
		}
		select {
		case <-q.wake:
		case <-tick:
			tick = nil
		case <-vol.Stopped():
			return
		case <-vol.Failed():
			return
		}
	}
}
