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

// Truncation removes the end of a log. Log.Truncate takes these steps under the log's exclusive lock, and a replica's
// Restart (replica.go) reuses some of them:
//
//	find          locates the first batch to remove
//	reopen        opens its segment again, as if the file ended before that batch
//	restoreState  takes the removed batches out of the producer and transaction state
//	switchOver    makes the reopened segment the active one, in memory
//	persist       checkpoints the new end, and only then removes the bytes
//
// The checkpoint is the commit point (E8). After a crash before it, the log has all its records. After a later crash,
// recovery finds the checkpoint's truncating flag, and sets aside whatever still follows the new end (FORMAT.md, case F).

// Truncate durably truncates the log by removing every batch that ends above to, as a replica must when it has diverged
// from the new leader. It waits for appends in progress and blocks new ones; the caller must ensure that those are
// meant for the truncated log. It returns only once a checkpoint records the new end, however long the disk stays full.
// It reads little of the log unless the removed batches are transactional or are the only ones known of their
// producers. A replicated log first copies them to set-aside/ if they are unconfirmed (Engine.MarkUnconfirmed).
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

	// The following steps read batches from the segment files, so none may remain in the write-behind queue.
	if err := l.writePending(); err != nil {
		return err
	}
	// Records that may have been acknowledged are copied first, so that no crash leaves them removed without a copy.
	if err := a.keepUnconfirmed(to); err != nil {
		return err
	}

	// Prepare the truncated log beside the current one. After an error here, the log still has all its records.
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
	l *Log

	// The log will end at offset end, which is byte pos of segment. find acquires a reference to that segment.
	segment *logSegment
	pos     int64
	end     batch.Offset
	// last is true if all later segments are empty. Only then does tail hold the headers of the removed batches.
	last bool
	tail []batch.Batch

	// all is true if a Restart removes every segment, and the log continues at end in a new one.
	all bool
	// emptied is true if a Restart removes every batch. Nothing else then records the producer state, so the
	// truncation's checkpoint must save it in the start snapshot.
	emptied bool

	// reopened is the new active segment. If copied is true, its file is a copy, which replaces the original once the
	// truncation is durable.
	reopened *logSegment
	copied   bool
	// rebuilt is the state that the remaining batches yield. It is nil if the log's own state was rolled back instead.
	rebuilt *logstate.State
	// removed holds the segments that switchOver has taken out of the log. Unless all is true, the first one has the
	// same file name as reopened, and must not be deleted.
	removed []*segment.Segment
}

// find locates the first batch that ends above to. If it succeeds, the caller must release c.segment.
func (c *truncation) find(to batch.Offset) (err error) {
	l := c.l

	// The segment stays whole unless the walk below finds a batch to remove. It may end in a gap that compaction has left.
	l.mu.Lock()
	i := max(sort.Search(len(l.segments.list), func(i int) bool { return l.segments.list[i].seg.Base > to })-1, 0)
	c.segment = l.segments.list[i]
	c.pos = c.segment.seg.Size()
	c.end = l.core.Next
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
			// No consumer reads a follower's log, so the truncation must report the corruption for a repair to start.
			c.segment.quarantineError(err)
			err = errors.Join(fmt.Errorf("%w: %w", ErrCorrupt, err), seg.Release())
		}
	}()

	// Walk the batch headers from the nearest index entry. If no later segment has batches, collect the headers of all
	// removed batches, with which restoreState can avoid a replay of the log.
	if err := sums.CheckCold(floor, min(floor+1, size)); err != nil {
		return err
	}
	found := false
	err = seg.Walk(floor, size, func(pos int64, h batch.Batch, _ int64) bool {
		if h.NextOffset() <= to {
			return true
		}
		if !found {
			found = true
			c.pos, c.end = pos, h.BaseOffset()
		}
		if c.last {
			c.tail = append(c.tail, slices.Clone(h))
		}
		return c.last
	})
	if err != nil {
		return sums.Explain(err, floor, size)
	}
	// If to lies in an offset gap, the log ends there, and not at the base offset of the next batch.
	c.end = min(c.end, to)

	// Verify the bytes that reopen will scan again, because the reopened segment trusts them afterwards.
	from := int64(0)
	if c.resumes() {
		from = max(c.pos-1, 0)
	}
	return sums.CheckCold(from, c.pos)
}

// resumes reports whether the segment's in-memory index and sums can be reused.
func (c *truncation) resumes() bool { return !c.segment.seg.Sealed() }

