package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Truncate durably truncates the log by removing every batch that ends above to, as a replica must when it has diverged
// from the new leader. It waits for appends in progress and blocks new ones; the caller must ensure that those are
// meant for the truncated log. It returns only once a checkpoint records the new end, however long the disk stays full.
// It reads little of the log unless the removed batches are transactional or are the only ones known of their
// producers. A replicated log first copies them to set-aside/ if they are unconfirmed (enginectl.Engine.MarkUnconfirmed).
// Errors: ErrOffsetOutOfRange if to is below the start, ErrFull if that copy does not fit, ErrFailed, ErrClosed, ErrCorrupt.
func (l *Log) Truncate(to batch.Offset) error {
	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err != nil {
		return err
	}
	switch ends := l.ends(); {
	case ends.Closed():
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	case to < ends.Start:
		return fmt.Errorf("%w: cannot truncate %s, which starts at %d, to %d", ErrOffsetOutOfRange, l.name, ends.Start, to)
	case to >= ends.Next:
		return nil
	}
	if err := l.writePending(); err != nil {
		return err
	}
	if err := a.keepUnconfirmed(to); err != nil {
		return err
	}
	c := truncation{l: l}
	if err := c.find(to); err != nil {
		return err
	}
	defer func() { _ = c.segment.seg.Release() }() // read-only
	if err := c.reopen(); err != nil {
		return err
	}
	if err := c.restoreState(); err != nil {
		return err
	}
	c.switchOver()
	return c.persist()
}

// truncation is a Truncate or Restart in progress. Its caller holds the log's exclusive lock.
type truncation struct {
	l       *Log
	segment *logSegment // where the log will end; acquired
	pos     int64       // the new size of that segment; the batch at pos starts at end
	end     batch.Offset
	last    bool          // no later segment holds anything
	tail    []batch.Batch // if last, the headers of the removed batches
	all     bool          // everything is removed, and the log continues at end (Restart)

	emptied bool // no batch remains, so the checkpoint of the cut must save the producer state in recap.first

	reopened *logSegment        // the same file or its copy, reopened to end at pos
	copied   bool               // reopened is a copy, which replaces the file once the truncation is durable
	rebuilt  *logstate.State    // state rebuilt from the remaining batches; nil if the log's state was rolled back
	removed  []*segment.Segment // removed from the log; unless all is set, the first is the truncated file
}

// find locates the first batch that ends above to.
func (c *truncation) find(to batch.Offset) (err error) {
	l := c.l
	l.mu.Lock()
	i := max(sort.Search(len(l.segments.list), func(i int) bool { return l.segments.list[i].seg.Base > to })-1, 0)
	c.segment, c.pos, c.end = l.segments.list[i], l.segments.list[i].seg.Size(), l.core.Next
	if i+1 < len(l.segments.list) {
		c.end = l.segments.list[i+1].seg.Base
	}
	c.last = !slices.ContainsFunc(l.segments.list[i+1:], func(p *logSegment) bool { return p.seg.Size() > 0 })
	seg := c.segment.seg
	seg.Acquire()
	floor, size, sums := seg.FloorOffset(to), seg.Size(), seg.Sums()
	l.mu.Unlock()
	defer func() {
		if err != nil {
			c.segment.quarantineError(err) // nothing else reads a follower's log, so nothing else would start its repair
			err = errors.Join(fmt.Errorf("%w: %w", ErrCorrupt, err), seg.Release())
		}
	}()
	if err := sums.CheckCold(floor, min(floor+1, size)); err != nil {
		return err
	}
	found := false
	err = seg.Walk(floor, size, func(pos int64, h batch.Batch, _ int64) bool {
		if h.NextOffset() <= to {
			return true
		}
		if !found {
			found, c.pos, c.end = true, pos, h.BaseOffset()
		}
		if c.last {
			c.tail = append(c.tail, slices.Clone(h))
		}
		return c.last
	})
	if err != nil {
		return sums.Explain(err, floor, size)
	}
	c.end = min(c.end, to)
	from := int64(0) // verify the bytes that reopen rescans, because they are trusted afterwards
	if c.resumes() {
		from = max(c.pos-1, 0)
	}
	return sums.CheckCold(from, c.pos)
}

