package engine

import (
	"cmp"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/tail"
)

// A large portion of a group is placed: the committer writes it straight to its segment, and the frame refers to it, so
// its bytes reach the disk only once. That costs a sync of the segment, which is why small portions go into the frame.
//
// Under heavy load the second write competes with the commit log for the disk. Smaller portions are then placed too, if
// their syncs are measured to cost less than that write (breakeven.go).
//
// Placing is only an optimization. If anything prevents it (no file descriptor, no space on a copy-on-write file
// system), the portion goes into the frame instead.

// Each placed portion holds a file descriptor until its group is flushed. The process's reserve covers the minimum.
const minPlacedPortions, maxPlacedPortions = 16, 512

// mostPlaced returns how many portions of the current group may be placed.
func (t *publisher) mostPlaced() int {
	limit := t.e.newLogLimit.Load()
	if limit == nil || len(t.portions) <= minPlacedPortions {
		return maxPlacedPortions
	}
	return min(max((*limit)()-t.e.OpenSegments(), minPlacedPortions), maxPlacedPortions)
}

// thresholds are the smallest portions that are placed. Switching between the two ways costs extra I/O on the segment's
// last page, so after a placed portion a smaller one will do.
type thresholds struct{ begin, continued int64 }

func (t *publisher) thresholds() thresholds {
	configured := t.e.o.WriteOnceBytes
	measured, ok := t.breakEven.estimate(t.began)
	if t.bytes < commit.HeavyGroup || !ok {
		return thresholds{configured, configured / 5}
	}
	measured = min(max(measured, configured/8), configured)
	return thresholds{measured, measured / 2}
}

// worthPlacing reports whether a portion is large, consists of large batches, and lies in one segment.
func (t *publisher) worthPlacing(s *portion, group []commit.Entry, least thresholds) bool {
	configured, n := t.e.o.WriteOnceBytes, len(s.entries)
	if configured < 0 || s.bytes > commit.MaxPlaced || s.bytes/int64(n) < min(configured/4, leastPlacedBatch) {
		return false
	}
	first := &group[s.entries[0]]
	continues := first.Position > 0 && first.Ref.(*logSegment).placedEnd == first.Position
	return (s.bytes >= least.begin || continues && s.bytes >= least.continued) && first.Ref == group[s.entries[n-1]].Ref
}

// leastPlacedBatch is the smallest mean size of placed batches. Each takes 109 bytes in the frame and an index entry in
// the seal's draft.
const leastPlacedBatch = 8 << 10

// writePortions places the portions that are worth it, and makes all of them sendable. It returns the syncs that make
// the placed ones durable.
func (t *publisher) writePortions(group []commit.Entry, q disk.Queue) (syncs []disk.SyncOp, err error) {
	t.began, t.placed = time.Now(), 0
	least, most := t.thresholds(), t.mostPlaced()
	for i := 0; i < len(t.portions) && err == nil; i++ {
		s := &t.portions[i]
		if t.placed < most && t.worthPlacing(s, group, least) {
			if err = t.place(s, group, q); s.placed {
				t.placed++
			}
		}
		if err == nil {
			t.offer(s, group)
		}
	}
	syncs, werr := t.awaitPlaced(group, q)
	return syncs, cmp.Or(err, werr)
}

// place starts to write a portion to its segment. A log's first such portion goes into the frame and
// announces the later ones, so recovery knows in which logs to expect bytes that no frame refers to.
func (t *publisher) place(s *portion, group []commit.Entry, q disk.Queue) error {
	l, first := s.log, &group[s.entries[0]]
	if !l.ckpt.placing.Load() {
		first.Announce = true
		return nil
	}
	p := first.Ref.(*logSegment)
	if ok, err := p.readyToPlace(); !ok {
		return err
	}
	s.direct = t.e.direct.Load() && t.stage(s, group)
	var err error
	if s.direct {
		s.write.File, err = disk.OpenDirect(t.e.o.FS, p.seg.Path)
	} else {
		s.write.File, err = t.e.o.FS.Open(p.seg.Path) // a handle of its own: a checkpoint's sync must not consume its error
	}
	if err != nil {
		return nil
	}
	s.placed = true
	if s.direct {
		l.mu.Lock()
		p.seg.Pad(s.write.Off + s.write.Len())
		l.mu.Unlock()
		q.Write(&s.write)
		return nil
	}
	s.write.Off, s.write.Bufs = first.Position, s.write.Bufs[:0]
	for _, i := range s.entries {
		s.write.Bufs = append(s.write.Bufs, group[i].Batch)
	}
	disk.Syscalls{}.Write(&s.write)
	disk.StartWriteBack(s.write.File, s.write.Off, s.bytes)
	return nil
}

// readyToPlace writes the log's write-behind queue, so that the segment ends where the portion begins, and makes the
// segment's name durable. It returns false and no error if a resource is exhausted.
func (p *logSegment) readyToPlace() (bool, error) {
	l := p.log
	err := l.writeOut()
	if err == nil && !p.linked {
		if err = l.dir.Sync(); err != nil && !disk.SyncFailed(err) {
			return false, nil
		}
		p.linked = err == nil
	}
	if fault.Transient(err) {
		return false, nil
	}
	return err == nil, err
}

// maxPiece is how many bytes of batches one extent holds, unless a single batch is larger.
const maxPiece = 1 << 20

