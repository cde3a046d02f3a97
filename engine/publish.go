package engine

import (
	"cmp"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/tail"
)

// publisher is the engine as one of its two committers sees it. Its state belongs to that committer's goroutine.
type publisher struct {
	e        *Engine
	unlogged bool          // groups are written to their segments in the place of a flush
	shares   []share       // of the current group
	syncs    []disk.SyncOp // of the placed shares
	run      []pending     // scratch
	held     []*tail.Chunk // pinned until the current group is flushed
}

var _ commit.Target = (*publisher)(nil)

// Write does what precedes the flush of a group. It writes an unlogged group to its segments. Of a logged one it places the large
// shares, and makes all sendable.
func (t *publisher) Write(group []commit.Entry, q disk.Queue) ([]disk.SyncOp, error) {
	if err := t.e.Err(); err != nil { // found elsewhere on the same disk
		return nil, err
	}
	t.split(group)
	if err := t.unpadRolled(group); err != nil {
		return nil, err
	}
	if t.unlogged {
		return nil, t.writeUnlogged(group)
	}
	var err error
	for i := 0; i < len(t.shares) && err == nil; i++ {
		if err = t.place(&t.shares[i], group, q); err == nil {
			t.offer(&t.shares[i], group)
		}
	}
	syncs, werr := t.awaitPlaced(group, q)
	return syncs, cmp.Or(err, werr)
}

// writeUnlogged does one write for each run of batches that lie together.
func (t *publisher) writeUnlogged(group []commit.Entry) error {
	for i := range t.shares {
		t.enlist(&t.shares[i], group, 0)
	}
	t.e.behind.add(t.shares)
	for i := range t.shares {
		if err := t.e.vol.Retry(never, t.shares[i].log.writeOut); err != nil {
			return err
		}
	}
	return nil
}

// Flushed makes a group readable and tells the observers (E1). Batches in the frame are behind from now on; placed and unlogged
// ones are in their segments.
func (t *publisher) Flushed(at commit.LSN, group []commit.Entry) error {
	if err := t.e.Err(); err != nil { // found elsewhere on the same disk
		return err
	}
	t.e.checkpoints.due.Store(true)
	if !t.unlogged {
		for i := range t.shares {
			if s := &t.shares[i]; s.placed {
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
		case *trimming:
			ref.land(at)
		}
	}
	for i := range t.shares {
		t.tell(t.shares[i].log)
	}
	if !t.unlogged && t.e.behind.add(t.shares) {
		t.e.behind.hurry()
	}
	t.finish()
	t.e.behind.throttle()
	return nil
}

// enlist moves the batches of a share to its log's write-behind queue, where readers find them as soon as they are flushed. The queue
// owns them from then on.
func (t *publisher) enlist(s *share, group []commit.Entry, at commit.LSN) {
	l := s.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushing.reset()
	closed := len(l.shelf.parts) == 0 // dropped meanwhile
	for _, i := range s.entries {
		entry := &group[i]
		b, own := entry.Batch, entry.Owner
		base, next := b.BaseOffset(), b.NextOffset()
		entry.Owner = nil
		if entry.Announce {
			l.account.placing.Store(true)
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
		if chunk, ok := own.(*tail.Chunk); ok {
			ref = chunk.Ref(b)
		}
		l.recent.Add(recentEntry(entry, ref))
		l.memory.Epochs.Add(b.LeaderEpoch(), base)
		l.behind = append(l.behind, pending{b: b, part: entry.Ref.(*part), own: own, at: at})
	}
}

func recentEntry(e *commit.Entry, ref tail.Ref) tail.Entry {
	b := e.Batch
	return tail.Entry{Base: b.BaseOffset(), Next: b.NextOffset(), Segment: e.Segment, Position: e.Position, Size: int32(len(b)), Ref: ref}
}

// tell tells the observer how far the log is flushed, and whoever waits for all to be told.
func (t *publisher) tell(l *Log) {
	end := l.FlushedEnd() // nobody but this goroutine moves it while not all is told
	if l.opts().Observer != nil {
		l.opts().Observer.Flushed(end)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.Notify(end)
	if l.core.Idle() {
		l.moved.Broadcast()
	}
	l.todo.flushLater()
}

// Full asks for a checkpoint.
func (t *publisher) Full() { t.e.checkpoints.soon() }

// Failed gives back batches that will never be flushed (E4).
func (t *publisher) Failed(err error, entries []commit.Entry) {
	t.e.vol.MarkFailed(err)
	for i := range t.shares {
		l := t.shares[i].log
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
