package engine

import (
	"cmp"
	"errors"
	"io/fs"
	"runtime"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/parallel"
	"github.com/streambus/streambus/engine/internal/tail"
)

// publisher is the engine's commit.Target for one of its two committers. That committer's goroutine owns its state.
type publisher struct {
	e        *Engine
	unlogged bool          // groups are written to their segments instead of being flushed
	portions []portion     // of the current group
	syncs    []disk.SyncOp // of the placed portions
	run      []pending     // scratch
	held     []*tail.Chunk // pinned until the current group is flushed

	bytes int64 // of the current group's batches
}

var _ commit.Target = (*publisher)(nil)

// portion is one log's batches in the group that the committer is working on.
type portion struct {
	log     *Log
	entries []int // indexes into the group, in order
	bytes   int64
	borrows bool          // some batches are in the caller's memory or staged, and must be released soon
	extents []tail.Extent // where the caches hold the batches, if they do

	chosen bool         // for placing, which may still fail
	placed bool         // the batches go straight to their segment, and not into the frame
	direct bool         // and bypass the page cache
	write  disk.WriteOp // of a placed portion. Its File is open until the group is finished
}

func (s *portion) setPlaced(group []commit.Entry, placed bool) {
	s.placed = placed
	for _, i := range s.entries {
		group[i].Placed = placed
	}
}

// Write prepares a group for its flush. It writes an unlogged group to its segments. For a logged group it places the
// large portions, and makes all portions sendable.
func (t *publisher) Write(group []commit.Entry, q disk.Queue) (commit.Placement, error) {
	if err := t.e.Err(); err != nil { // a failure elsewhere on the same disk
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
		p, ok := group[i].Ref.(*logSegment)
		if !ok {
			continue
		}
		l := p.log
		t.bytes += int64(len(group[i].Batch))
		if l.portion == 0 {
			n := len(t.portions)
			t.portions = slices.Grow(t.portions, 1)[:n+1]
			old := &t.portions[n]
			*old = portion{log: l, entries: old.entries[:0], extents: old.extents[:0], write: disk.WriteOp{Bufs: old.write.Bufs[:0]}}
			l.portion = n + 1
		}
		s := &t.portions[l.portion-1]
		_, cached := group[i].Owner.(*tail.Chunk)
		s.entries, s.bytes, s.borrows = append(s.entries, i), s.bytes+int64(len(group[i].Batch)), s.borrows || !cached
	}
	for i := range t.portions {
		t.portions[i].log.portion = 0
	}
}

// writeUnlogged does one write for each run of adjacent batches.
func (t *publisher) writeUnlogged(group []commit.Entry) error {
	for i := range t.portions {
		s := &t.portions[i]
		s.log.unsynced += s.records(group)
		t.enlist(s, group, 0)
	}
	t.e.writeBehind.add(t.portions)
	if err := t.writePendingOfPortions(len(group)); err != nil {
		return err
	}
	return t.syncByCount()
}

// writePendingOfPortions writes the pending batches of a group's logs. Large batches take the kernel longer to copy than they take
// the connections to receive, so several goroutines write those.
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

// Flushed makes a group readable and notifies the observers (E1). Batches in the frame enter the write-behind queue;
// placed and unlogged ones are already in their segments.
func (t *publisher) Flushed(at commit.LSN, group []commit.Entry) error {
	if err := t.e.Err(); err != nil { // a failure elsewhere on the same disk
		return err
	}
	t.e.pacer.Appended(t.appends())
	t.e.checkpoints.due.Store(true)
	t.e.noteCachesUsed()
	t.e.reader.Appended(t.bytes)
	if !t.unlogged {
		for i := range t.portions {
			if s := &t.portions[i]; s.placed {
				t.publishPlaced(s, group, at)
			} else {
				t.enlist(s, group, at)
			}
		}
	}
	for i := range group {
		switch ref := group[i].Ref.(type) {
		case dropped:
			close(ref)
		case *trimOp:
			ref.apply(at)
		}
	}
	for i := range t.portions {
		t.notify(t.portions[i].log)
	}
	if !t.unlogged && t.e.writeBehind.add(t.portions) {
		t.e.writeBehind.signal()
	}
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
		case t.unlogged && s.log.opts().Durability == PageCache && s.log.opts().FlushRecords == 0:
			a.Unsynced += s.bytes
		}
	}
	return a
}

// enlist moves the batches of a portion to its log's write-behind queue, where readers find them as soon as they are
// flushed. The queue owns them from then on.
func (t *publisher) enlist(s *portion, group []commit.Entry, at commit.LSN) {
	l := s.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushing.reset()
	l.placedLast.Store(false)
	closed := len(l.segments.list) == 0 // dropped meanwhile
	for _, i := range s.entries {
		entry := &group[i]
		b, own := entry.Batch, entry.Owner
		base, next := b.BaseOffset(), b.NextOffset()
		entry.Owner = nil
		if entry.Announce {
			l.ckpt.placing.Store(true)
		}
		if !t.unlogged || closed {
			l.core.Flush(next)
		}
		if closed {
			if s.bytes = 0; own != nil {
				own.Release()
			}
			continue
		}
		var ref tail.Ref
		if chunk := chunkOf(own); chunk != nil {
			ref = chunk.Ref(b)
		}
		l.recent.Add(recentEntry(entry, ref))
		l.state.Epochs.Add(b.LeaderEpoch(), base)
		l.unwritten = append(l.unwritten, pending{b: b, segment: entry.Ref.(*logSegment), own: own, at: at})
		l.behind += int64(len(b))
	}
}

func recentEntry(e *commit.Entry, ref tail.Ref) tail.Entry {
	b := e.Batch
	return tail.Entry{Base: b.BaseOffset(), Next: b.NextOffset(), Segment: e.Segment, Position: e.Position, Size: int32(len(b)), Ref: ref}
}

// notify reports the flushed end to the observer, and wakes goroutines that wait for the log to become idle.
func (t *publisher) notify(l *Log) {
	end := l.FlushedEnd() // only this goroutine advances it while notifications are outstanding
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
		s.log, s.write.File = nil, nil
	}
	for _, chunk := range t.held {
		chunk.Release()
	}
	t.portions, t.held = t.portions[:0], t.held[:0]
}

// Full requests a checkpoint.
func (t *publisher) Full() { t.e.checkpoints.request() }

// Failed releases batches that will never be flushed (E4).
func (t *publisher) Failed(err error, entries []commit.Entry) {
	t.e.vol.MarkFailed(err)
	for i := range t.portions {
		l := t.portions[i].log
		l.mu.Lock()
		l.flushing.reset()
		l.mu.Unlock()
	}
	t.finish()
	for i := range entries {
		if entries[i].Owner != nil {
			entries[i].Owner.Release()
		}
	}
}

// An unlogged log acknowledges batches from the page cache. This file has the syncs that bound what a power cut takes from it: by
// time (LogOptions.FlushInterval) and by count (LogOptions.FlushRecords).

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
