package engine

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/tail"
)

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

// reserveStaged returns the memory for a batch of n bytes at pos. ok is false if the cache has no room.
func (e *Engine) reserveStaged(n int, pos int64) (held batch.Batch, by staged, ok bool) {
	lead := int(pos % disk.PageSize)
	pages, chunk := e.large.Reserve(int(disk.PageUp(int64(lead+n))), disk.PageSize)
	if chunk == nil {
		return nil, by, false
	}
	return pages[lead:][:n:n], staged{chunk}, true
}

// stagesEarly reports whether Append may stage a batch. Queued batches pin their chunks, and must leave the committer
// and the readers most of the cache.
func (a appendOp) stagesEarly() bool {
	e := a.l.e
	return a.via == e.committer && e.direct.Load() && a.via.Queued() <= e.o.LargeCacheBytes/4
}

// stageAndLock stages b for the end of the log, and locks mu. Callers take turns from reading the end until they have
// the lock, so the end moves meanwhile only for a batch that is not staged, or that had to wait for space.
func (l *Log) stageAndLock(b batch.Batch, sums *seal.Blocks) (held batch.Batch, by staged, ok bool) {
	l.staging.Lock()
	defer l.staging.Unlock()
	l.mu.Lock()
	pos := l.segments.tail
	l.mu.Unlock()
	if held, by, ok = l.e.reserveStaged(len(b), pos); ok {
		sums.Copy(held, b, pos)
	}
	l.mu.Lock()
	return held, by, ok
}

// assemble fills in s.write and s.extents for a direct write of a portion. It returns false if the cache has no room.
func (t *publisher) assemble(s *portion, group []commit.Entry) bool {
	first := &group[s.entries[0]]
	p := first.Ref.(*logSegment)
	pages, ok := p.lastPage(first.Position)
	if !ok {
		return false
	}
	s.write.Off = first.Position - int64(len(pages))
	var chunk *tail.Chunk
	end := len(pages) // of the bytes in pages
	for _, i := range s.entries {
		b := group[i].Batch
		if end+len(b) <= len(pages) { // it fits the padding
			copy(pages[end:], b)
		} else {
			whole, partial := splitAtPage(pages[:end])
			if len(whole) > 0 {
				s.write.Bufs = append(s.write.Bufs, whole)
			}
			if pages, chunk = t.pagesOf(&group[i]); chunk == nil {
				s.extents = s.extents[:0]
				return false
			}
			end = copy(pages, partial)
		}
		s.extents = append(s.extents, chunk.Extent(pages[end:][:len(b)], b.BaseOffset(), b.NextOffset()))
		end += len(b)
	}
	clear(pages[end:])
	s.write.Bufs = append(s.write.Bufs, pages)
	_, partial := splitAtPage(pages[:end])
	p.partial, p.partialEnd = append(p.partial[:0], partial...), first.Position+s.bytes
	return true
}

// splitAtPage divides b at its last page boundary.
func splitAtPage(b []byte) (whole, partial []byte) {
	n := len(b) &^ (disk.PageSize - 1)
	return b[:n], b[n:]
}

// pagesOf returns the pages that hold a batch at the offset of its position, and stages it if there are none. They are
// pinned until the group is flushed. chunk is nil if the cache has no room.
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

// lastPage returns the bytes between the last page boundary and end, where the segment ends.
func (p *logSegment) lastPage(end int64) (b []byte, ok bool) {
	if end == p.partialEnd {
		return p.partial, true
	}
	b = make([]byte, end%disk.PageSize)
	return b, p.seg.ReadAt(b, end-int64(len(b))) == nil
}

// draft adds the batch at the end of the log to the segment's seal if direct writes are likely, so that sealing need not
// read them from the disk. The caller holds the log's lock.
func (p *logSegment) draft(b batch.Batch, known *seal.Blocks) {
	l := p.log
	if l.e.direct.Load() && l.opts().Durability == Fsync && (p.seg.Size() < draftedAnyway || l.ckpt.placing.Load()) {
		p.seg.Draft(b, l.segments.tail, known)
	} else {
		p.seg.DropDraft()
	}
}
