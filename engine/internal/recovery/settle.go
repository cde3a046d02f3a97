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
	"github.com/streambus/streambus/engine/internal/folder"
	"github.com/streambus/streambus/engine/internal/segment"
)

// settle compares what was replayed with what is on the disk, cuts off what was never acknowledged, and makes a checkpoint of
// the result, so that the old commit log is not needed any more.
func (r *recovery) settle(old *commit.Checkpoint) error {
	for id, s := range r.Logs {
		if r.gone[id] {
			continue
		}
		if _, ok := r.dirs[id]; !ok {
			r.Damaged[id] = r.lost(s)
			continue
		}
		s.Name = r.dirs[id]
		r.Logs[id] = s
		if r.Damaged[id] != nil || old.Clean && r.Frames == 0 && !s.Cutting && !s.Placing { // these two may leave bytes beyond the end
			continue
		}
		if err := r.unheardOf(old, s); errors.Is(err, fault.ErrCorrupt) {
			r.Damaged[id] = err
			continue
		} else if err != nil {
			return err
		}
		if s.Unlogged && !s.Cutting {
			if err := r.extend(&s); err != nil {
				return err
			}
		}
		if s.End < s.Start { // an unlogged log lost what a trim, which is logged, was to leave
			if err := r.restart(&s); err != nil {
				return err
			}
		}
		err := r.trim(s)
		s.Cutting, s.Placing = false, s.Placing && err != nil
		r.Logs[id] = s
		if errors.Is(err, fault.ErrCorrupt) {
			r.Damaged[id] = err
		} else if err != nil {
			return err
		}
	}
	for id, err := range r.mute {
		r.Damaged[id] = err
	}
	return r.finish()
}

// finish removes what was dropped and writes the checkpoint.
func (r *recovery) finish() error {
	moved := false
	for id := range r.gone {
		name, ok := r.dirs[id]
		delete(r.Logs, id)
		delete(r.Damaged, id)
		if !ok {
			continue
		}
		if r.mute[id] != nil { // it may be that of a newer log of the same name
			r.pass(name, r.mute[id])
			continue
		}
		gone := folder.Deleted(r.o.FS, r.o.Dir, id)
		if err := r.o.FS.Rename(r.folder(name).Path, gone.Path); err != nil {
			return err
		}
		r.Swept, moved = append(r.Swept, gone), true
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
	return commit.WriteCheckpoint(r.o.FS, path.Join(r.o.Dir, folder.CheckpointFile), &c)
}

// extend takes into an unlogged log what the page cache saved of it: the whole batches that follow what is known, in order,
// up to the first that is not as it was written. What the checkpoint will say of them is durable then, the names of new segments too.
func (r *recovery) extend(s *commit.LogState) error {
	f, known := r.folder(s.Name), s.Segment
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
				if err := r.cutFile(f, *s); err != nil && !errors.Is(err, fault.ErrCorrupt) { // opening the log reports that
					return err
				}
			}
			rolled(s, base)
		}
		if err := r.extendFile(f.File(base), s); err != nil {
			return err
		}
	}
	if s.Segment == known {
		return nil
	}
	return f.Sync()
}

func (r *recovery) extendFile(name string, s *commit.LogState) error {
	f, err := r.o.FS.Open(name)
	if err != nil {
		return err
	}
	size, err := f.Size()
	begin := s.Position
	for err == nil && s.Position < size {
		var b batch.Batch
		if b, err = segment.ReadWhole(f, s.Position, size); err != nil || b == nil || !s.Takes(b.BaseOffset()) {
			break
		}
		s.End, s.Prefix = b.NextOffset(), b.PrefixSum(s.Prefix)
		s.Position += int64(len(b))
	}
	if err == nil && s.Position > begin {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// restart lets a log that lost everything up to its start go on from there.
func (r *recovery) restart(s *commit.LogState) error {
	f := r.folder(s.Name)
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

// trim cuts a log's files to what is known of it: bytes and segments beyond were written ahead of a flush that never
// came, so nobody was told of them.
func (r *recovery) trim(s commit.LogState) error {
	f := r.folder(s.Name)
	bases, err := f.Segments()
	if err != nil {
		return err
	}
	removed := false
	for _, base := range bases {
		if base <= s.Segment {
			continue
		}
		if begun, err := r.begun(f, s, base); err != nil {
			return err
		} else if begun {
			continue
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
		return fmt.Errorf("%w: segment %s of log %s is missing; restore it from a copy", fault.ErrCorrupt, segment.Name(s.Segment), s.Name)
	}
	return r.cutFile(f, s)
}

// begun says whether a segment is the next one of the log, and empty. Then it stays: the one before it may be sealed, and the recap speak of both, which
// spares a start much reading.
func (r *recovery) begun(in folder.Folder, s commit.LogState, base batch.Offset) (bool, error) {
	f, err := r.o.FS.Open(in.File(base))
	if err != nil {
		return false, err
	}
	size, err := f.Size()
	if err == nil {
		err = r.goesOn(f, in.File(base), 0, size, s)
	}
	return size == 0 && base == s.End, errors.Join(err, f.Close())
}

// goesOn is fault.ErrCorrupt if a log goes on at pos of a file, behind the end that is known. Of an Fsync log nothing is written to a segment before it is
// flushed in the commit log, so that has lost its own end. The exception is a log that places batches: one torn frame's may be there.
func (r *recovery) goesOn(f disk.File, name string, pos, size int64, s commit.LogState) error {
	if s.Unlogged || s.Cutting || s.Placing && size-pos < commit.MaxPlaced+disk.PageSize {
		return nil
	}
	lost, err := segment.ReadWhole(f, pos, size)
	if err != nil || lost == nil || !s.Takes(lost.BaseOffset()) {
		return err
	}
	return fmt.Errorf("%w: the commit log ends at offset %d of log %s, but %s holds acknowledged records from there on: its end was lost or damaged, and records of other logs may be gone with it; restore %s from a copy", fault.ErrCorrupt, s.End, s.Name, name, path.Join(r.o.Dir, folder.CommitDir))
}

// cutFile cuts the last segment to what is known of it.
func (r *recovery) cutFile(in folder.Folder, s commit.LogState) error {
	name := in.File(s.Segment)
	f, err := r.o.FS.Open(name)
	if err != nil {
		return err
	}
	has, err := f.Size()
	switch {
	case err != nil:
	case has < s.Position:
		err = fmt.Errorf("%w: %s has %d bytes, but %d were durable; restore it from a copy", fault.ErrCorrupt, name, has, s.Position)
	case has > s.Position:
		err = r.goesOn(f, name, s.Position, has, s)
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
