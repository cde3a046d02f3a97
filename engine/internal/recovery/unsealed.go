package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Unverified is a segment of a compacted log that has lost its seal, and with it the record of its length, and that
// ends below the next segment. Compaction or a cut of the file has removed the offsets between them.
type Unverified struct {
	Segment   batch.Offset
	Next, End batch.Offset // the offset after its last batch, and the base of the next segment
	Damaged   bool         // neither a crash during a compaction nor `log repair` explains that the seal is missing
}

func (u Unverified) String() string {
	return fmt.Sprintf("segment %d has lost its seal, so nothing proves that compaction removed offsets [%d, %d)", u.Segment, u.Next, u.End)
}

// checkUnsealed examines the segments of a compacted log that were sealed at the checkpoint and no longer are.
func (s *survey) checkUnsealed(l *LogPlan, files logdir.Listing) error {
	x, dir := &l.from, s.o.logDir(l.Dir)
	if !x.Compacted || files.Swapping {
		return nil
	}
	for i, base := range files.Segments[:len(files.Segments)-1] {
		u := Unverified{Segment: base, End: files.Segments[i+1]}
		rolled := slices.ContainsFunc(x.Rolled, func(c commit.Chain) bool { return c.Base == base })
		if base >= x.Segment || u.End <= l.State.Start || rolled {
			continue
		}
		_, err := seal.Read(dir.FS, dir.Path, base)
		if missing := errors.Is(err, fs.ErrNotExist); missing || errors.Is(err, seal.ErrCorrupt) {
			// The checkpoint of a clean shutdown lists every segment that awaits its seal, unless it is empty.
			u.Damaged = missing && s.Clean && !slices.Contains(files.Repaired, base)
			err = s.checkLength(l, u)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkLength looks for evidence that a segment without a valid seal was cut between two batches. Any index that remains
// describes this file, because a compaction removes the indexes before it replaces the file.
func (s *survey) checkLength(l *LogPlan, u Unverified) error {
	dir := s.o.logDir(l.Dir)
	size, err := s.size(l, u.Segment)
	if err != nil {
		return err
	}
	u.Next, err = nextOffset(dir, u.Segment, size)
	switch {
	case errors.Is(err, segment.ErrCorrupt): // opening the log and verifying it report the invalid batch
		return nil
	case err != nil || u.Next >= u.End:
		return err
	}
	index, listed, err := dir.Indexed(u.Segment, u.Next, u.End)
	if err != nil {
		return err
	}
	if index != "" {
		l.File = cmp.Or(l.File, dir.File(u.Segment)) // so that `log repair` keeps the indexes
		l.addDefect(MissingBytes, "%s ends at offset %d and has no valid seal, but %s lists offset %d; restore it from a backup, or remove its index files to accept the loss",
			dir.File(u.Segment), u.Next, index, listed)
		return nil
	}
	u.Damaged = u.Damaged && size > 0
	l.Unverified = append(l.Unverified, u)
	return nil
}

// nextOffset returns the offset after the last batch of a segment. It reads only the headers.
func nextOffset(dir logdir.Dir, base batch.Offset, size int64) (next batch.Offset, err error) {
	seg, err := dir.Open(base, 0)
	if err != nil {
		return 0, err
	}
	next = base
	err = seg.Walk(0, size, func(_ int64, h batch.Batch, _ int64) bool {
		next = h.NextOffset()
		return true
	})
	return next, errors.Join(err, seg.Release())
}
