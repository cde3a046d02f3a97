package engine

import (
	"cmp"
	"errors"
	"io/fs"
	"runtime"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/parallel"
	"github.com/streambus/streambus/engine/internal/tail"
)

// This file is the engine's side of a group commit. The committer (internal/commit) takes a group of the batches that
// Append has queued, and calls the publisher on its own goroutine:
//
//	Write    splits the group into one portion for each log, and places the large ones (write_place.go)
//	         (the committer then writes the frame, and syncs it together with the placed portions)
//	Confirm  checks the results of the direct writes (write_place.go)
//	Flushed  makes the batches readable, calls Observer.Flushed, and hands over to write-behind (write_behind.go)
//
// The unlogged committer has no frame. There, Write writes every batch to its segment, and Flushed only reports it.
// Such a log acknowledges batches from the page cache, so the syncs at the end of the file bound what a power loss
// takes from it: by count (LogOptions.FlushRecords) and by time (LogOptions.FlushInterval).

// publisher is the engine's commit.Target for one of its two committers. That committer's goroutine owns its state.
type publisher struct {
	e *Engine
	// unlogged is set for the committer that writes groups to their segments instead of the commit log.
	unlogged bool

	// These fields describe the current group.
	portions []portion
	syncs    []disk.SyncOp // the syncs that the placed portions need
	run      []pending     // scratch space for publishPlaced
	held     []*tail.Chunk // the chunks that stay pinned until the group is flushed
	bytes    int64         // the total size of the batches
}

var _ commit.Target = (*publisher)(nil)

// portion is one log's batches in the group that the committer is working on.
type portion struct {
	log     *Log
	entries []int // indexes into the group, in order
	bytes   int64
	// borrows is set if a batch is in the caller's memory or is staged. That memory must be released soon, so
	// write-behind does not wait for more batches.
	borrows bool
	// extents says where the cache holds the batches of a direct write.
	extents []tail.Extent

	// chosen is set if the publisher will try to place the portion, which may still fail.
	chosen bool
	// placed is set if the batches go straight to their segment, and not into the frame.
	placed bool
	// direct is set if the write of a placed portion bypasses the page cache.
	direct bool
	// write is the write of a placed portion. Its File stays open until finish.
	write disk.WriteOp
}

// next returns the offset after the portion's last batch.
func (s *portion) next(group []commit.Entry) batch.Offset {
	return group[s.entries[len(s.entries)-1]].Batch.NextOffset()
}

// setPlaced records whether the portion is placed. The committer leaves the records of placed entries out of the frame.
func (s *portion) setPlaced(group []commit.Entry, placed bool) {
	s.placed = placed
	for _, i := range s.entries {
		group[i].Placed = placed
	}
}

// Write prepares a group for its flush. It writes an unlogged group to its segments. For a logged group it places the
// large portions.
func (t *publisher) Write(group []commit.Entry, q disk.Queue) (commit.Placement, error) {
	// No group may begin after a failure, even if another goroutine has met it (E4).
	if err := t.e.Err(); err != nil {
		return commit.Placement{}, err
	}

	t.split(group)
	if err := t.unpadRolled(group); err != nil {
		return commit.Placement{}, err
	}

	if t.unlogged {
		return commit.Placement{}, t.writeUnlogged(group)
	}
	return t.writePortions(group, q)
}

// split divides a group into portions.
func (t *publisher) split(group []commit.Entry) {
	t.bytes = 0
	for i := range group {
		// Only appends refer to a segment. Trims and drops belong to no portion.
		p, ok := group[i].Ref.(*logSegment)
		if !ok {
			continue
		}
		l := p.log
		t.bytes += int64(len(group[i].Batch))

		// A log's first batch starts its portion, which reuses the slices of an earlier group. Log.portion remembers
		// the index, so that no map is needed.
		if l.portion == 0 {
			n := len(t.portions)
			t.portions = slices.Grow(t.portions, 1)[:n+1]
			old := &t.portions[n]
			*old = portion{log: l, entries: old.entries[:0], extents: old.extents[:0], write: disk.WriteOp{Bufs: old.write.Bufs[:0]}}
			l.portion = n + 1
		}

		s := &t.portions[l.portion-1]
		_, cached := group[i].Owner.(*tail.Chunk)
		s.entries = append(s.entries, i)
		s.bytes += int64(len(group[i].Batch))
		s.borrows = s.borrows || !cached
	}

	for i := range t.portions {
		t.portions[i].log.portion = 0
	}
}

