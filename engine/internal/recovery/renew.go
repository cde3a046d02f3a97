package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/folder"
)

// RenewCheckpoint is engine.RenewCheckpoint.
func RenewCheckpoint(fsys disk.FS, dir string) error {
	name := path.Join(dir, folder.CheckpointFile)
	if whole, _ := CheckpointWhole(fsys, dir); whole {
		return fmt.Errorf("%s is not damaged, and is not made anew", name)
	}
	c, err := commit.Whole(fsys, path.Join(dir, folder.CommitDir))
	if err != nil {
		return err
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, x := range entries {
		if !x.Dir || folder.CheckName(x.Name) != nil {
			continue
		}
		id, err := folder.In(fsys, dir, x.Name).ID()
		if errors.Is(err, fault.ErrCorrupt) {
			continue // nobody's, as far as anybody can tell
		} else if err != nil {
			return err
		}
		s, err := surveyed(fsys, dir, x.Name)
		if err != nil {
			return err
		}
		s.ID = id
		c.Logs, c.NextLog = append(c.Logs, s), max(c.NextLog, id+1)
	}
	if err := fsys.Rename(name, name+".damaged"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return commit.WriteCheckpoint(fsys, name, c)
}

// surveyed is what the segments of a log say of it: it ends with the last whole batch that follows those before it. What the commit log has
// beyond that is replayed. Whether the log was compacted is not known, so it may have been.
func surveyed(fsys disk.FS, dir, name string) (s commit.LogState, err error) {
	f := folder.In(fsys, dir, name)
	if err := f.FinishSwaps(); err != nil {
		return s, err
	}
	bases, err := f.Segments()
	if err != nil || len(bases) == 0 {
		return commit.LogState{Name: name}, err
	}
	first := 0
	for ; first < len(bases)-1; first++ { // what has a seal is whole, and synced
		if sealed, err := f.HasSeal(bases[first]); err != nil {
			return s, err
		} else if !sealed {
			break
		}
	}
	s = commit.LogState{Name: name, Compacted: true, Start: bases[0], End: bases[first], Segment: bases[first]}
	r := recovery{o: Options{FS: fsys, Dir: dir}}
	for _, base := range bases[first:] {
		file := f.File(base)
		size, err := f.Size(base)
		switch {
		case err != nil:
			return s, err
		case base != s.End && size > 0: // a power cut took what was before it, or compaction: who cannot tell must not cut
			return s, fmt.Errorf("%w: %s does not follow what is before it, which ends at offset %d; the checkpoint must come from a copy", fault.ErrCorrupt, file, s.End)
		case base != s.End, base > s.Segment && size == 0: // begun ahead; the next start truncates the segment before it
			continue
		case base > s.Segment:
			rolled(&s, base)
		}
		if err := r.extendFile(file, &s); err != nil {
			return s, err
		}
	}
	return s, nil
}

// CheckpointWhole is engine.CheckpointWhole.
func CheckpointWhole(fsys disk.FS, dir string) (whole bool, why error) {
	_, err := commit.ReadCheckpoint(fsys, path.Join(dir, folder.CheckpointFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, commit.ErrCorrupt) {
		return false, err
	}
	return true, nil
}
