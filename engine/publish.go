package engine

import (
	"cmp"
	"runtime"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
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

// writeUnlogged does one write for each run of adjacent batches.
func (t *publisher) writeUnlogged(group []commit.Entry) error {
	for i := range t.portions {
		s := &t.portions[i]
		s.log.unsynced += s.records(group)
		t.enlist(s, group, 0)
	}
	t.e.writeBehind.add(t.portions)
	if err := t.writeOutPortions(len(group)); err != nil {
		return err
	}
	return t.syncByCount()
}

// writeOutPortions writes the pending batches of a group's logs. Large batches take the kernel longer to copy than they take
// the connections to receive, so several goroutines write those.
func (t *publisher) writeOutPortions(batches int) error {
	write := func(s portion) error { return t.e.vol.Retry(never, s.log.writeOut) }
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
