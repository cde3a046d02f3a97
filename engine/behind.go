package engine

import (
	"sync"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/volume"
)

// pending is a batch that is behind: durable in the commit log (in an unlogged log: taken), and not yet written to its segment.
type pending struct {
	b    batch.Batch
	part *part
	own  Owner      // of b; nil: nobody waits for it
	at   commit.LSN // of its frame
}

// behind says which logs have batches that are behind, and lets one goroutine write them, several batches of a log at once: a
// system call for each batch of each log would cost more than everything else when there are many logs. Nothing is lost by waiting,
// for the commit log has them; memory is what bounds it. Lock order: behind.mu is a leaf.
type behind struct {
	soft, hard int64 // bytes above which logs are written, and above which no more may come

	mu     lock.Mutex
	room   sync.Cond // bytes fell to hard, or off
	bytes  int64     // of all logs
	waits  logQueue  // logs with batches behind, the oldest first
	urgent logQueue  // those that have enough for one write
	timed  bool      // the segment goroutine will look at waits by itself
	off    bool      // nobody writes any more

	wake chan struct{}
}

// debt is a log's part of behind, which guards it.
type debt struct {
	bytes          int64
	waits, pressed bool // in the queue of that name
}

const (
	// oneWrite is when a log has enough behind to be written without waiting for more, in bytes. Four times as much costs a third less
	// CPU, but holds a processor for a millisecond where memory is new: the p99 of an acknowledgement was half as much again.
	oneWrite = 64 << 10
	// longBehind is how long a batch may be behind when there is no other reason to write it.
	longBehind = time.Second
	// leastBehind is what may be behind where there is no cache.
	leastBehind = 8 << 20
)

// newBehind lets a quarter of the cache be behind. A chunk of it is free again when the last of the logs that have something in it is
// written, and by then as much again has come.
func newBehind(cacheBytes int64) *behind {
	q := &behind{soft: max(cacheBytes/4, leastBehind), wake: make(chan struct{}, 1)}
	q.hard = 2 * q.soft
	q.room.L = &q.mu
	return q
}

// logQueue is a queue of logs.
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

// add notes what a group has brought logs, and says whether to wake the segment goroutine: to write, or to start its timer.
func (q *behind) add(shares []share) (due bool) {
	q.mu.Lock()
	for i := range shares {
		g := &shares[i]
		if g.placed {
			continue
		}
		l := g.log
		q.bytes += g.bytes
		l.debt.bytes += g.bytes
		if !l.debt.waits {
			l.debt.waits = true
			q.waits.push(l)
		}
		if !l.debt.pressed && (l.debt.bytes >= oneWrite || g.borrows) {
			l.debt.pressed = true
			q.urgent.push(l)
		}
	}
	due = q.urgent.len() > 0 || q.bytes > q.soft || !q.timed && q.waits.len() > 0
	q.mu.Unlock()
	return due
}

// hurry wakes the segment goroutine.
func (q *behind) hurry() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// paid notes that so many bytes of a log are behind no more.
func (q *behind) paid(l *Log, n int64) {
	q.mu.Lock()
	l.debt.bytes -= n
	q.bytes -= n
	room := q.bytes <= q.hard
	q.mu.Unlock()
	if room {
		q.room.Broadcast()
	}
}

// of is how many bytes of a log are behind.
func (q *behind) of(l *Log) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return l.debt.bytes
}

// throttle waits until no more is behind than may be.
func (q *behind) throttle() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.bytes > q.hard && !q.off {
		q.room.Wait()
	}
}

// next is a log to write; nil when none is due. Of those that wait without being due, late says how many to take all the same.
func (q *behind) next(late *int) *Log {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.urgent.len() > 0 {
		l := q.urgent.pop()
		l.debt.pressed = false
		return l
	}
	if q.waits.len() > 0 && (q.bytes > q.soft || *late > 0) {
		*late = max(*late-1, 0)
		l := q.waits.pop()
		l.debt.waits = false
		return l
	}
	return nil
}

// again lists a log anew that could not be written.
func (q *behind) again(l *Log) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !l.debt.waits {
		l.debt.waits = true
		q.waits.push(l)
	}
}

func (q *behind) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waits.len()
}

// needsTimer reports whether a log waits. If none does, add reports the next one.
func (q *behind) needsTimer() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.timed = q.waits.len() > 0
	return q.timed
}

// stop lets nobody wait any more.
func (q *behind) stop() {
	q.mu.Lock()
	q.off = true
	q.mu.Unlock()
	q.room.Broadcast()
}

