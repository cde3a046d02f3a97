package engine

import (
	"cmp"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/diskmodel"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/parallel"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/tail"
)

// This file places large portions, as part of publisher.Write and publisher.Flushed (write_publish.go). To place a
// portion, the committer writes it straight to its segment, and the frame only refers to it. Its bytes thus reach the
// disk once, and skip write-behind. That costs a sync of the segment, which is why small portions go into the frame.
//
// A portion in the frame is written twice, and under heavy load the second write competes with the commit log for the
// disk. The model of the disk (package diskmodel) then lowers the size from which portions are placed.
//
// Placing is only an optimization. If anything prevents it (no file descriptor, no space on a copy-on-write file
// system), the portion goes into the frame instead.
//
// The first half of the file chooses, writes and publishes the portions. The second half lays them out for direct I/O.

// writePortions places the portions that are worth it. It leaves the direct writes
// in flight, and returns the syncs that must follow the writes.
func (t *publisher) writePortions(group []commit.Entry, q disk.Queue) (commit.Placement, error) {
	t.syncs = t.syncs[:0]
	t.choose(group)
	if err := t.syncSegmentDirs(group); err != nil {
		return commit.Placement{}, err
	}

	placed := 0
	for i := range t.portions {
		s := &t.portions[i]
		if s.chosen {
			if err := t.place(s, group, q); err != nil {
				return commit.Placement{}, err
			}
			if s.placed {
				placed++
			}
		}
	}
	return commit.Placement{Portions: placed, Syncs: t.syncs}, nil
}

// choose marks the portions that are to be placed.
func (t *publisher) choose(group []commit.Entry) {
	model := t.e.committer.Model()
	left := t.placeLimit()
	now := time.Now()

	// On an overloaded disk, the model selects logs to be written only once. They have a threshold of their own.
	others, once := model.Thresholds(t.bytes, now)
	lowest := others.Begin
	for i := range t.portions {
		s, least := &t.portions[i], others
		if model.Once(group[s.entries[0]].Log) {
			least, lowest = once, once.Begin
		}
		s.chosen = left > 0 && t.worthPlacing(s, group, least, now)
		if s.chosen {
			left--
		}
	}
	t.e.count.placedFrom.Store(lowest)
}

// placeLimit returns how many portions of the current group may be placed. Each needs a file descriptor.
func (t *publisher) placeLimit() int {
	limit := t.e.newLogLimit.Load()
	if limit == nil || len(t.portions) <= minPlacedPortions {
		return maxPlacedPortions
	}
	return min(max((*limit)()-t.e.OpenSegments(), minPlacedPortions), maxPlacedPortions)
}

// worthPlacing reports whether a portion is large, consists of large batches, and lies in one segment.
func (t *publisher) worthPlacing(s *portion, group []commit.Entry, least diskmodel.Threshold, now time.Time) bool {
	configured, n := t.e.o.WriteOnceBytes, len(s.entries)
	if configured < 0 || s.bytes > commit.MaxPlaced || s.bytes/int64(n) < int64(t.e.leastPlacedBatch()) {
		return false
	}

	// The model may raise the threshold during a burst, but batches of the configured size are placed under any load.
	if s.bytes/int64(n) >= configured {
		least.Begin = min(least.Begin, configured)
	}

	// A portion that directly follows a placed one may be smaller, because switching between the two ways costs I/O.
	first := &group[s.entries[0]]
	continues := first.Position > 0 && first.Ref.(*logSegment).placedEnd == first.Position
	return s.log.streak.Places(least, s.bytes, continues, now) && first.Ref == group[s.entries[n-1]].Ref
}

// leastPlacedBatch returns the smallest mean batch size at which a portion can be placed.
func (e *Engine) leastPlacedBatch() int { return int(diskmodel.LeastBatch(e.o.WriteOnceBytes)) }

// syncSegmentDirs syncs the directories of the new segments in which portions are about to be placed. The frame has no
// copy of a placed batch, so the segment's name must survive a power loss too. If a resource is exhausted,
// logSegment.linked stays false, and the portion goes into the frame.
func (t *publisher) syncSegmentDirs(group []commit.Entry) error {
	var unlinked []*logSegment
	for i := range t.portions {
		s := &t.portions[i]
		if p := group[s.entries[0]].Ref.(*logSegment); s.chosen && !p.linked.Load() && s.log.ckpt.placing.Load() {
			unlinked = append(unlinked, p)
		}
	}
	if len(unlinked) == 0 {
		return nil
	}

	// Logs of equal load roll together, so the syncs run concurrently. Each takes a file descriptor, which limits them.
	for i, err := range parallel.Each(unlinked, minPlacedPortions, func(p *logSegment) error { return p.log.dir.Sync() }) {
		unlinked[i].linked.Store(err == nil)
		if disk.SyncFailed(err) {
			return err
		}
	}
	return nil
}

