package engine

import (
	"math"
	"slices"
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

// This file is write-behind: the engine writes acknowledged batches from memory to their segments. It follows
// publisher.Flushed (write_publish.go). The writes go to the page cache and make nothing durable. Sending the dirty pages
// to the disk is the next stage, write-back (checkpoint_writeback.go).
//
// Each log queues its pending batches in Log.pending, and Log.writePending writes them. The segment writer, one
// goroutine for all logs, calls it when writeBehind says that a log is due. Any other goroutine that needs the batches
// in the file calls it too. The log's write-behind lock lets one of them write at a time.

// writeBehind tracks the logs with pending batches, and decides when the segment writer writes each. Waiting makes the
// writes larger, and it is safe, because the commit log has the batches.
//
// Lock order: writeBehind.mu is a leaf.
type writeBehind struct {
	// Above soft bytes, the segment writer writes logs without waiting. Above hard bytes, group commits wait for it.
	soft, hard int64
	began      time.Time

	mu      lock.Mutex
	space   sync.Cond // signaled when bytes falls to hard, and on stop
	bytes   int64     // the pending bytes of all logs
	queued  logQueue  // the logs with pending batches
	urgent  []*Log    // the logs that have enough for one write, or borrowed batches
	timed   bool      // the segment writer's timer is running
	stopped bool      // the segment writer has exited

	wake chan struct{}
	busy atomic.Int64 // nanoseconds that the segment writer has spent writing
}

// pending is a batch in the write-behind queue: durable in the commit log (or accepted, in an unlogged log), but not
// yet written to its segment.
type pending struct {
	b       batch.Batch
	segment *logSegment
	own     Owner      // the owner of b's memory; may be nil
	at      commit.LSN // the LSN of the batch's frame
}

// backlog is a log's entry in writeBehind, whose lock guards it.
type backlog struct {
	// bytes is the size of the log's pending batches. It is briefly negative if a goroutine writes a portion before
	// the committer has passed it to writeBehind.add.
	bytes int64
	// queued and urgent say whether the log is in writeBehind.queued and in writeBehind.urgent.
	queued, urgent bool
	// since is when the log entered writeBehind.queued, and prev and next are its neighbors there.
	since      time.Duration
	prev, next *Log
}

// newWriteBehind sets the soft limit to a quarter of the cache. Pending batches pin more than their own size, because a
// cache chunk is freed only when every log that uses it is written, and by then as much again has arrived.
func newWriteBehind(cacheBytes int64) *writeBehind {
	q := &writeBehind{soft: max(cacheBytes/4, minWriteBehindBytes), began: time.Now(), wake: make(chan struct{}, 1)}
	q.hard = 2 * q.soft
	q.space.L = &q.mu
	return q
}

func (q *writeBehind) now() time.Duration { return time.Since(q.began) }

// add records a group's portions, and reports whether the segment writer must wake to write or to start its timer.
func (q *writeBehind) add(portions []portion) (due bool) {
	now := q.now()
	q.mu.Lock()
	defer q.mu.Unlock()

	enough := int64(writeBytes)
	if q.hasManyLogs() {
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
	return len(q.urgent) > 0 || q.bytes > q.soft || (!q.timed && q.queued.len > 0)
}

// hasManyLogs reports whether so many logs have pending batches that each should wait for a whole write-back piece (see
// manyLogs). The caller holds mu.
func (q *writeBehind) hasManyLogs() bool { return q.queued.len >= manyLogs }

// signal wakes the segment writer.
func (q *writeBehind) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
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

// run is the segment writer. It writes pending batches until the engine stops or the disk fails.
func (q *writeBehind) run(vol *volume.Volume) {
	defer q.stop()

	// tick is nil while no log waits, so that an idle engine does not wake up.
	var tick <-chan time.Time
	for {
		now := q.now()
		l, sleep := q.next(now)
		if l != nil {
			// After an error the log stays queued, so its write is retried if the error is transient.
			err := l.writePending()
			q.busy.Add(int64(q.now() - now))
			if err == nil || (fault.Transient(err) && vol.Backoff()) {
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

// next returns a log to write. If none is due, it returns how long the segment writer may sleep. That is 0 if no log has
// pending batches. The segment writer then needs no timer, because the next call of add has it woken.
func (q *writeBehind) next(now time.Duration) (l *Log, sleep time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.urgent) > 0 {
		l = q.urgent[0]
		l.backlog.urgent = false
		q.urgent = slices.Delete(q.urgent, 0, 1)
		return l, 0
	}

	// The log that has waited longest is due after maxWriteDelay, or at once above the soft limit.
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

// release subtracts n bytes from a log's backlog. If any remain, the log goes to the end of the queue.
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

// holdsBurst reports whether many logs have pending batches, and one of them was queued before the given time. Writing
// them all at once would be a burst of small writes.
func (q *writeBehind) holdsBurst(since time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.hasManyLogs() && q.queued.first.backlog.since < since
}

// stop ends all current and future waits in throttle.
func (q *writeBehind) stop() {
	q.mu.Lock()
	q.stopped = true
	q.mu.Unlock()
	q.space.Broadcast()
}

// writePending writes the batches that were pending at the call to the log's segments, in the page cache, and makes them
// readable there. Any goroutine may call it, without the log's lock. Errors come from Volume.Classify. After an error
// the batches stay readable in memory, and if the error was transient, the next call writes them.
func (l *Log) writePending() error { return l.writePendingBelow(math.MaxUint64) }

// writePendingBelow is writePending for the batches whose frames lie below an LSN.
func (l *Log) writePendingBelow(end commit.LSN) error {
	// Waiting for the lock also waits for the batches that another goroutine has taken from the queue and is writing.
	l.mu.Lock()
	w := l.locks.lockWriteBehind()
	n := len(l.pending)
	for n > 0 && l.pending[n-1].at >= end {
		n--
	}
	batches := l.pending[:n]

	// A failed disk is an error only if there is something to write.
	var err error
	if len(batches) > 0 {
		err = l.e.Err()
	}
	if len(batches) == 0 || err != nil {
		l.core.Unlock(core.WriteBehindLock)
		l.changed.Broadcast()
		l.mu.Unlock()
		return err
	}

	// The queue moves to its second buffer, so that the committer can add batches while these are written without mu.
	later := l.pending[n:]
	l.pending = append(l.spare[:0], later...)
	clear(later)
	l.mu.Unlock()

	defer w.unlock()
	return w.write(batches)
}

// writeBehindLock is a held core.WriteBehindLock: the right to write a log's pending batches to its segments.
type writeBehindLock struct{ l *Log }

// lockWriteBehind waits for the write-behind lock, even if the log is dropped. The caller holds mu.
func (x *opLocks) lockWriteBehind() writeBehindLock {
	l := x.l
	for !l.core.TryLock(core.WriteBehindLock) {
		l.changed.Wait()
	}
	return writeBehindLock{l}
}

func (w writeBehindLock) unlock() { w.l.locks.unlock(core.WriteBehindLock) }

// write writes batches that the caller has taken from the queue, in one run for each segment. After an error, it returns
// the unwritten ones to the front of the queue.
func (w writeBehindLock) write(batches []pending) error {
	l := w.l
	for n := 0; n < len(batches); {
		end := n + 1
		for end < len(batches) && batches[end].segment == batches[n].segment {
			end++
		}
		if err := w.writeRun(batches[n].segment, batches[n:end]); err != nil {
			l.mu.Lock()
			l.pending = append(batches[n:len(batches):len(batches)], l.pending...)
			l.mu.Unlock()
			return l.e.vol.Classify(err)
		}
		n = end
	}

	clear(batches)
	l.spare = batches[:0]
	return nil
}

// runs pools the vectors of writeRun.
var runs = sync.Pool{New: func() any { return new([][]byte) }}

// writeRun writes consecutive batches of one segment in one call, and makes them readable there.
func (w writeBehindLock) writeRun(p *logSegment, run []pending) error {
	l := w.l

	// Only the holder of the write-behind lock changes the segment's size, so reading it needs no mutex.
	pool := runs.Get().(*[][]byte)
	bufs, size := (*pool)[:0], int64(0)
	for i := range run {
		bufs = append(bufs, run[i].b)
		size += int64(len(run[i].b))
	}
	err := p.seg.Write(bufs, p.seg.Size())
	clear(bufs)
	*pool = bufs[:0]
	runs.Put(pool)
	if err != nil {
		return err
	}

	// The segment now has dirty pages. Write-back sends them to the disk, and the next checkpoint syncs the file.
	l.mu.Lock()
	previous := p.touched
	w.markWritten(p, run, p.seg.Append)
	l.pendingBytes -= size
	p.dirty = true
	p.noteDirty(p.touched - previous)
	l.mu.Unlock()

	// Readers find the batches in the segment from now on, so their memory can be released.
	for i := range run {
		if run[i].own != nil {
			run[i].own.Release()
		}
	}
	l.e.writeBehind.release(l, size)
	return nil
}

// markWritten records that a run of batches is in segment p, and calls add to make each readable there. The caller holds
// the log's lock.
func (w writeBehindLock) markWritten(p *logSegment, run []pending, add func(h batch.Batch, size int64)) {
	l := w.l
	for i := range run {
		b := run[i].b
		add(b, int64(len(b)))
		l.ckpt.sinceSnapshot += int64(len(b))

		// The log's offsets advance at the end of the run. They also advance where a snapshot draft ends, because the
		// snapshot must describe the segments at exactly that batch.
		next := b.NextOffset()
		drafted := next == l.ckpt.draft.at
		if i < len(run)-1 && !drafted {
			continue
		}

		// Placed and unlogged batches begin to count as flushed here. Those of the commit log already do.
		p.noteLast(b)
		l.core.Flush(max(l.core.Flushed, next))
		l.core.Write(next)
		if drafted {
			l.ckpt.completed = completedSnapshot{next, p.snapshot(l.ckpt.draft.producers)}
			l.tasks.requestLocked(taskSnapshot)
		}
	}
	p.touched = l.e.vol.Elapsed()
	l.ckpt.lsn = max(l.ckpt.lsn, run[len(run)-1].at)

	// If p is a rolled segment and this run has completed it, it can be sealed.
	for i, q := range l.segments.list[:len(l.segments.list)-1] {
		if q == p && l.core.Written == l.segments.list[i+1].seg.Base {
			l.tasks.requestLocked(taskMaintain)
		}
	}
}

// discard releases pending batches that will never be written. The log is closed, and the caller holds its lock.
func (w writeBehindLock) discard() {
	l, bytes := w.l, int64(0)
	for i := range l.pending {
		b := l.pending[i].b
		bytes += int64(len(b))
		// The batch counts as flushed, because the committer still reports it to the observer.
		l.core.Flush(max(l.core.Flushed, b.NextOffset()))
		if own := l.pending[i].own; own != nil {
			own.Release()
		}
	}

	l.pending, l.spare = nil, nil
	l.pendingBytes = 0
	l.e.writeBehind.release(l, bytes)
}

// logQueue is a list of logs, linked through their backlogs. The log that has waited longest is first.
type logQueue struct {
	first, last *Log
	len         int
}

func (q *logQueue) push(l *Log, now time.Duration) {
	b := &l.backlog
	b.queued = true
	b.since = now
	b.prev = q.last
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
	b.queued = false
	b.prev, b.next = nil, nil
	q.len--
}