// resumes reports whether the segment's in-memory index and sums can be reused.
func (c *truncation) resumes() bool { return !c.segment.seg.Sealed() }

// reopen opens the truncated file as the active segment, as if it ended at pos.
func (c *truncation) reopen() error {
	l, old, resumes := c.l, c.segment.seg, c.resumes()
	if err := c.unseal(); err != nil {
		return l.e.vol.Classify(err)
	}
	seg, err := c.openRemainder()
	if err != nil {
		return l.e.vol.Classify(err)
	}
	c.reopened = newLogSegment(l, seg)
	if resumes {
		err = seg.Resume(old, c.pos)
	}
	if err == nil {
		_, err = seg.Scan(c.pos, c.reopened.noteLast)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrCorrupt, err), seg.Release())
	}
	seg.SetAllocated(c.pos)
	for _, a := range old.Aborted().Entries() {
		if a.Last < c.end {
			seg.Aborted().Add(a)
		}
	}
	for _, d := range c.segment.corrupt {
		if d.First < c.end {
			if d.Next > c.end { // other batches will take those offsets
				d.after = 0
			}
			c.reopened.corrupt = append(c.reopened.corrupt, d)
		}
	}
	l.mu.Lock()
	c.reopened.dirty, c.reopened.writtenBack = c.segment.dirty, min(c.segment.writtenBack, c.pos)
	l.mu.Unlock()
	if c.pos > 0 {
		c.reopened.initAge()
	}
	return nil
}

// openRemainder opens the file in which the log continues. Consumers may have been sent the removed records if they
// were committed, and a socket still refers to their pages (E10). The log then continues in a copy of the bytes before
// them. If no copy can be made, the file is truncated in place, because the replica could not recover otherwise.
func (c *truncation) openRemainder() (*segment.Segment, error) {
	l, old := c.l, c.segment.seg
	if batch.Offset(l.replica.high.Load()) > c.end {
		if err := old.Sync(); err != nil { // until the copy replaces it, the checkpoint refers to this file
			return nil, err
		}
		seg, err := l.dir.CopyPrefix(old, c.pos, l.opts().IndexIntervalBytes)
		if c.copied = err == nil; c.copied || disk.SyncFailed(err) {
			return seg, err
		}
		l.e.o.Logger.Warn("cannot copy a segment before its truncation; a fetch response in flight may fail its checksum",
			"path", old.Path, "err", err)
	}
	return l.dir.Open(old.Base, l.opts().IndexIntervalBytes)
}

// unseal removes the segment's seal. It checks first, because there is usually none and a directory sync takes half as
// long as a checkpoint.
func (c *truncation) unseal() error {
	l := c.l
	sealed, err := l.dir.HasSeal(c.segment.seg.Base)
	if sealed && err == nil {
		err = l.dir.Unseal(c.segment.seg.Base)
	}
	if err != nil { // the files may be removed, but not durably
		l.mu.Lock()
		l.ckpt.dirDirty = true
		l.mu.Unlock()
	}
	return err
}

// restoreState makes the producer and transaction state reflect exactly the remaining batches.
func (c *truncation) restoreState() error {
	c.l.mu.Lock()
	known := c.last && c.l.state.Rollback(c.tail)
	c.l.mu.Unlock()
	if known {
		return nil
	}
	rebuilt, err := c.rebuildState()
	if err != nil {
		return errors.Join(logstate.AsCorrupt(err), c.reopened.seg.Release())
	}
	c.l.mu.Lock()
	rebuilt.Epochs = c.l.state.Epochs
	c.l.mu.Unlock()
	c.rebuilt = rebuilt
	return nil
}