// writeUnlogged writes a group to its segments. The batches pass through the write-behind queue like any others, but
// the committer writes them itself, before they are acknowledged.
func (t *publisher) writeUnlogged(group []commit.Entry) error {
	for i := range t.portions {
		s := &t.portions[i]
		s.log.unsynced += s.records(group)
		t.addPending(s, group, 0)
	}
	t.e.writeBehind.add(t.portions)

	if err := t.writePendingOfPortions(len(group)); err != nil {
		return err
	}
	return t.syncByCount()
}

// writePendingOfPortions writes the pending batches of a group's logs. The kernel copies large batches to the page cache
// more slowly than the connections receive them, so several goroutines write a group of those.
func (t *publisher) writePendingOfPortions(batches int) error {
	write := func(s portion) error { return t.e.vol.Retry(never, s.log.writePending) }
	if len(t.portions) > 1 && t.bytes > int64(batches)*commit.LargeBatch {
		return cmp.Or(parallel.Each(t.portions, min(runtime.GOMAXPROCS(0), maxUnloggedWriters), write)...)
	}
	for _, s := range t.portions {
		if err := write(s); err != nil {
			return err
		}
	}
	return nil
}

// Flushed makes a durable group readable and notifies the observers (E1). Batches in the frame enter the write-behind
// queue. Placed and unlogged ones are already in their segments.
func (t *publisher) Flushed(at commit.LSN, group []commit.Entry) error {
	// Nothing may be acknowledged after a failure, even if another goroutine has met it (E4).
	if err := t.e.Err(); err != nil {
		return err
	}

	// Tell the background work about the new load.
	t.e.pacer.Appended(t.appends())
	t.e.checkpoints.due.Store(true)
	t.e.noteCachesUsed()
	t.e.reader.Appended(t.bytes)

	// Make the batches readable. For an unlogged group, Write has done that.
	if !t.unlogged {
		for i := range t.portions {
			if s := &t.portions[i]; s.placed {
				t.publishPlaced(s, group, at)
			} else {
				t.addPending(s, group, at)
			}
		}
	}

	// Complete the drops and the trims that the group contains.
	for i := range group {
		switch ref := group[i].Ref.(type) {
		case dropped:
			close(ref)
		case *trimOp:
			ref.apply(at)
		}
	}

	// The observers acknowledge the producers. Only then does the segment writer learn of the new pending batches.
	for i := range t.portions {
		t.notify(t.portions[i].log)
	}
	if !t.unlogged {
		due := t.e.writeBehind.add(t.portions)
		if due {
			t.e.writeBehind.signal()
		}
	}

	// If write-behind has fallen too far behind, the next group waits. That bounds the memory of pending batches.
	t.finish()
	t.e.writeBehind.throttle()
	return nil
}

// appends describes the current group to the pacer.
func (t *publisher) appends() pace.Appends {
	a := pace.Appends{Bytes: t.bytes}
	for i := range t.portions {
		switch s := &t.portions[i]; {
		case s.placed:
			a.Placed += s.bytes
		case t.unlogged && s.log.opts().Durability == PageCache && !s.log.nearsSyncByCount():
			a.Unsynced += s.bytes
		}
	}
	return a
}

