package engine

import (
	"math"
	"sync"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
)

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
func (l *Log) writeOut() error { return l.writeOutBelow(math.MaxUint64) }

// writeOutBelow is writeOut for the batches whose frames lie below an LSN.
func (l *Log) writeOutBelow(end commit.LSN) error {
	l.mu.Lock()
	w := l.locks.lockWriteBack()
	n := len(l.unwritten)
	for n > 0 && l.unwritten[n-1].at >= end {
		n--
	}
	batches, err := l.unwritten[:n], error(nil)
	if len(batches) > 0 {
		err = l.e.Err()
	}
	if len(batches) == 0 || err != nil {
		l.core.Unlock(core.WriteBackLock)
		l.changed.Broadcast()
		l.mu.Unlock()
		return err
	}
	later := l.unwritten[n:]
	l.unwritten = append(l.spare[:0], later...)
	clear(later)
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
	previous := p.touched
	w.wrote(p, run, p.seg.Append)
	l.behind -= size
	p.dirty = true
	p.noteDirty(p.touched - previous)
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
