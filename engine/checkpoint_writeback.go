package engine

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
)

// This file is write-back: it sends the dirty pages that write-behind (write_behind.go) has left in the segments to the
// disk, one piece at a time. It makes nothing durable. It keeps the syncs of checkpoints and seals short, and likewise a
// sync by another program, because no file ever has much to write.
//
// After each write, noteDirty queues the segment for the write-back goroutine, which works at the pacer's rate. Before a
// checkpoint or a seal syncs a segment, it calls catchUp for whatever that goroutine has not reached.

// noteDirty decides how much of the segment is worth writing back after a write. pause is the time since the previous
// write. The caller holds the log's lock.
func (p *logSegment) noteDirty(pause time.Duration) {
	size := p.seg.Size()
	switch {
	case pause < rareWrites:
		// Another write will follow soon. The page cache may hold the bytes around the segment's end in one folio, which
		// that write would make dirty again. So only whole pieces are due.
		p.writeBackTo = max(p.writeBackTo, size&^(writeBackPiece-1))
	case size-p.writtenBack >= leastPiece:
		// The segment is written rarely, so a smaller piece is due. If hundreds of such logs each waited for a whole
		// piece, a sync would have hundreds of megabytes to write.
		p.writeBackTo = size &^ (disk.PageSize - 1)
	}
	p.writeBackLater()
}

// writeBackLater queues the segment if it has a piece to write back. The caller holds the log's lock.
func (p *logSegment) writeBackLater() {
	if e := p.log.e; !p.writingBack && p.hasPiece() {
		e.pacer.AddBacklog(pace.WriteBack, writeBackPiece)
		p.writingBack = e.writeBack.Do(p.writeBackOnce)
	}
}

// hasPiece reports whether the segment has a piece to write back. The caller holds the log's lock.
func (p *logSegment) hasPiece() bool { return p.writtenBack < p.writeBackTo }

// writeBackOnce writes back one piece, and queues the segment behind the others for the next.
func (p *logSegment) writeBackOnce() {
	l, e := p.log, p.log.e
	defer e.pacer.AddBacklog(pace.WriteBack, -writeBackPiece)

	// catchUp may have written the piece since it was queued. Its caller has charged the pacer, so this must not.
	l.mu.Lock()
	due := p.hasPiece()
	p.writingBack = due
	end := pieceEnd(p.writtenBack, p.writeBackTo, writeBackPiece)
	cost := end - p.writtenBack
	l.mu.Unlock()
	if !due {
		return
	}

	// During the wait for the pacer, the piece may be written or the segment may leave the log.
	ok := e.pacer.Wait(pace.WriteBack, cost, e.vol.Failed())
	l.mu.Lock()
	p.writingBack = false
	if !ok || !p.hasPiece() || !slices.Contains(l.segments.list, p) {
		l.mu.Unlock()
		return
	}
	off, n := p.nextPiece(p.writeBackTo, writeBackPiece)
	p.writeBackLater()
	p.seg.Acquire()
	l.mu.Unlock()

	// For an Fsync log, the write-back is only started. The commit log admits no more than the disk takes, so the pieces
	// cannot pile up. Waiting would also consume a write error that the checkpoint's sync must see before the commit log
	// is recycled. Nothing limits an unlogged log in that way, so its pieces are awaited.
	if l.opts().Durability == Fsync {
		disk.StartWriteBack(p.seg.File(), off, n)
	} else if err := p.seg.WriteBack(off, n); err != nil {
		_ = e.vol.Fail(err)
	}
	_ = p.seg.Release() // A sync reports any write error.
}

// nextPiece returns the next range to write back, and counts it as written back. The range ends at or below end, and
// most is its approximate maximum size. The caller holds the log's lock.
func (p *logSegment) nextPiece(end, most int64) (off, n int64) {
	off = p.writtenBack &^ (disk.PageSize - 1)
	if p.writtenBack >= end {
		return off, 0
	}
	p.writtenBack = pieceEnd(off, end, most)
	return off, p.writtenBack - off
}

// pieceEnd returns where the first piece of [off, end) ends. The piece includes a small remainder, which would otherwise
// cost an I/O operation of its own.
func pieceEnd(off, end, most int64) int64 {
	if end-off < most+leastPiece {
		return end
	}
	return (off + most) &^ (writeBackPiece - 1)
}

// catchUp writes back what the segment holds now, except for a last piece that its sync will write, and returns the size
// of that piece. The caller holds a reference. It calls wait before each piece. An I/O error fails the volume.
func (p *logSegment) catchUp(wait func(n int) error) (left int64, err error) {
	l := p.log
	l.mu.Lock()
	end := p.seg.Size()
	l.mu.Unlock()

	for {
		most := l.e.pieceBytes()
		l.mu.Lock()
		off, n := p.nextPiece(end, most)
		l.mu.Unlock()
		if n == 0 || off+n == end {
			return n, nil
		}

		if err := wait(int(n)); err != nil {
			return 0, err
		}
		if err := p.seg.WriteBack(off, n); err != nil {
			return 0, l.e.vol.Fail(err)
		}
	}
}

// pieceBytes returns how many bytes a checkpoint or a seal should have in flight.
func (e *Engine) pieceBytes() int64 {
	share := e.shares.of(pace.WriteBack)
	if share.IsUrgent() {
		return urgentPiece
	}
	rate := float64(e.pacer.Load()) * max(share.Factor, 1)
	return int64(min(max(rate*pieceTime.Seconds(), writeBackPiece), urgentPiece))
}