// addPending moves the batches of a portion to its log's write-behind queue, which owns them from then on. Readers find
// them there as soon as they count as flushed. at is the LSN of their frame, or 0 if they are unlogged.
func (t *publisher) addPending(s *portion, group []commit.Entry, at commit.LSN) {
	l := s.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unflushed.remove(s.next(group))
	l.placedLast.Store(false)

	// A log that was dropped during the flush has no segments any more.
	closed := len(l.segments.list) == 0
	for _, i := range s.entries {
		entry := &group[i]
		b, own := entry.Batch, entry.Owner
		next := b.NextOffset()
		entry.Owner = nil

		// The announcement is durable now, so the log's next large portion may be placed.
		if entry.Announce {
			l.ckpt.placing.Store(true)
		}

		// An unlogged batch counts as flushed only when it is in its segment (markWritten). In a closed log it never
		// will be, but the observer is still notified.
		if !t.unlogged || closed {
			l.core.Flush(next)
		}
		if closed {
			s.bytes = 0 // so that writeBehind.add counts nothing
			if own != nil {
				own.Release()
			}
			continue
		}

		var ref tail.Ref
		if chunk := chunkOf(own); chunk != nil {
			ref = chunk.Ref(b)
		}
		l.recent.Add(recentEntry(entry, ref))
		l.pending = append(l.pending, pending{b: b, segment: entry.Ref.(*logSegment), own: own, at: at})
		l.pendingBytes += int64(len(b))
	}
}

// recentEntry tells readers where a batch lies in its segment and, if ref is set, in a cache.
func recentEntry(e *commit.Entry, ref tail.Ref) tail.Entry {
	b := e.Batch
	return tail.Entry{Base: b.BaseOffset(), Next: b.NextOffset(), Segment: e.Segment, Position: e.Position, Size: int32(len(b)), Ref: ref}
}

// notify reports the flushed end to the observer, and wakes goroutines that wait for the log to become idle.
func (t *publisher) notify(l *Log) {
	// The observer is called without the log's lock. The end stays valid meanwhile, because only this goroutine advances
	// it while a notification is outstanding.
	end := l.FlushedEnd()
	if l.opts().Observer != nil {
		l.opts().Observer.Flushed(end)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.Notify(end)
	if l.core.Idle() {
		l.changed.Broadcast()
	}
	l.tasks.flushLater()
}

// finish resets the publisher after a group, and releases the cache chunks that it pinned.
func (t *publisher) finish() {
	for i := range t.portions {
		s := &t.portions[i]
		if s.write.File != nil {
			_ = s.write.File.Close() // the sync has reported any error
		}
		clear(s.write.Bufs)
		s.log = nil
		s.write.File = nil
	}

	for _, chunk := range t.held {
		chunk.Release()
	}
	t.portions = t.portions[:0]
	t.held = t.held[:0]
}

// Full requests a checkpoint, so that the commit log can recycle files.
func (t *publisher) Full() { t.e.checkpoints.request() }

// Failed records the disk's failure, and releases batches that will never be flushed (E4).
func (t *publisher) Failed(err error, entries []commit.Entry) {
	t.e.vol.MarkFailed(err)

	// Readers must lose the batches before their memory is released.
	for i := range entries {
		if p, ok := entries[i].Ref.(*logSegment); ok {
			p.log.mu.Lock()
			p.log.unflushed = nil
			p.log.mu.Unlock()
		}
	}
	t.finish()

	for i := range entries {
		if entries[i].Owner != nil {
			entries[i].Owner.Release()
		}
	}
}

// nearSyncRecords is about a minute of the highest record rates.
const nearSyncRecords = 1 << 26

// nearsSyncByCount reports whether LogOptions.FlushRecords may soon sync the log. Write-back must then keep up with the
// log, or that sync would take long.
func (l *Log) nearsSyncByCount() bool {
	limit := l.opts().FlushRecords
	return limit > 0 && limit-l.unsynced < nearSyncRecords
}

// syncByCount syncs each log of the written group that has reached LogOptions.FlushRecords unsynced records. It runs
// before the group is acknowledged.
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

// sync is the task that flushLater schedules. If a resource is exhausted, it tries again one interval later.
func (x *pendingTasks) sync() {
	l := x.l
	if err := l.e.vol.Classify(l.e.syncLogs(l)); err != nil && l.e.Err() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		x.flushLater()
	}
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

// acquireUnsealed acquires the segments that may have unsynced batches, and appends them to a list. It cannot rely on
// logSegment.dirty, because a checkpoint clears that flag before it syncs the segment.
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
