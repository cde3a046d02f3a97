package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/internal/enginectl"
)

// This file writes and reads the records of the copies in set-aside/, whose states copies.go tracks.

// CopyLog implements enginectl.Engine.
func (e engineControl) CopyLog(name string, state enginectl.CopyState) (string, error) {
	l, _, _ := e.catalog.named(name)
	if l == nil {
		return "", fmt.Errorf("copy %s: %w", name, ErrNoLog)
	}
	if err := e.room.reserve(name); err != nil {
		return "", err
	}
	defer e.room.release(name)
	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err != nil {
		return "", err
	}
	if err := cmp.Or(l.writeOut(), e.copies.prepare(name)); err != nil {
		return "", err
	}
	dir := logdir.In(e.o.FS, e.copies.parent(), logdir.SetAsideName(name, time.Now()))
	c := oldCopy{Copy: enginectl.Copy{Log: name, Dir: dir.Path, State: state, Since: logdir.SetAsideTime(dir.Path)}}
	if err := a.copyAll(dir, c.record()); err != nil {
		// Whatever cannot be deleted only takes space.
		_ = dir.Delete()
		return "", e.vol.Classify(err)
	}
	c.Bytes = directorySize(dir)
	e.copies.add(c)
	return c.Dir, nil
}

// copyAll copies all segments to a new directory. Its state is NoCopy until they are durable, so that the next start deletes a
// partial copy.
func (a exclusiveLock) copyAll(to logdir.Dir, k logdir.Keep) error {
	if err := to.FS.MkdirAll(to.Path); err != nil {
		return err
	}
	if err := to.Keep(logdir.Keep{State: uint8(enginectl.NoCopy)}); err != nil {
		return err
	}
	if _, err := (&truncation{l: a.l}).copyRemoved(to); err != nil {
		return err
	}
	return to.Keep(k)
}

// CopyExtent implements enginectl.Engine.
func (e engineControl) CopyExtent(dir string) (start batch.Offset, all enginectl.Prefix, err error) {
	files := logdir.Dir{FS: e.o.FS, Path: dir}
	bases, err := files.Segments()
	for _, base := range slices.Backward(bases) {
		err := walkCopy(files, base, func(_ *segment.Segment, _ int64, h batch.Batch, _ int64) bool {
			all = enginectl.Prefix{End: h.NextOffset(), Epoch: h.LeaderEpoch()}
			return true
		})
		if err != nil || all.End > 0 {
			return bases[0], all, err
		}
	}
	return 0, all, err
}

// CopyContents implements enginectl.Engine.
func (e engineControl) CopyContents(dir string) (sum enginectl.Contents, err error) {
	found := e.copies.find(func(c *oldCopy) bool { return c.Dir == dir })
	if len(found) == 0 {
		return sum, fs.ErrNotExist
	}
	if found[0].contents != nil {
		return *found[0].contents, nil
	}
	files := e.copies.dir(&found[0])
	bases, err := files.Segments()
	if err != nil {
		return sum, err
	}
	for _, base := range bases {
		sum.Start, sum.End = bases[0], max(sum.End, base)
		err := walkCopy(files, base, func(_ *segment.Segment, _ int64, h batch.Batch, _ int64) bool {
			addBatch(&sum, h)
			return true
		})
		if errors.Is(err, ErrCorrupt) {
			sum.Corrupt = true
		} else if err != nil {
			return sum, err
		}
	}
	e.copies.annotate(dir, func(c *oldCopy) { c.contents = new(sum) })
	return sum, nil
}

// addBatch adds a batch to a summary. It reads only the header.
func addBatch(sum *enginectl.Contents, h batch.Batch) {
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

// ScanCopy implements enginectl.Engine.
func (e engineControl) ScanCopy(dir string, from, end batch.Offset, f func(batch.Batch) error) error {
	files := logdir.Dir{FS: e.o.FS, Path: dir}
	bases, err := files.Segments()
	if err != nil {
		return err
	}
	var failed error
	visit := func(seg *segment.Segment, pos int64, h batch.Batch, size int64) bool {
		if h.NextOffset() <= from || h.BaseOffset() >= end {
			return h.BaseOffset() < end
		}
		switch b, err := segment.ReadBatch(seg.File(), pos, pos+size); {
		case err != nil:
			failed = err
		case b == nil:
			failed = fmt.Errorf("%w: %s at byte %d", ErrCorrupt, seg.Path, pos)
		default:
			failed = f(b)
		}
		return failed == nil
	}
	for i, base := range bases {
		if base >= end || (i+1 < len(bases) && bases[i+1] <= from) {
			continue
		}
		if err := walkCopy(files, base, visit); err != nil || failed != nil {
			return cmp.Or(failed, err)
		}
	}
	return nil
}

// walkCopy is segment.Walk for a whole segment of a copy, which may end in the padding of a direct write.
func walkCopy(dir logdir.Dir, base batch.Offset, f func(seg *segment.Segment, pos int64, h batch.Batch, size int64) bool) error {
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
	if errors.Is(err, segment.ErrCorrupt) && size-walked < disk.PageSize {
		rest := make([]byte, size-walked)
		if seg.ReadAt(rest, walked) == nil && slices.Max(rest) == 0 {
			err = nil
		}
	}
	return errors.Join(logstate.AsCorrupt(err), seg.Release())
}
