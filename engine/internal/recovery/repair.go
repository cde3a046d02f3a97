package recovery

import (
	"errors"
	"fmt"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// RepairStep is one change made by RepairDirs.
type RepairStep struct {
	Path, To string // the renamed or rebuilt path, and its new name
	Why      string
}

// RepairDirs rebuilds invalid log.meta files and restores the names of renamed log directories, using the checkpoint.
// If dry is set, it only returns the steps.
func RepairDirs(fsys disk.FS, dir string, dry bool) (steps []RepairStep, err error) {
	c, err := commit.ReadCheckpoint(fsys, path.Join(dir, logdir.CheckpointFile))
	if err != nil {
		return nil, err
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}

	// Read the ID that each directory claims.
	dirErrs, ids := map[string]error{}, map[uint64][]string{}
	for _, e := range entries {
		if !e.Dir || logdir.CheckName(e.Name) != nil {
			continue
		}
		id, err := logdir.In(fsys, dir, e.Name).ID()
		dirErrs[e.Name] = err
		if err == nil {
			ids[id] = append(ids[id], e.Name)
		}
	}

	// Repair a log only if the evidence is unambiguous. Either its directory has a corrupt log.meta and no other
	// claims its ID, or its directory is missing and exactly one other claims its ID.
	for _, s := range c.Logs {
		why, exists := dirErrs[s.Name]
		var x RepairStep
		var do func() error
		switch f := logdir.In(fsys, dir, s.Name); {
		case exists && errors.Is(why, fault.ErrCorrupt) && len(ids[s.ID]) == 0:
			x = RepairStep{path.Join(f.Path, logdir.MetaFile), logdir.MetaFile, "rebuilt from the checkpoint: " + why.Error()}
			do = func() error { return f.RewriteMeta(s.ID) }
		case !exists && s.Name != "" && len(ids[s.ID]) == 1:
			from := logdir.In(fsys, dir, ids[s.ID][0])
			x = RepairStep{from.Path, s.Name, "its log.meta and the checkpoint identify it as this log's directory"}
			do = func() error { return errors.Join(from.Move(f.Path), fsys.SyncDir(dir)) }
		default:
			continue
		}

		if !dry {
			if err := do(); err != nil {
				return steps, fmt.Errorf("repair %s: %w", x.Path, err)
			}
		}
		steps = append(steps, x)
	}
	return steps, nil
}
