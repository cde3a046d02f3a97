package setaside

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Extent returns the first offset in the segments of a copy, and identifies all its records, committed or not. It reads
// the headers of the last segment that has a batch. Errors: fault.ErrCorrupt, I/O errors.
func Extent(dir logdir.Dir) (start batch.Offset, all Prefix, err error) {
	bases, err := dir.Segments()
	for _, base := range slices.Backward(bases) {
		err := walk(dir, base, func(_ *segment.Segment, _ int64, h batch.Batch, _ int64) bool {
			all = Prefix{End: h.NextOffset(), Epoch: h.LeaderEpoch()}
			return true
		})
		if err != nil || all.End > 0 {
			return bases[0], all, err
		}
	}
	return 0, all, err
}

// Scan calls f with each batch of a copy that has offsets in [from, end), after it has checked the CRC. Errors: those of
// f, fault.ErrCorrupt, I/O errors.
func Scan(dir logdir.Dir, from, end batch.Offset, f func(batch.Batch) error) error {
	bases, err := dir.Segments()
	if err != nil {
		return err
	}

	var failed error
	visit := func(seg *segment.Segment, pos int64, h batch.Batch, size int64) bool {
		// The walk skips a batch below the range, and stops at one above it.
		if h.NextOffset() <= from || h.BaseOffset() >= end {
			return h.BaseOffset() < end
		}
		switch b, err := segment.ReadBatch(seg.File(), pos, pos+size); {
		case err != nil:
			failed = err
		case b == nil:
			failed = fmt.Errorf("%w: %s at byte %d", fault.ErrCorrupt, seg.Path, pos)
		default:
			failed = f(b)
		}
		return failed == nil
	}

	for i, base := range bases {
		if base >= end || (i+1 < len(bases) && bases[i+1] <= from) {
			continue
		}
		if err := walk(dir, base, visit); err != nil || failed != nil {
			return cmp.Or(failed, err)
		}
	}
	return nil
}

// Contents summarizes the batch headers of a listed copy. A copy never changes, so only the first call reads it. Errors:
// fs.ErrNotExist, I/O errors.
func (x *Copies) Contents(dir string) (sum Contents, err error) {
	c, ok := x.lookUp(dir)
	if !ok {
		return sum, fs.ErrNotExist
	}
	if c.contents != nil {
		return *c.contents, nil
	}

	files := x.Dir(c)
	bases, err := files.Segments()
	if err != nil {
		return sum, err
	}
	for _, base := range bases {
		sum.Start = bases[0]
		sum.End = max(sum.End, base)
		err := walk(files, base, func(_ *segment.Segment, _ int64, h batch.Batch, _ int64) bool {
			addBatch(&sum, h)
			return true
		})
		if errors.Is(err, fault.ErrCorrupt) {
			sum.Corrupt = true
		} else if err != nil {
			return sum, err
		}
	}

	x.annotate(dir, func(c *Entry) { c.contents = new(sum) })
	return sum, nil
}

// addBatch adds a batch to a summary. It reads only the header.
func addBatch(sum *Contents, h batch.Batch) {
	sum.End = max(sum.End, h.NextOffset())
	sum.Records += int64(h.Count())
	if h.MaxTimestamp() < 0 {
		return
	}
	at := time.UnixMilli(h.MaxTimestamp())
	if sum.Oldest.IsZero() || at.Before(sum.Oldest) {
		sum.Oldest = at
	}
	if at.After(sum.Newest) {
		sum.Newest = at
	}
}

// walk is segment.Walk for a whole segment of a copy.
func walk(dir logdir.Dir, base batch.Offset, f func(seg *segment.Segment, pos int64, h batch.Batch, size int64) bool) error {
	size, err := dir.Size(base)
	if err != nil {
		return err
	}
	seg, err := dir.Open(base, 0)
	if err != nil {
		return err
	}

	var walked int64
	err = seg.Walk(0, size, func(pos int64, h batch.Batch, n int64) bool {
		walked = pos + n
		return f(seg, pos, h, n)
	})

	// Less than a page of zeros after the last batch is the padding of a direct write, and no corruption.
	if errors.Is(err, segment.ErrCorrupt) && size-walked < disk.PageSize {
		rest := make([]byte, size-walked)
		if seg.ReadAt(rest, walked) == nil && slices.Max(rest) == 0 {
			err = nil
		}
	}
	return errors.Join(logstate.AsCorrupt(err), seg.Release())
}

// Size returns the bytes of a directory's files, as far as they can be read.
func Size(dir logdir.Dir) (sum int64) {
	entries, _ := dir.FS.ReadDir(dir.Path)
	for _, e := range entries {
		if e.Dir {
			continue
		}
		if file, err := dir.FS.Open(path.Join(dir.Path, e.Name)); err == nil {
			size, _ := file.Size()
			sum += size
			_ = file.Close() // The file was only read.
		}
	}
	return sum
}

// SegmentBytes returns the size of a directory's segments, as far as they can be read.
func SegmentBytes(dir logdir.Dir) (sum int64) {
	bases, _ := dir.Segments()
	for _, base := range bases {
		size, _ := dir.Size(base)
		sum += size
	}
	return sum
}
