package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// RebuildCheckpoint replaces a missing or corrupt checkpoint with its copy, which loses nothing. Without a usable copy it derives
// one from the segments and the commit log, and the steps name each log that may have regained deleted records. It first passes
// their names to confirm, unless that is nil. If confirm fails, the checkpoint stays as it is.
func RebuildCheckpoint(fsys disk.FS, dir string, confirm func(logs []string) error) ([]RepairStep, error) {
	name := path.Join(dir, logdir.CheckpointFile)
	intact, why := CheckpointIntact(fsys, dir)
	if intact {
		return nil, fmt.Errorf("%s is intact; refusing to rebuild it", name)
	}

	c, err := usableCopy(fsys, dir)
	if err != nil {
		return nil, err
	}
	steps := []RepairStep{{Path: name, To: logdir.CheckpointFile, Why: "rebuilt from its copy: " + why.Error()}}
	if c == nil {
		if c, err = scanCheckpoint(fsys, dir); err != nil {
			return nil, err
		}
		steps[0].Why = "rebuilt from the logs: " + why.Error()
		var logs []string
		for _, s := range unknownStarts(dir, c) {
			steps = append(steps, s)
			logs = append(logs, s.To)
		}
		if confirm != nil {
			if err := confirm(logs); err != nil {
				return nil, err
			}
		}
	}

	// The corrupt checkpoint is kept under another name.
	if err := fsys.Rename(name, name+logdir.DamagedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return steps, commit.WriteCheckpoint(fsys, name, c)
}

// usableCopy returns the checkpoint's copy, or nil if that is missing, corrupt or outdated.
func usableCopy(fsys disk.FS, dir string) (*commit.Checkpoint, error) {
	plan, err := Survey(context.Background(), Options{FS: fsys, Dir: dir, suffix: commit.CopySuffix})
	if err != nil || plan.checkpoint == nil {
		return nil, err
	}
	// A corrupt commit log is no reason to discard a copy that names one of its files, which shows below that it is current.
	if plan.Refusal != nil && plan.checkpoint.File == 0 {
		return nil, nil
	}
	if outdated, err := plan.checkpoint.Outdated(fsys, path.Join(dir, logdir.CommitDir)); outdated || err != nil {
		return nil, err
	}
	return plan.checkpoint, nil
}

// unknownStarts returns a step for each log with records in a result of scanCheckpoint.
func unknownStarts(dir string, c *commit.Checkpoint) (steps []RepairStep) {
	for _, s := range c.Logs {
		if s.End > s.Start {
			steps = append(steps, RepairStep{Path: path.Join(dir, s.Name), To: s.Name, Why: fmt.Sprintf(
				"its start offset may have moved back to %d, so it may serve deleted records again", s.Start)})
		}
	}
	return steps
}

// scanCheckpoint derives a checkpoint from the segments and the commit log.
func scanCheckpoint(fsys disk.FS, dir string) (*commit.Checkpoint, error) {
	if err := (evicter{fsys, dir}).commitLog(); err != nil {
		return nil, err
	}
	c, err := commit.RebuildCheckpoint(fsys, path.Join(dir, logdir.CommitDir))
	if errors.Is(err, fs.ErrNotExist) { // the commit log is lost too
		c, err = &commit.Checkpoint{}, nil
	}
	if err != nil {
		return nil, err
	}

	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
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
			return nil, err
		}
		if other, taken := names[id]; taken {
			return nil, fmt.Errorf("%w: directories %s and %s claim the same log ID; move the copy out of %s", fault.ErrCorrupt, other, x.Name, dir)
		}
		names[id] = x.Name

		s, err := scanLogState(fsys, dir, x.Name)
		if err != nil {
			return nil, err
		}
		s.ID = id
		c.Logs = append(c.Logs, s)
		c.NextLog = max(c.NextLog, id+1)
	}
	return c, nil
}

// scanLogState derives a log's state from its segments. The log ends at the last contiguous intact batch, and replay
// adds the rest. It is marked as compacted, because it may have been.
func scanLogState(fsys disk.FS, dir, name string) (s commit.LogState, err error) {
	f := logdir.In(fsys, dir, name)
	if err := f.FinishSwaps(); err != nil {
		return s, err
	}
	files, err := f.List()
	bases := files.Segments
	if err != nil || len(bases) == 0 {
		return commit.LogState{Name: name}, err
	}

	// The engine seals segments in order, so all up to the last sealed one are complete and synced.
	first := len(bases) - 1
	for first > 0 && !files.HasSeal(bases[first-1]) {
		first--
	}
	record, err := f.ReadErased()
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, erased.ErrCorrupt) {
		return s, err
	}
	s = commit.LogState{Name: name, Compacted: true, Start: bases[0], End: bases[first], Segment: bases[first]}
	if err := (evicter{fsys, dir}).log(name, s); err != nil {
		return s, err
	}

	whole := true
	for _, base := range bases[first:] {
		size, err := f.Size(base)
		if err != nil {
			return s, err
		}
		// A segment is empty if it was created ahead of use, or compaction has removed all its records.
		if size == 0 {
			continue
		}
		// Compaction records its range before it leaves a gap there. Any other gap is from a power cut, and replay fills it.
		if compacted := whole && s.End < base && base <= record.Compacted; base != s.End && !compacted {
			break
		}

		intact, t := Range{Segment: base}, tail{state: s}
		err = withFile(f, base, func(file disk.File) (err error) {
			intact.Hi, err = t.scan(file, Range{Segment: base, Hi: size}, math.MaxInt64)
			return err
		})
		s = t.state
		whole = intact.Hi == size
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