// place starts to write a portion to its segment. If it returns nil and s.placed is false, the portion goes into the
// frame.
func (t *publisher) place(s *portion, group []commit.Entry, q disk.Queue) error {
	l, first := s.log, &group[s.entries[0]]

	// A crash can leave placed bytes in a segment that no frame refers to, and recovery must know in which logs to
	// expect them. So a log's first large portion goes into the frame, and announces the later ones.
	if !l.ckpt.placing.Load() {
		first.Announce = true
		return nil
	}
	p := first.Ref.(*logSegment)
	if ok, err := p.readyToPlace(); !ok {
		return err
	}

	// The write gets a file descriptor of its own. The kernel reports a write error once to each descriptor, and on a
	// shared one a checkpoint's sync could consume it.
	s.direct = t.e.direct.Load() && t.assemble(s, group)
	var err error
	if s.direct {
		s.write.File, err = disk.OpenDirect(t.e.o.FS, p.seg.Path)
	} else {
		s.write.File, err = t.e.o.FS.Open(p.seg.Path)
	}
	if err != nil {
		return nil
	}
	s.setPlaced(group, true)

	// A direct write pads the file to a whole page. It is only queued here, and Confirm checks its result.
	if s.direct {
		l.mu.Lock()
		p.seg.Pad(s.write.Off + s.write.Len())
		l.mu.Unlock()
		s.write.Durable = t.e.committer.SyncEachWrite()
		s.write.Extends = true
		if !s.write.Durable {
			t.syncLater(&s.write)
		}
		q.Write(&s.write)
		return nil
	}

	// A buffered write is done at once. Starting its write-back lets the disk work while the rest of the group is written.
	s.write.Off = first.Position
	s.write.Bufs = s.write.Bufs[:0]
	for _, i := range s.entries {
		s.write.Bufs = append(s.write.Bufs, group[i].Batch)
	}
	disk.Syscalls{}.Write(&s.write)
	if s.write.Err != nil {
		return t.fallBack(s, group)
	}
	disk.StartWriteBack(s.write.File, s.write.Off, s.bytes)
	t.syncLater(&s.write)
	return nil
}

// readyToPlace writes the log's pending batches, so that the segment ends where the portion begins. It returns false
// and no error if the segment's name is not durable or a resource is exhausted.
func (p *logSegment) readyToPlace() (bool, error) {
	if !p.linked.Load() {
		return false, nil
	}
	err := p.log.writePending()
	if fault.Transient(err) {
		return false, nil
	}
	return err == nil, err
}

// syncLater asks the committer to sync a write together with the frame.
func (t *publisher) syncLater(w *disk.WriteOp) {
	t.syncs = append(t.syncs, disk.SyncOp{File: w.File, Off: w.Off, Len: w.Len()})
}

// Confirm checks the results of the direct writes. It returns false if one has failed. Unless that error is final, the
// committer then writes the frame again, with that portion in it.
func (t *publisher) Confirm(group []commit.Entry) (ok bool, err error) {
	ok = true
	for i := range t.portions {
		if s := &t.portions[i]; s.placed && s.write.Err != nil {
			ok = false
			err = cmp.Or(err, t.fallBack(s, group))
		}
	}
	return ok, err
}

// fallBack moves a portion whose write was refused into the frame. It returns the write's error if that is final.
func (t *publisher) fallBack(s *portion, group []commit.Entry) error {
	switch err := s.write.Err; {
	case disk.SyncFailed(err):
		return err
	case s.direct && disk.DirectRefused(err):
		t.e.disableDirect(err)
	case !disk.IsFull(err) && !disk.IsResourceExhausted(err):
		return err
	}
	s.setPlaced(group, false)
	return nil
}

