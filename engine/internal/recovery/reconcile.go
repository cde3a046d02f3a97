package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// reconcile compares the replayed state with the files, truncates unacknowledged data, and writes a checkpoint that
// supersedes the old commit log.
func (r *recovery) reconcile(old *commit.Checkpoint) error {
	for id, s := range r.Logs {
		if r.dropped[id] {
			continue
		}
		if _, ok := r.dirs[id]; !ok {
			r.Corrupt[id] = r.lost(s)
			continue
		}
		s.Name = r.dirs[id]
		r.Logs[id] = s
		// these two flags may leave bytes beyond the end
		if r.Corrupt[id] != nil || old.Clean && r.Frames == 0 && !s.Truncating && !s.Placing {
			continue
		}
		if err := r.checkForeign(old, s); errors.Is(err, fault.ErrCorrupt) {
			r.Corrupt[id] = err
			continue
		} else if err != nil {
			return err
		}
		if s.Unlogged && !s.Truncating {
			if err := r.extend(&s); errors.Is(err, fault.ErrCorrupt) {
				s.Placing = true // the next start tries again, even after a clean shutdown
				r.Logs[id], r.Corrupt[id] = s, err
				continue
			} else if err != nil {
				return err
			}
		}
		if s.End < s.Start { // a trim is logged, but this unlogged log lost the records up to it
			if err := r.restart(&s); err != nil {
				return err
			}
		}
		err := r.truncate(s)
		s.Truncating, s.Placing = false, s.Placing && err != nil
		r.Logs[id] = s
		if errors.Is(err, fault.ErrCorrupt) {
			r.Corrupt[id] = err
		} else if err != nil {
			return err
		}
	}
	for id, err := range r.unidentified {
		r.Corrupt[id] = err
	}
	return r.finish()
}

// finish removes dropped logs and writes the checkpoint.
func (r *recovery) finish() error {
	moved := false
	for id := range r.dropped {
		name, ok := r.dirs[id]
		delete(r.Logs, id)
		delete(r.Corrupt, id)
		if !ok {
			continue
		}
		if r.unidentified[id] != nil { // the directory may belong to a newer log of the same name
			r.skip(name, r.unidentified[id])
			continue
		}
		gone := logdir.Deleted(r.o.FS, r.o.Dir, id)
		if err := r.o.FS.Rename(r.logDir(name).Path, gone.Path); err != nil {
			return err
		}
		r.Deleted, moved = append(r.Deleted, gone), true
	}
	if moved {
		if err := r.o.FS.SyncDir(r.o.Dir); err != nil {
			return err
		}
	}
	c := commit.Checkpoint{LSN: r.End, NextLog: r.NextLog}
	for _, s := range r.Logs {
		c.Logs = append(c.Logs, s)
	}
	return commit.WriteCheckpoint(r.o.FS, path.Join(r.o.Dir, logdir.CheckpointFile), &c)
}