// rebuildState replays the remaining batches, starting from the snapshot if that covers no removed batch.
func (c *truncation) rebuildState() (*logstate.State, error) {
	l := c.l
	var rebuilder logstate.Rebuilder
	r, err := l.ckpt.readSnapshot(logstate.SnapshotFile, l.ckpt.truncations, c.end)
	if err != nil {
		return nil, err
	}
	list := l.segments.acquireAll()
	defer release(list)
	if len(list) > 0 {
		l.mu.Lock()
		rebuilder.Producers = l.state.Producers.Below(list[0].seg.Base) // no remaining batch records these
		l.mu.Unlock()
	}
	for _, p := range list {
		if r == nil || p.seg.Base != r.Segment {
			continue
		}
		if same, err := r.Matches(p.seg); err != nil {
			return nil, err
		} else if same {
			rebuilder = logstate.Rebuilder{State: r.State, From: r.Next}
		}
	}
	note := func(h batch.Batch) error { return rebuilder.Replay(h, nil) }
	for _, p := range list {
		if p == c.segment {
			break
		}
		if p.seg.Next() > rebuilder.From {
			if err := logstate.Walk(p.seg, p.seg.Size(), p.seg.Next(), note); err != nil {
				return nil, err
			}
		}
	}
	return &rebuilder.State, logstate.Walk(c.reopened.seg, c.pos, c.end, note)
}

// switchOver applies the truncation in memory.
func (c *truncation) switchOver() {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segments.list, c.segment) // present, because closing the log waits for the truncation
	for _, p := range l.segments.list[i:] {
		c.removed = append(c.removed, p.seg)
	}
	l.segments.list = append(l.segments.list[:i:i], c.reopened)
	start := min(l.core.Start, c.end) // the start may lie inside a removed batch
	if c.all {
		start = c.end
	}
	l.core.Reset(start, c.end)
	l.segments.tail = c.pos
	if c.rebuilt != nil {
		l.state = *c.rebuilt
		l.state.Producers.SetTime(l.e.vol.WallTime(l.e.vol.Elapsed()))
	}
	l.state.Epochs.Truncate(c.end)
	l.recent.Clear()
	l.replica.unconfirmed = min(l.replica.unconfirmed, c.end)
	a := &l.ckpt
	l.replica.high.Store(min(l.replica.high.Load(), int64(c.end)))
	a.cleaned, a.trimTarget, a.draft, a.completed = min(a.cleaned, c.end), 0, snapshotDraft{}, completedSnapshot{}
	a.truncations++
	a.lsn = max(a.lsn, a.trimLSN) + 1 // the frames of removed batches must not be replayed
	a.truncating = true
	a.dirDirty, a.startStale = a.dirDirty || c.all, a.startStale || c.emptied
}

// persist makes the truncation durable. The first checkpoint commits it; only then may bytes be removed, or recovery
// would report them missing. The second records that they are gone. Until then, recovery must not mistake complete
// batches beyond the end of an unlogged log for new ones. The truncation is already applied in memory, so persist
// retries while a resource is exhausted.
func (c *truncation) persist() error {
	l := c.l
	defer segment.ReleaseAll(c.removed) // read-only
	if err := l.e.vol.Retry(l.locks.closed, l.e.checkpoints.await); err != nil {
		return err
	}
	l.mu.Lock()
	l.core.Checkpointed()
	l.mu.Unlock()
	if err := l.e.vol.Retry(l.locks.closed, c.remove); err != nil {
		return err
	}
	l.mu.Lock()
	l.ckpt.truncating = false
	l.ckpt.sinceSnapshot = max(l.ckpt.sinceSnapshot, overdueSnapshotBytes) // the existing snapshot covers removed batches
	l.mu.Unlock()
	l.e.checkpoints.due.Store(true)
	if l.opts().Durability != Fsync {
		return l.e.vol.Retry(l.locks.closed, l.e.checkpoints.await)
	}
	return nil
}

// remove deletes the truncated bytes and files. It may be retried after an error.
func (c *truncation) remove() error {
	if c.copied {
		if err := c.l.dir.InstallCopy(c.reopened.seg.Base); err != nil {
			return err
		}
	}
	if err := c.reopened.seg.Truncate(c.pos); err != nil {
		return err
	}
	files := c.removed
	if !c.all {
		files = files[1:]
	}
	if err := c.reopened.seg.Sync(); err != nil || len(files) == 0 {
		return err
	}
	for _, seg := range files {
		if err := c.l.dir.Remove(seg.Base); err != nil {
			return err
		}
	}
	return c.l.dir.Sync()
}