// publishPlaced makes a flushed portion readable in its segment, and releases its batches.
func (t *publisher) publishPlaced(s *portion, group []commit.Entry, at commit.LSN) {
	l, p := s.log, group[s.entries[0]].Ref.(*logSegment)

	// Only the holder of the write-behind lock may change a segment's size. No batch of the log is pending, because
	// readyToPlace has written them all.
	l.mu.Lock()
	w := l.locks.lockWriteBehind()
	l.unflushed.remove(s.next(group))
	l.placedLast.Store(true)
	for _, i := range s.entries {
		e := &group[i]
		t.run = append(t.run, pending{b: e.Batch, own: e.Owner, at: at})
		e.Owner = nil
		if !s.direct {
			l.recent.Add(recentEntry(e, tail.Ref{}))
		}
	}

	// After a direct write the page cache lacks the batches, so readers are directed to the staged copies.
	if s.direct {
		l.recent.AddDirect(s.extents)
		w.markWritten(p, t.run, p.seg.AppendDirect)
		t.e.count.direct.Add(s.bytes)
	} else {
		w.markWritten(p, t.run, p.seg.Append)
		t.e.count.buffered.Add(s.bytes)
	}
	p.placedEnd = p.seg.Size()
	p.writtenBack = p.seg.Size()
	l.core.Unlock(core.WriteBehindLock)
	l.changed.Broadcast()
	l.mu.Unlock()

	for _, b := range t.run {
		if b.own != nil {
			b.own.Release()
		}
	}
	clear(t.run)
	t.run = t.run[:0]
}

// A direct write covers whole pages of memory and of the file. So each of its batches is staged: copied to pages of its
// own in the cache of large batches, at the offset that it has in the file's page. Readers at the end of the log use the
// same copy. The committer completes each batch's first page with the bytes that precede the batch, and writes the page
// that two batches share from the second.
//
//	batch a   | head aaaa|aaaaaaaaaa|aaa       |
//	batch b                         |aaabbbbbbb|bbbbbb0000|
//
// Append stages a batch that is likely to be placed. Validation has just brought it into the CPU's cache, the disk is
// busy with the previous group, and the caller can reuse its buffer at once. The committer stages the others. Staging
// early gives large batches 2 to 3 % more throughput on two cores, which is within the noise.

// staged is the Owner of a staged batch.
type staged struct{ *tail.Chunk }

// chunkOf returns the chunk of either cache that holds an owner's batch, or nil if the batch is in the caller's memory.
func chunkOf(own Owner) *tail.Chunk {
	switch by := own.(type) {
	case *tail.Chunk:
		return by
	case staged:
		return by.Chunk
	}
	return nil
}

// stagesEarly reports whether Append may stage a batch. Queued batches pin their chunks, and must leave the committer
// and the readers most of the cache.
func (a appendOp) stagesEarly() bool {
	e := a.l.e
	return a.via == e.committer && e.direct.Load() && a.via.Queued() <= e.o.LargeCacheBytes/4
}

// stageAndLock stages b for the current end of the segment, and locks mu. The copy runs without mu, but under the
// staging mutex, so other staged batches cannot move the end meanwhile. A batch that is not staged can, and so can one
// that had to wait for space. The copy may then lie at the wrong offset in its page, and pagesOf stages it again.
func (l *Log) stageAndLock(b batch.Batch, sums *seal.Blocks) (held batch.Batch, by staged, ok bool) {
	l.staging.Lock()
	defer l.staging.Unlock()
	l.mu.Lock()
	pos := l.segments.tail
	l.mu.Unlock()

	held, by, ok = l.e.reserveStaged(len(b), pos)
	if ok {
		sums.Copy(held, b, pos)
	}

	l.mu.Lock()
	return held, by, ok
}

// reserveStaged returns the memory for a batch of n bytes at pos. ok is false if the cache has no space.
func (e *Engine) reserveStaged(n int, pos int64) (held batch.Batch, by staged, ok bool) {
	lead := int(pos % disk.PageSize)
	pages, chunk := e.large.Reserve(int(disk.PageUp(int64(lead+n))), disk.PageSize)
	if chunk == nil {
		return nil, by, false
	}
	return pages[lead:][:n:n], staged{chunk}, true
}