// extend adds to an unlogged log the contiguous intact batches that survived after its known end. It syncs them, and
// the names of new segments, before the checkpoint refers to them. It writes them again first, as confirm does.
func (r *recovery) extend(s *commit.LogState) error {
	f, known := r.logDir(s.Name), s.Segment
	bases, err := f.Segments()
	if err != nil {
		return err
	}
	for _, base := range bases {
		if base < s.Segment || base > s.Segment && base != s.End && !emptied(s, base) {
			continue
		}
		if base > s.Segment {
			if s.Placing { // the segment that ends here may be padded
				// opening the log reports that
				if err := r.truncateSegment(f, *s); err != nil && !errors.Is(err, fault.ErrCorrupt) {
					return err
				}
			}
			roll(s, base)
		}
		if err := r.extendFile(f.File(base), s); err != nil {
			return err
		}
	}
	if s.Segment != known {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return r.checkEndsUnsealed(f, *s, bases)
}

// checkEndsUnsealed returns fault.ErrCorrupt if the intact records of an unlogged log end in a sealed segment, and
// truncating the log there would destroy data. No crash causes that: a seal is written after its segment is synced and
// the next one is created. A compacted log may have such a gap until its swap is finished.
func (r *recovery) checkEndsUnsealed(f logdir.Dir, s commit.LogState, bases []batch.Offset) error {
	sealed, err := f.HasSeal(s.Segment)
	if err != nil || !sealed || s.Compacted || s.End < s.Start || !slices.Contains(bases, s.Segment) {
		return err
	}
	size, err := f.Size(s.Segment)
	if err != nil {
		return err
	}
	if size <= s.Position && bases[len(bases)-1] == s.Segment {
		r.o.Logger.Warn("the log's last segment is missing; its offsets are reused", "path", f.File(s.End))
		return nil
	}
	return fmt.Errorf("%w: the intact records of %s end at offset %d, in a sealed segment: a segment is missing or corrupt; "+
		"restore it from a backup, or remove the .seal of %s to discard all records from that offset on, and restart",
		fault.ErrCorrupt, f.Path, s.End, segment.Name(s.Segment))
}

// rewriteBytes is how much extendFile writes with one call.
const rewriteBytes = 64 << 10

func (r *recovery) extendFile(name string, s *commit.LogState) error {
	f, err := r.o.FS.Open(name)
	if err != nil {
		return err
	}
	size, err := f.Size()
	begin := s.Position
	var read []byte // the batches just before s.Position that are not yet written again
	for err == nil && s.Position < size {
		var b batch.Batch
		if b, err = segment.ReadBatch(f, s.Position, size); err != nil || b == nil || !s.Accepts(b.BaseOffset()) {
			break
		}
		s.End, s.Position, s.Prefix = b.NextOffset(), s.Position+int64(len(b)), b.PrefixSum(s.Prefix)
		if read = append(read, b...); len(read) >= rewriteBytes {
			err, read = f.WriteVec([][]byte{read}, s.Position-int64(len(read))), read[:0]
		}
	}
	if err == nil && len(read) > 0 {
		err = f.WriteVec([][]byte{read}, s.Position-int64(len(read)))
	}
	if err == nil && s.Position > begin {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// restart resets a log that ends below its start offset to an empty log at that offset.
func (r *recovery) restart(s *commit.LogState) error {
	f := r.logDir(s.Name)
	seg, err := f.Open(s.Start, 0)
	if errors.Is(err, fs.ErrNotExist) {
		seg, err = f.Create(s.Start, 0)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return err
	}
	s.End, s.Segment, s.Position, s.Prefix = s.Start, s.Start, 0, 0
	return seg.Release()
}

// truncate truncates a log's files to its known end. Later bytes and segments precede a flush that never completed, so
// they were never acknowledged.
func (r *recovery) truncate(s commit.LogState) error {
	f := r.logDir(s.Name)
	bases, err := f.Segments()
	if err != nil {
		return err
	}
	removed := false
	for _, base := range slices.Backward(bases) { // so that a crash leaves no gap, which would look like a lost segment
		if base <= s.Segment {
			continue
		}
		if keep, err := r.isEmptyNext(f, s, base); err != nil {
			return err
		} else if keep {
			continue
		}
		if size, err := f.Size(base); err == nil && size > 0 && s.Unlogged && !s.Truncating {
			r.o.Logger.Warn("removing a segment that follows records lost in a crash; the log does not sync before it acknowledges",
				"path", f.File(base), "bytes", size, "log_end", s.End)
		}
		if err := f.Remove(base); err != nil {
			return err
		}
		removed = true
	}
	if removed {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	if !slices.Contains(bases, s.Segment) {
		return fmt.Errorf("%w: segment %s of log %s is missing; restore it from a backup", fault.ErrCorrupt,
			segment.Name(s.Segment), s.Name)
	}
	return r.truncateSegment(f, s)
}

// isEmptyNext reports whether a segment is the log's next one and is empty. Such a segment is kept, because the
// previous segment's seal and the snapshot may refer to it, and they save much reading at startup.
func (r *recovery) isEmptyNext(in logdir.Dir, s commit.LogState, base batch.Offset) (bool, error) {
	f, err := r.o.FS.Open(in.File(base))
	if err != nil {
		return false, err
	}
	size, err := f.Size()
	if err == nil {
		err = r.checkNoLostTail(f, in.File(base), 0, size, s)
	}
	return size == 0 && base == s.End, errors.Join(err, f.Close())
}

// checkNoLostTail returns fault.ErrCorrupt if a valid next batch lies at pos, after the log's known end. An Fsync log
// writes to its segment only after the commit log's flush, so the commit log must have lost its tail. The exception is
// a log that places batches, which may hold those of one torn frame.
func (r *recovery) checkNoLostTail(f disk.File, name string, pos, size int64, s commit.LogState) error {
	if s.Unlogged || s.Truncating || s.Placing && size-pos < commit.MaxPlaced+disk.PageSize {
		return nil
	}
	lost, err := segment.ReadBatch(f, pos, size)
	if err != nil || lost == nil || !s.Accepts(lost.BaseOffset()) {
		return err
	}
	return fmt.Errorf("%w: the commit log ends at offset %d of log %s, but %s holds acknowledged records after that: its tail was lost or corrupted, possibly with records of other logs; restore %s from a backup",
		fault.ErrCorrupt, s.End, s.Name, name, path.Join(r.o.Dir, logdir.CommitDir))
}

// truncateSegment truncates the last segment to its known size.
func (r *recovery) truncateSegment(in logdir.Dir, s commit.LogState) error {
	name := in.File(s.Segment)
	f, err := r.o.FS.Open(name)
	if err != nil {
		return err
	}
	has, err := f.Size()
	switch {
	case err != nil:
	case has < s.Position:
		err = fmt.Errorf("%w: %s has %d bytes, but %d were durable; restore it from a backup", fault.ErrCorrupt, name, has, s.Position)
	case has > s.Position:
		err = r.checkNoLostTail(f, name, s.Position, has, s)
		if err == nil {
			err = in.Unseal(s.Segment)
		}
		if err == nil {
			err = f.Truncate(s.Position)
		}
		if err == nil {
			err = f.Sync()
		}
	case s.Placing:
		err = settleFile(f, has)
	}
	return errors.Join(err, f.Close())
}
