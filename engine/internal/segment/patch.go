package segment

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// maxPatch is how many corrupt bytes one Patch replaces, rounded up to whole units.
const maxPatch = 4 << 20

// Patch restores corrupt bytes of a segment in place, from copies of their batches. It accepts only what matches the
// segment's own checksums, so it restores the bytes as they were first written, from any source. Intact bytes
// are overwritten with themselves, and so neither a reader nor a power cut can find anything worse than before.
type Patch struct {
	First, Next batch.Offset // the batches that it needs begin at or after First, and end at or before Next
	Size        int64        // how many of their bytes it needs
	Lo, Hi      int64        // it writes [Lo, Hi): whole pages, since the kernel would have to read the rest of one

	x      Sums
	from   int64 // the position of the first batch
	u, end int   // the units that cover [Lo, Hi)
}

// Patch returns the Patch for the start of a Corruption that these Sums have found. Errors: those of Check, if the
// segment has no checksums left.
func (x Sums) Patch(d *Corruption) (*Patch, error) {
	if err := x.load(); err != nil {
		return nil, err
	}
	_, end := x.units(d.Lo, min(d.Hi, d.Lo+maxPatch))
	p := &Patch{x: x, Lo: d.Lo &^ (disk.PageSize - 1), Hi: min(disk.PageUp(min(d.Hi, x.at(end))), x.size)}
	p.u, p.end = x.units(p.Lo, p.Hi)
	if x.table != nil {
		p.First, p.Next, p.from = d.First, d.Next, d.from
	} else {
		_, p.First = x.before(p.u)
		_, p.Next = x.before(p.end)
		p.from = x.at(p.u)
	}
	p.Size = x.at(p.end) - p.from
	return p, nil
}

// Accepts reports whether consecutive batches, from First on, are what the segment held.
func (p *Patch) Accepts(batches []byte) bool {
	return int64(len(batches)) >= p.Size && p.x.matches(batches[p.x.at(p.u)-p.from:p.Size], p.u, p.end)
}

// Apply durably writes batches that the Patch accepts. Nothing else may write to the segment meanwhile. size is the
// segment's current size, and allocated its preallocated size. The file keeps its modification time, which retention may
// use. Errors: I/O errors.
func (p *Patch) Apply(batches []byte, size, allocated int64) error {
	s := p.x.seg
	_, modified, undated := s.Times()

	// The kernel reads a partial last page before it writes to it. If that page is unreadable, it must be removed
	// first.
	if last := (size - 1) &^ (disk.PageSize - 1); p.Hi == size && disk.IsUnreadable(s.ReadAt(make([]byte, 1), last)) {
		if err := s.file.Truncate(last); err != nil {
			return err
		}
	}
	// A file that was truncated has lost its preallocated space.
	if err := s.file.Allocate(max(allocated, p.Hi)); err != nil {
		return err
	}

	err := disk.WriteVecUncached(s.file, [][]byte{batches[p.Lo-p.from : p.Hi-p.from]}, p.Lo)
	if err = errors.Join(err, s.Sync()); err != nil {
		// A repair that exists only in the page cache would hide the corruption from the next process.
		_, _ = disk.Evict(s.fs, s.Path, p.Lo)
		return fmt.Errorf("repair %s: %w", s.Path, err)
	}

	if undated == nil {
		_ = s.SetModified(modified) // If this fails, the records are only retained longer.
	}
	return nil
}

// Salvage returns the batches from an offset on that end at or below end and match their own CRC, until it has
// maxBytes or meets one that does not. It ignores the segment's checksums, so offsets and epochs are not verified. floor
// is the position of a batch at or before from, and size the readable size.
func (s *Segment) Salvage(from, end batch.Offset, floor, size int64, maxBytes int) (dst []byte) {
	// Walk fails at the first corrupt header. The batches before it are the result, so the error is ignored.
	_ = s.Walk(floor, size, func(pos int64, h batch.Batch, _ int64) bool {
		if h.NextOffset() <= from {
			return true
		}
		b, _ := ReadBatch(s.file, pos, size)
		if b == nil || b.NextOffset() > end {
			return false
		}
		dst = append(dst, b...)
		return len(dst) < maxBytes
	})
	return dst
}
