package engine

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
)

// Write-back sends the dirty pages of segments to the disk as they accumulate, a piece at a time. It makes nothing
// durable. It keeps the syncs of checkpoints and seals short, and likewise a sync by another program, because no file
// ever has much to write.

// noteDirty decides how much of the segment is worth writing back after a write, which has followed the previous one
// after the given pause. The caller holds the log's lock.
func (p *logSegment) noteDirty(pause time.Duration) {
	size := p.seg.Size()
	switch {
	case pause < rareWrites:
		// More will follow soon. The page cache may hold the bytes around the end in one folio, which that would make
		// dirty again, so only whole pieces are due.
		p.writeBackTo = max(p.writeBackTo, size&^(writeBackPiece-1))
	case size-p.writtenBack >= leastPiece:
		// Hundreds of logs that each wait for a whole piece would leave a sync hundreds of megabytes to write.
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
	l.mu.Lock()
	due := p.hasPiece() // false if a checkpoint has written it, which has charged the pacer for it
	p.writingBack = due
	end := pieceEnd(p.writtenBack, p.writeBackTo, writeBackPiece)
	cost := end - p.writtenBack
	l.mu.Unlock()
	if !due {
		return
	}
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
	if l.opts().Durability == Fsync {
		// The commit log admits no more than the disk takes, so the pieces cannot pile up. Waiting would also consume a
		// write error that the checkpoint's sync must see before the commit log is recycled.
		disk.StartWriteBack(p.seg.File(), off, n)
	} else if err := p.seg.WriteBack(off, n); err != nil {
		_ = e.vol.Fail(err)
	}
	_ = p.seg.Release() // a sync reports any write error
}

// nextPiece takes the next bytes to write back, up to about most, and none at or above end. The caller holds the log's lock.
func (p *logSegment) nextPiece(end, most int64) (off, n int64) {
	off = p.writtenBack &^ (disk.PageSize - 1)
	if p.writtenBack >= end {
		return off, 0
	}
	p.writtenBack = pieceEnd(off, end, most)
	return off, p.writtenBack - off
}

// pieceEnd returns where a piece of [off, end) ends. It takes a small rest along, which would cost an operation of its own.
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