// stage copies a portion into the cache of large batches, laid out for a direct write, and fills in s.write and
// s.extents. Readers at the end of the log use the same copy. It returns false if the cache has no room.
//
// A direct write covers whole pages, so it begins with the bytes that the segment has in its last page, and ends in
// padding. Each piece holds whole batches; the page that two pieces share is written from the second.
//
//	piece 1   | head  batch  batch  ba|tch |
//	piece 2                           |tch  batch  batch  000|
func (t *publisher) stage(s *portion, group []commit.Entry) bool {
	first := &group[s.entries[0]]
	p := first.Ref.(*logSegment)
	head, ok := p.lastPage(first.Position)
	s.write.Off = first.Position - int64(len(head))
	most := min(maxPiece, t.e.large.ChunkBytes()-disk.PageSize)
	for rest := s.entries; ok && len(rest) > 0; {
		n, size := 1, len(group[rest[0]].Batch)
		for ; n < len(rest) && size+len(group[rest[n]].Batch) <= most; n++ {
			size += len(group[rest[n]].Batch)
		}
		mem, chunk := t.e.large.Reserve(int(disk.PageUp(int64(len(head)+size))), disk.PageSize)
		if ok = chunk != nil; !ok {
			break
		}
		t.held = append(t.held, chunk)
		end := copy(mem, head)
		for _, i := range rest[:n] {
			end += copy(mem[end:], group[i].Batch)
		}
		s.extents = append(s.extents,
			chunk.Extent(mem[len(head):end], group[rest[0]].Batch.BaseOffset(), group[rest[n-1]].Batch.NextOffset()))
		whole := end &^ (disk.PageSize - 1)
		if head, rest = mem[whole:end], rest[n:]; len(rest) > 0 {
			mem = mem[:whole]
		} else {
			clear(mem[end:])
		}
		if len(mem) > 0 {
			s.write.Bufs = append(s.write.Bufs, mem)
		}
	}
	if !ok {
		s.extents = s.extents[:0]
		return false
	}
	p.partial, p.partialEnd = append(p.partial[:0], head...), first.Position+s.bytes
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

// awaitPlaced waits for the writes of the placed portions, marks their entries, and returns the syncs that make them
// durable.
func (t *publisher) awaitPlaced(group []commit.Entry, q disk.Queue) ([]disk.SyncOp, error) {
	for i := range t.portions { // while the disk works
		if s := &t.portions[i]; s.placed && t.e.direct.Load() {
			for _, i := range s.entries {
				group[i].Ref.(*logSegment).seg.Draft(group[i].Batch, group[i].Position)
			}
		}
	}
	q.Wait()
	t.syncs = t.syncs[:0]
	for i := range t.portions {
		s := &t.portions[i]
		switch err := s.write.Err; {
		case !s.placed:
		case err == nil:
			for _, i := range s.entries {
				group[i].Placed = true
			}
			t.syncs = append(t.syncs, disk.SyncOp{File: s.write.File, Off: s.write.Off, Len: s.write.Len()})
		case s.direct && disk.DirectRefused(err):
			s.placed = false
			t.e.disableDirect(err)
		case disk.IsFull(err), disk.IsResourceExhausted(err):
			s.placed = false
		default:
			return nil, err
		}
	}
	return t.syncs, nil
}

// draftedAnyway is how many bytes of a segment go into its seal's draft although the log does not place batches yet.
const draftedAnyway = 1 << 20

// draft adds a run from the write-behind queue to the segment's seal, if direct writes are likely to follow. The caller
// holds the write-back lock.
func (p *logSegment) draft(run []pending) {
	l, pos := p.log, p.seg.Size()
	if !l.e.direct.Load() || l.opts().Durability != Fsync {
		return
	}
	if pos >= draftedAnyway && !l.ckpt.placing.Load() {
		p.seg.DropDraft()
		return
	}
	for i := range run {
		p.seg.Draft(run[i].b, pos)
		pos += int64(len(run[i].b))
	}
}

// publishPlaced makes a flushed portion readable in its segment, and releases its batches.
func (t *publisher) publishPlaced(s *portion, group []commit.Entry, at commit.LSN) {
	l, p := s.log, group[s.entries[0]].Ref.(*logSegment)
	l.mu.Lock()
	w := l.locks.lockWriteBack()
	l.flushing.reset()
	l.placedLast.Store(true)
	for _, i := range s.entries {
		e := &group[i]
		t.run = append(t.run, pending{b: e.Batch, own: e.Owner, at: at})
		e.Owner = nil
		l.state.Epochs.Add(e.Batch.LeaderEpoch(), e.Batch.BaseOffset())
		if !s.direct {
			l.recent.Add(recentEntry(e, tail.Ref{}))
		}
	}
	if s.direct {
		l.recent.AddDirect(s.extents)
		w.wrote(p, t.run, p.seg.AppendDirect)
		t.e.count.direct.Add(s.bytes)
	} else {
		w.wrote(p, t.run, p.seg.Append)
		t.e.count.buffered.Add(s.bytes)
	}
	if p.placedEnd = p.seg.Size(); !p.dirty {
		p.clean = p.seg.Size()
	}
	l.core.Unlock(core.WriteBackLock)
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

// unpadRolled removes the padding of each segment whose successor gets its first batch in this group. Recovery
// truncates only a log's last segment, so the one before it must have its final size by then.
func (t *publisher) unpadRolled(group []commit.Entry) error {
	for i := range group {
		if next, ok := group[i].Ref.(*logSegment); ok && group[i].Position == 0 {
			if p, size := next.log.segments.paddedBefore(next.seg.Base); p != nil {
				err := t.e.vol.Retry(never, func() error { return p.seg.Unpad(size) })
				if _ = p.seg.Release(); err != nil { // the sync has reported any error
					return err
				}
			}
		}
	}
	return nil
}

// paddedBefore returns the padded segment that precedes base, acquired, and its final size; nil if there is none.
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
