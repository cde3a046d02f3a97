package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// RebuildCheckpoint replaces a missing or corrupt checkpoint with one built from the segments and the commit log.
func RebuildCheckpoint(fsys disk.FS, dir string) error {
	name := path.Join(dir, logdir.CheckpointFile)
	if intact, _ := CheckpointIntact(fsys, dir); intact {
		return fmt.Errorf("%s is intact; refusing to rebuild it", name)
	}
	if err := (evicter{fsys, dir}).commitLog(); err != nil {
		return err
	}
	c, err := commit.RebuildCheckpoint(fsys, path.Join(dir, logdir.CommitDir))
	if errors.Is(err, fs.ErrNotExist) { // the commit log is lost too
		c, err = &commit.Checkpoint{}, nil
	}
	if err != nil {
		return err
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	names := map[uint64]string{}
	for _, x := range entries {
		if !x.Dir || logdir.CheckName(x.Name) != nil {
			continue
		}
		id, err := logdir.In(fsys, dir, x.Name).ID()
		if errors.Is(err, fault.ErrCorrupt) {
			continue // not identifiable as a log
		} else if err != nil {
			return err
		}
		if other, taken := names[id]; taken {
			return fmt.Errorf("%w: directories %s and %s claim the same log ID; move the copy out of %s", fault.ErrCorrupt, other, x.Name, dir)
		}
		names[id] = x.Name
		s, err := scanLogState(fsys, dir, x.Name)
		if err != nil {
			return err
		}
		s.ID = id
		c.Logs, c.NextLog = append(c.Logs, s), max(c.NextLog, id+1)
	}
	if err := fsys.Rename(name, name+logdir.DamagedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return commit.WriteCheckpoint(fsys, name, c)
}

// scanLogState derives a log's state from its segments. The log ends at the last contiguous intact batch, and replay
// adds the rest. It is marked as compacted, because it may have been.
func scanLogState(fsys disk.FS, dir, name string) (s commit.LogState, err error) {
	f := logdir.In(fsys, dir, name)
	if err := f.FinishSwaps(); err != nil {
		return s, err
	}
	bases, err := f.Segments()
	if err != nil || len(bases) == 0 {
		return commit.LogState{Name: name}, err
	}
	first := 0
	for ; first < len(bases)-1; first++ { // sealed segments are complete and synced
		if sealed, err := f.HasSeal(bases[first]); err != nil {
			return s, err
		} else if !sealed {
			break
		}
	}
	s = commit.LogState{Name: name, Compacted: true, Start: bases[0], End: bases[first], Segment: bases[first]}
	if err := (evicter{fsys, dir}).log(name, s); err != nil {
		return s, err
	}
	for _, base := range bases[first:] {
		file := f.File(base)
		size, err := f.Size(base)
		switch {
		case err != nil:
			return s, err
		case base != s.End && size > 0: // the gap is from a power cut or from compaction, so truncating is not safe
			return s, fmt.Errorf("%w: %s does not follow the previous segment, which ends at offset %d; restore the checkpoint from a backup",
				fault.ErrCorrupt, file, s.End)
		// created ahead of use; the next start truncates the previous segment
		case base != s.End, base > s.Segment && size == 0:
			continue
		}
		intact, t := Range{Segment: base}, tail{state: s}
		err = withFile(f, base, func(file disk.File) (err error) {
			intact.Hi, err = t.scan(file, Range{Segment: base, Hi: size}, math.MaxInt64)
			return err
		})
		s = t.state
		if err == nil {
			err = rewrite(f, []Range{intact})
		}
		if err != nil {
			return s, err
		}
	}
	return s, nil
}

// CheckpointIntact returns false, and the reason, if the checkpoint is missing or corrupt.
func CheckpointIntact(fsys disk.FS, dir string) (intact bool, why error) {
	_, err := commit.ReadCheckpoint(fsys, path.Join(dir, logdir.CheckpointFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, commit.ErrCorrupt) {
		return false, err
	}
	return true, nil
}
