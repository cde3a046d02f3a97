package engine

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
)

// shelf is the segments of a log, in order; the last one is appended to. Guarded by the log's lock. The list changes in the Turn.
type shelf struct {
	l     *Log
	parts []*part
	tail  int64 // where in the last segment the next batch goes
	stays bool  // a compaction was stopped when others had the names of its segments: until the next start, none is trimmed away

	growth *growth // is under way; nil: none is
}

// part is one segment of a log, and what the engine's goroutines gather for it.
type part struct {
	log *Log
	seg *segment.Segment

	// Guarded by log.mu.
	dirty   bool          // written to since the last checkpoint
	clean   int64         // bytes of it that checkpoints have brought to the disk
	touched time.Duration // when it was last written to, by Volume.Elapsed; what was before this life of the program is below 0
	first   time.Duration // when it was first seen to hold something, likewise; 0: not yet
	older   bool          // first is the file's time, and the first record may be older (age.go)
	lastPos int64         // where the last batch begins; -1: there is none
	lastCRC uint32        // the CRC that stands in it
	damage  []Damage      // what is not served any more, by offset
	final   int64         // its size when all batches are written; set when it is rolled

	// Owned by the committing goroutine.
	placedEnd  int64  // where the last placed share ends
	linked     bool   // its name is known to be durable
	partial    []byte // the bytes of its last page, up to partialEnd, after a direct write
	partialEnd int64
}

func newPart(l *Log, seg *segment.Segment) *part { return &part{log: l, seg: seg, lastPos: -1} }

// note remembers the last batch, which the segment has just made readable.
func (p *part) note(h batch.Batch) {
	size, _ := batch.SizeOf(h) // it is readable, so it has one
	p.lastPos, p.lastCRC = p.seg.Size()-size, h.CRC()
}

// giveBackRoom gives back what was reserved behind the end of the last segment. Nobody appends any more.
func (x *shelf) giveBackRoom() error {
	l := x.l
	l.mu.Lock()
	if len(x.parts) == 0 {
		l.mu.Unlock()
		return nil
	}
	p := x.parts[len(x.parts)-1]
	size := p.seg.Size()
	padded := p.seg.Padded(size)
	l.mu.Unlock()
	if size == p.seg.Allocated() && !padded {
		return nil
	}
	_, written, dated := p.seg.Times()
	if err := p.seg.Truncate(size); err != nil { // cuts only padding
		return err
	}
	if dated == nil {
		_ = p.seg.SetModified(written) // else its records seem younger to the next start, and stay longer
	}
	return nil
}