// run is the segment goroutine: it writes what is behind, until the engine stops or the disk fails.
func (q *behind) run(vol *volume.Volume) {
	defer q.stop()
	var tick <-chan time.Time // nil while no log waits, so that an idle engine does not wake up
	for late := 0; ; {
		if l := q.next(&late); l != nil {
			err := l.writeOut()
			if fault.Transient(err) {
				q.again(l)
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
			tick = time.After(longBehind)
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

// pen is the right to write what is behind to a log's segments.
type pen struct{ l *Log }

// takePen waits for the Pen, also that of a log which is dropped. Callers hold mu.
func (x *lanes) pen() pen {
	l := x.l
	for !l.core.TryLock(core.WriteBackLock) {
		l.moved.Wait()
	}
	return pen{l}
}

func (w pen) leave() { w.l.lanes.leave(core.WriteBackLock) }

// writeOut writes everything that was behind when it was called to the log's segments, in the page cache, and makes it readable
// there. Any goroutine may call it, without the log's lock. After an error, one of Volume.Sort, what is behind stays so, to be read from
// memory and, if it was a lack, written by the next call.
func (l *Log) writeOut() error {
	l.mu.Lock()
	w := l.lanes.pen()
	todo, err := l.behind, error(nil)
	if len(todo) > 0 {
		err = l.e.Err()
	}
	if len(todo) == 0 || err != nil {
		l.core.Unlock(core.WriteBackLock)
		l.moved.Broadcast()
		l.mu.Unlock()
		return err
	}
	l.behind = l.spare[:0]
	l.mu.Unlock()
	defer w.leave()
	return w.write(todo)
}

// write writes what was behind.
func (w pen) write(todo []pending) error {
	l := w.l
	for n := 0; n < len(todo); {
		end := n + 1
		for end < len(todo) && todo[end].part == todo[n].part {
			end++
		}
		if err := w.run(todo[n].part, todo[n:end]); err != nil {
			l.mu.Lock()
			l.behind = append(todo[n:len(todo):len(todo)], l.behind...)
			l.mu.Unlock()
			return l.e.vol.Classify(err)
		}
		n = end
	}
	clear(todo)
	l.spare = todo[:0]
	return nil
}

var runs = sync.Pool{New: func() any { return new([][]byte) }}

// run writes batches that follow each other in one segment, by one call, and makes them readable there.
func (w pen) run(p *part, run []pending) error {
	l := w.l
	pool := runs.Get().(*[][]byte)
	bufs, size := (*pool)[:0], int64(0)
	for i := range run {
		bufs = append(bufs, run[i].b)
		size += int64(len(run[i].b))
	}
	err := p.seg.Write(bufs, p.seg.Size()) // which only the Pen changes
	clear(bufs)
	*pool = bufs[:0]
	runs.Put(pool)
	if err != nil {
		return err
	}
	p.draft(run)
	l.mu.Lock()
	w.wrote(p, run, p.seg.Append)
	p.dirty = true
	l.mu.Unlock()
	for i := range run {
		if run[i].own != nil {
			run[i].own.Release()
		}
	}
	l.e.behind.paid(l, size)
	return nil
}

// wrote makes batches readable in their segment, by add. A recap that was drafted for the end of one of them is whole then. The caller
// holds the log's lock.
func (w pen) wrote(p *part, run []pending, add func(h batch.Batch, size int64)) {
	l := w.l
	for i := range run {
		b := run[i].b
		add(b, int64(len(b)))
		l.account.sinceRecap += int64(len(b))
		next := b.NextOffset()
		drafted := next == l.account.draft.at
		if i < len(run)-1 && !drafted {
			continue
		}
		p.note(b)
		l.core.Flush(max(l.core.Flushed, next)) // in a log that is not Fsync this is what counts
		l.core.Write(next)
		if drafted {
			l.account.held = held{next, p.recap(l.account.draft.told)}
			l.todo.want(wantRecap)
		}
	}
	p.touched = l.e.vol.Elapsed()
	l.account.lsn = max(l.account.lsn, run[len(run)-1].at)
	for i, q := range l.shelf.parts[:len(l.shelf.parts)-1] {
		if q == p && l.core.Written == l.shelf.parts[i+1].seg.Base { // whole
			l.todo.want(wantCare)
		}
	}
}

// forgive gives back what is behind and will never be written. The log is closed, and its lock held.
func (w pen) forgive() {
	l, bytes := w.l, int64(0)
	for i := range l.behind {
		b := l.behind[i].b
		bytes += int64(len(b))
		l.core.Flush(max(l.core.Flushed, b.NextOffset())) // it is reported as ever
		if own := l.behind[i].own; own != nil {
			own.Release()
		}
	}
	l.behind, l.spare = nil, nil
	l.e.behind.paid(l, bytes)
}