// assemble fills in s.write and s.extents for a direct write of a portion. It returns false if the cache has no space,
// or the segment's last page cannot be read.
func (t *publisher) assemble(s *portion, group []commit.Entry) bool {
	// The write begins at a page boundary, so it repeats the bytes that the segment already has in its last page.
	first := &group[s.entries[0]]
	p := first.Ref.(*logSegment)
	pages, ok := p.lastPage(first.Position)
	if !ok {
		return false
	}
	s.write.Off = first.Position - int64(len(pages))

	// pages is the buffer that is being filled, and its first end bytes are in use.
	var chunk *tail.Chunk
	end := len(pages)
	for _, i := range s.entries {
		b := group[i].Batch
		if end+len(b) <= len(pages) {
			// The batch fits into the rest of the previous batch's last page.
			copy(pages[end:], b)
		} else {
			// The buffer's whole pages are final. Its partial last page is copied in front of this batch, whose own
			// pages become the next buffer.
			whole, partial := splitAtPage(pages[:end])
			if len(whole) > 0 {
				s.write.Bufs = append(s.write.Bufs, whole)
			}
			pages, chunk = t.pagesOf(&group[i])
			if chunk == nil {
				s.extents = s.extents[:0]
				return false
			}
			end = copy(pages, partial)
		}
		s.extents = append(s.extents, chunk.Extent(pages[end:][:len(b)], b.BaseOffset(), b.NextOffset()))
		end += len(b)
	}

	// Zeros pad the last page. The segment remembers its bytes, so that the next direct write need not read them.
	clear(pages[end:])
	s.write.Bufs = append(s.write.Bufs, pages)
	_, partial := splitAtPage(pages[:end])
	p.partial = append(p.partial[:0], partial...)
	p.partialEnd = first.Position + s.bytes
	return true
}

// lastPage returns the bytes between the last page boundary and end, where the segment ends.
func (p *logSegment) lastPage(end int64) (b []byte, ok bool) {
	if end == p.partialEnd {
		return p.partial, true
	}
	b = make([]byte, end%disk.PageSize)
	return b, p.seg.ReadAt(b, end-int64(len(b))) == nil
}

// pagesOf returns pages that hold a batch at the same offset as the file's pages will. It stages the batch unless Append
// has done so for that offset. The pages are pinned until the group is flushed. chunk is nil if the cache has no space.
func (t *publisher) pagesOf(e *commit.Entry) (pages []byte, chunk *tail.Chunk) {
	if by, ok := e.Owner.(staged); ok {
		if pages, lead := by.Around(e.Batch, disk.PageSize); int64(lead) == e.Position%disk.PageSize {
			return pages, by.Chunk
		}
	}

	held, by, ok := t.e.reserveStaged(len(e.Batch), e.Position)
	if !ok {
		return nil, nil
	}
	copy(held, e.Batch)
	t.held = append(t.held, by.Chunk)
	pages, _ = by.Around(held, disk.PageSize)
	return pages, by.Chunk
}

// splitAtPage divides b at its last page boundary.
func splitAtPage(b []byte) (whole, partial []byte) {
	n := len(b) &^ (disk.PageSize - 1)
	return b[:n], b[n:]
}

// unpadRolled removes the padding that a direct write has left in each segment whose successor gets its first batch in
// this group. Recovery truncates only a log's last segment, so the one before it must have its final size by then.
func (t *publisher) unpadRolled(group []commit.Entry) error {
	for i := range group {
		if next, ok := group[i].Ref.(*logSegment); ok && group[i].Position == 0 {
			if p, size := next.log.segments.paddedBefore(next.seg.Base); p != nil {
				err := t.e.vol.Retry(never, func() error { return p.seg.Unpad(size) })
				_ = p.seg.Release() // Unpad's sync has reported any error.
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// paddedBefore acquires and returns the segment that precedes base, with its final size. It returns nil if there is no
// such segment, or if it has no padding.
func (x *segmentList) paddedBefore(base batch.Offset) (*logSegment, int64) {
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	for i := len(x.list) - 1; i >= 0; i-- {
		if p := x.list[i]; p.seg.Base < base && p.final > 0 {
			if !p.seg.Padded(p.final) {
				break
			}
			p.seg.Acquire()
			return p, p.final
		}
	}
	return nil, 0
}

// draft adds the log's next batch to the draft of the segment's seal, if direct writes are likely. The page cache will
// not have such batches, so sealing would otherwise read them from the disk. The caller holds the log's lock.
func (p *logSegment) draft(b batch.Batch, known *seal.Blocks) {
	l := p.log
	if l.e.direct.Load() && l.opts().Durability == Fsync && (p.seg.Size() < draftedAnyway || l.ckpt.placing.Load()) {
		p.seg.Draft(b, l.segments.tail, known)
	} else {
		p.seg.DropDraft()
	}
}