// reopen opens the truncated file as the active segment, as if it ended at pos.
func (c *truncation) reopen() error {
	l, old := c.l, c.segment.seg
	resumes := c.resumes()

	// The seal describes the whole file, so it must be gone before the file changes. A crash after this step loses
	// nothing, because the next start scans a segment that has no seal.
	if err := c.unseal(); err != nil {
		return l.e.vol.Classify(err)
	}

	// Build the index and the checksums of the remaining bytes.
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

	// Keep the aborted transactions whose markers remain, and the corrupt ranges that begin below the new end.
	for _, a := range old.Aborted().Entries() {
		if a.Last < c.end {
			seg.Aborted().Add(a)
		}
	}
	for _, d := range c.segment.corrupt {
		if d.First < c.end {
			// If the batch that followed the range is removed, its position means nothing any more.
			if d.Next > c.end {
				d.after = 0
			}
			c.reopened.corrupt = append(c.reopened.corrupt, d)
		}
	}

	// If the remaining bytes are not synced yet, the truncation's checkpoint must sync them.
	l.mu.Lock()
	c.reopened.dirty = c.segment.dirty
	c.reopened.writtenBack = min(c.segment.writtenBack, c.pos)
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
		// The checkpoint will sync only the copy. If a crash follows before the copy is installed, the next start
		// deletes the copy and truncates the original, so the original must be durable too.
		if err := old.Sync(); err != nil {
			return nil, err
		}
		seg, err := l.dir.CopyPrefix(old, c.pos, l.opts().IndexIntervalBytes)
		c.copied = err == nil
		if c.copied || disk.SyncFailed(err) {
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
	if err != nil {
		// The seal may be removed, but not durably, so the next checkpoint must sync the directory.
		l.mu.Lock()
		l.ckpt.dirDirty = true
		l.mu.Unlock()
	}
	return err
}

// restoreState makes the producer and transaction state reflect exactly the remaining batches.
func (c *truncation) restoreState() error {
	c.l.mu.Lock()
	rolledBack := c.last && c.l.state.Rollback(c.tail)
	c.l.mu.Unlock()
	if rolledBack {
		return nil
	}

	// The log's leader epochs need no replay: switchOver truncates them.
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

	// Without a snapshot, start from the producers that wrote to deleted segments, because no remaining batch records them.
	if len(list) > 0 {
		l.mu.Lock()
		rebuilder.Producers = l.state.Producers.Below(list[0].seg.Base)
		l.mu.Unlock()
	}

	// Prefer the snapshot, if its last batch is still in the log.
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

	// Replay the segments that stay whole, and then the remainder of the truncated one.
	replay := func(h batch.Batch) error { return rebuilder.Replay(h, nil) }
	for _, p := range list {
		if p == c.segment {
			break
		}
		if p.seg.Next() > rebuilder.From {
			if err := logstate.Walk(p.seg, p.seg.Size(), p.seg.Next(), replay); err != nil {
				return nil, err
			}
		}
	}
	return &rebuilder.State, logstate.Walk(c.reopened.seg, c.pos, c.end, replay)
}

// switchOver applies the truncation in memory. It does so in one critical section, so that a concurrent checkpoint
// records either the old log, or the new end together with the truncating flag.
func (c *truncation) switchOver() {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()

	// The segment is still in the list, because closing the log waits for the truncation.
	i := slices.Index(l.segments.list, c.segment)
	for _, p := range l.segments.list[i:] {
		c.removed = append(c.removed, p.seg)
	}
	l.segments.list = append(l.segments.list[:i:i], c.reopened)

	// The log start offset may lie inside the first removed batch, and then moves back to the new end. Reset blocks appends
	// until persist has written the checkpoint, because a crash before that would restore the removed records.
	start := min(l.core.Start, c.end)
	if c.all {
		start = c.end
	}
	l.core.Reset(start, c.end)
	l.segments.tail = c.pos

	// Discard what refers to the removed offsets, which other records will take.
	if c.rebuilt != nil {
		l.state = *c.rebuilt
		l.state.Producers.SetTime(l.e.vol.WallTime(l.e.vol.Elapsed()))
	}
	l.state.Epochs.Truncate(c.end)
	l.recent.Clear()
	l.replica.unconfirmed = min(l.replica.unconfirmed, c.end)
	l.replica.high.Store(min(l.replica.high.Load(), int64(c.end)))
	ckpt := &l.ckpt
	ckpt.cleaned = min(ckpt.cleaned, c.end)
	ckpt.trimTarget = 0
	ckpt.draft = snapshotDraft{}
	ckpt.completed = completedSnapshot{}

	// A snapshot is valid only with the truncation count that it was written with, so this invalidates the one on disk.
	ckpt.truncations++
	// Recovery skips a log's entries below its LSN. It must replay neither the removed batches, nor an earlier trim, whose
	// offset may lie above the new end.
	ckpt.lsn = max(ckpt.lsn, ckpt.trimLSN) + 1
	ckpt.truncating = true
	// The segment that a Restart has created must be durable before the checkpoint names it.
	ckpt.dirDirty = ckpt.dirDirty || c.all
	ckpt.startStale = ckpt.startStale || c.emptied
}

// persist makes the truncation durable. It cannot undo what switchOver has applied in memory, so it retries each step
// while a resource is exhausted.
func (c *truncation) persist() error {
	l := c.l
	defer segment.ReleaseAll(c.removed) // read-only

	// This checkpoint commits the truncation. No byte may be removed before it, because the previous checkpoint still
	// counts those bytes, and recovery would report them missing.
	if err := l.e.vol.Retry(l.locks.closed, l.e.checkpoints.await); err != nil {
		return err
	}
	l.mu.Lock()
	l.core.Checkpointed()
	l.mu.Unlock()

	// The exclusive lock still blocks appends. The removal is therefore durable before the next batch is written, and
	// recovery cannot mistake a removed batch for a new one.
	if err := l.e.vol.Retry(l.locks.closed, c.remove); err != nil {
		return err
	}

	// The next checkpoint clears the truncating flag, and replaces the snapshot that switchOver has invalidated.
	l.mu.Lock()
	l.ckpt.truncating = false
	l.ckpt.sinceSnapshot = max(l.ckpt.sinceSnapshot, overdueSnapshotBytes)
	l.mu.Unlock()
	l.e.checkpoints.due.Store(true)

	// While the flag is on disk, recovery sets aside all bytes after the checkpointed end. An Fsync log need not wait,
	// because recovery clears the flag when it replays a later batch. An unlogged log has no frames to replay, so it would
	// lose its new batches.
	if l.opts().Durability != Fsync {
		return l.e.vol.Retry(l.locks.closed, l.e.checkpoints.await)
	}
	return nil
}

// remove durably deletes the truncated bytes and files. It may be retried after an error. A crash may leave any part of
// them, because the checkpoint already excludes them all.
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
