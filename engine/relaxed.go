package engine

import (
	"errors"
	"io/fs"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
)

// An unlogged log acknowledges batches from the page cache. This file has the syncs that bound what a power cut takes from it: by
// time (LogOptions.FlushInterval) and by count (LogOptions.FlushRecords).

// flushLater schedules the sync of an Interval log. The caller holds mu.
func (x *pendingTasks) flushLater() {
	l := x.l
	if l.opts().Durability != Interval || x.timer != nil || l.core.Closed() {
		return
	}
	x.timer = time.AfterFunc(l.opts().FlushInterval, func() {
		l.mu.Lock()
		x.timer = nil
		x.requestLocked(taskSync)
		l.mu.Unlock()
	})
}

// sync is the task that flushLater schedules. After a shortage it tries again one interval later.
func (x *pendingTasks) sync() {
	l := x.l
	if err := l.e.vol.Classify(l.e.syncLogs(l)); err != nil && l.e.Err() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		x.flushLater()
	}
}

// syncByCount syncs the logs that a written group has brought to LogOptions.FlushRecords, before the group is acknowledged.
func (t *publisher) syncByCount() error {
	var due []*Log
	for i := range t.portions {
		l := t.portions[i].log
		if limit := l.opts().FlushRecords; limit > 0 && l.unsynced >= limit {
			l.unsynced = 0
			due = append(due, l)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return t.e.vol.Retry(never, func() error { return t.e.syncLogs(due...) })
}

// records returns the number of offsets that a portion's batches take.
func (s *portion) records(group []commit.Entry) (n int64) {
	for _, i := range s.entries {
		n += int64(group[i].Batch.LastOffsetDelta()) + 1
	}
	return n
}

// syncLogs makes everything durable that is written to the logs' segments, including the names of new segments. Errors:
// ErrFailed, and those of opening a directory.
func (e *Engine) syncLogs(logs ...*Log) error {
	var segments []*logSegment
	for _, l := range logs {
		segments = l.segments.acquireUnsealed(segments)
	}
	defer release(segments)
	files := make([]disk.File, len(segments))
	for i, p := range segments {
		files[i] = p.seg.File()
	}
	if err := disk.SyncAll(e.o.FS, files); err != nil {
		return e.vol.Fail(err)
	}
	for _, p := range segments {
		// A concurrent seal may have received the error that this sync would have reported.
		if err := p.seg.SyncError(); err != nil {
			return e.vol.Fail(err)
		}
		if p.linked.Load() {
			continue
		}
		// The directory is missing if the log has been dropped meanwhile.
		if err := p.log.dir.Sync(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		p.linked.Store(true)
	}
	return nil
}

// acquireUnsealed acquires the segments that may have unsynced batches, and appends them to a list. logSegment.dirty cannot tell
// which those are, because a checkpoint clears it before it syncs them.
func (x *segmentList) acquireUnsealed(to []*logSegment) []*logSegment {
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	for _, p := range x.list {
		if p.seg.Size() > 0 && !p.seg.Sealed() {
			p.seg.Acquire()
			to = append(to, p)
		}
	}
	return to
}
