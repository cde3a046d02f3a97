package seal

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/index"
)

// Draft is a seal computed from the batches as they are appended, so that Build need not read the .log. It is not safe
// for concurrent use.
type Draft struct {
	h       Header
	tracker index.Tracker
	points  []index.Point
	sums    summer
}

// NewDraft begins the draft of an empty segment. interval is as in Source.
func NewDraft(base batch.Offset, interval int64) *Draft {
	return &Draft{h: Header{Base: base, Next: base}, tracker: index.NewTracker(interval)}
}

// Add takes the next batch of the .log, which the caller has validated. known is empty or belongs to b; it is ignored
// if b was expected at another position.
func (d *Draft) Add(b batch.Batch, known *Blocks) {
	if p, due := d.tracker.Observe(b, d.h.Size); due {
		d.points = append(d.points, p)
	}
	d.h.count(b)
	d.sums.noteEnds(b)
	rest := []byte(b)
	if known.n > 0 && known.pos == d.h.Size {
		lead := beforeBlocks(known.pos)
		d.sums.sum(b[:lead])
		for _, sum := range known.sums[:known.n] {
			d.sums.table = binary.LittleEndian.AppendUint32(d.sums.table, sum)
		}
		rest = b[lead+known.n*BlockSize:]
	}
	d.sums.sum(rest)
	d.h.Size += int64(len(b))
}

// Blocks holds the checksums of the first blocks that lie within one batch, after the bytes that Batch.Stamp changes.
// The zero value is empty.
type Blocks struct {
	pos  int64 // of the batch in the .log
	n    int
	sums [16]uint32
}

// beforeBlocks returns how many bytes of a batch at pos precede its Blocks.
func beforeBlocks(pos int64) int {
	return int((pos+batch.PrefixSize+BlockSize-1)/BlockSize*BlockSize - pos)
}

// Copy copies a batch that is expected at pos, and sums each block while the CPU has it in its cache. A separate pass
// over a large batch costs twice as much.
func (x *Blocks) Copy(dst, b []byte, pos int64) {
	at := copy(dst, b[:min(beforeBlocks(pos), len(b))])
	for x.pos, x.n = pos, 0; x.n < len(x.sums) && at+BlockSize <= len(b); x.n++ {
		block := b[at:][:BlockSize]
		at += copy(dst[at:], block)
		x.sums[x.n] = crc32.Checksum(block, castagnoli)
	}
	copy(dst[at:], b[at:])
}

// Size is the number of bytes added.
func (d *Draft) Size() int64 { return d.h.Size }

// Points is the number of index entries that the draft holds in memory, at 32 bytes each.
func (d *Draft) Points() int { return len(d.points) }

// scan is the counterpart of the function scan, without reading.
func (d *Draft) scan(s Source, w *index.Writer) (scanned, error) {
	for _, p := range d.points {
		if err := w.Add(p); err != nil {
			return scanned{}, err
		}
	}
	h := d.h
	h.End, h.Log = s.End, s.LogID
	return scanned{h, &d.tracker, &d.sums}, nil
}
