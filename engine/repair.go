package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// RepairStep is one repair step of RepairLogDirs.
type RepairStep = recovery.RepairStep

// RepairLogDirs repairs the identity of the log directories in an unused data directory, as far as the checkpoint
// records it. It rewrites a missing or corrupt log.meta, keeping the old file, and renames a renamed directory back. If
// dry is set, it only lists the steps. It does not touch records, which are checked when the log is opened. Errors:
// those of reading the checkpoint, and I/O errors.
func RepairLogDirs(fsys disk.FS, dir string, dry bool) (steps []RepairStep, err error) {
	return recovery.RepairDirs(fsys, dir, dry)
}

// RepairCheckpoint replaces a missing or corrupt checkpoint with its copy, and keeps the old file. The data directory must be
// unused. If the copy is unusable too, it rebuilds the checkpoint from the logs and the commit log. A log whose start was inside a
// segment may then start at that segment again, which the steps say, and a log whose directory is also missing is no longer
// reported. Unless confirm is nil, it first gets the names of the logs whose start is in doubt, and its error cancels the repair.
// RepairCheckpoint also fails if the checkpoint is intact, and on log and I/O errors.
func RepairCheckpoint(fsys disk.FS, dir string, confirm func(logs []string) error) ([]RepairStep, error) {
	return recovery.RebuildCheckpoint(fsys, dir, confirm)
}

// RebuildCheckpoint is RepairCheckpoint without the confirmation and the steps.
func RebuildCheckpoint(fsys disk.FS, dir string) error {
	_, err := RepairCheckpoint(fsys, dir, nil)
	return err
}

// CheckpointIntact reports whether a data directory's checkpoint is intact and, if not, why. A checkpoint that is
// unreadable for other reasons counts as intact.
func CheckpointIntact(fsys disk.FS, dir string) (intact bool, why error) {
	return recovery.CheckpointIntact(fsys, dir)
}

// ResetLostLog resets a log whose directory is missing. The log continues empty at its previous end offset, so that
// committed consumer offsets stay valid. It fails if the directory is not missing, and with the errors of OpenLog.
func (e *Engine) ResetLostLog(name string) error {
	e.names.lock(name)
	defer e.names.unlock(name)
	e.catalog.mu.Lock()
	s, exists := e.catalog.find(name)
	corruption := e.catalog.corrupt[s.ID]
	e.catalog.mu.Unlock()
	f := logdir.In(e.o.FS, e.o.Dir, name)
	if !exists {
		return fmt.Errorf("give up %s: no such log", name)
	}
	_, err := e.o.FS.ReadDir(f.Path)
	switch {
	case corruption == nil, err == nil:
		return fmt.Errorf("give up %s: its directory exists, so nothing was changed", name)
	case !errors.Is(err, fs.ErrNotExist):
		return e.vol.ClassifyOpen(fmt.Errorf("give up %s: %w", name, err))
	}
	empty := s
	empty.Start, empty.Segment, empty.Position, empty.Prefix, empty.Rolled = s.End, s.End, 0, 0, nil
	e.catalog.put(empty)
	// before creating the directory; otherwise a restart would find records missing, and ResetLostLog could not be
	// repeated
	err = e.checkpoints.await()
	if err == nil {
		err = (&opener{e: e, s: empty}).makeDir()
	}
	if err != nil {
		e.catalog.put(s)
		return fmt.Errorf("give up %s: %w", name, err)
	}
	e.catalog.mu.Lock()
	delete(e.catalog.corrupt, s.ID)
	e.catalog.mu.Unlock()
	return nil
}

// CommitFileBytes returns the size of the commit-log files in a data directory, or 0 if there are none. It serves tools
// that open the directory without the broker's settings.
func CommitFileBytes(fsys disk.FS, dir string) (size int64) {
	entries, _ := fsys.ReadDir(path.Join(dir, logdir.CommitDir))
	for _, x := range entries {
		if f, err := fsys.Open(path.Join(dir, logdir.CommitDir, x.Name)); err == nil {
			n, _ := f.Size()
			size = max(size, n)
			_ = f.Close() // read-only
		}
	}
	return size
}

// CheckNameAvailable returns nil if a log of that name could be created, and otherwise an error that names the
// obstacle. It does I/O only if recovery found an orphan directory of that name.
func (e *Engine) CheckNameAvailable(name string) error {
	e.catalog.mu.Lock()
	_, exists := e.catalog.find(name)
	orphan := e.catalog.orphans[name]
	e.catalog.mu.Unlock()
	dir := path.Join(e.o.Dir, name)
	if exists {
		return fmt.Errorf("directory %s holds a log from an earlier run; stop the broker, move it out of the data directory, and start again", dir)
	}
	if !orphan {
		return nil
	}
	entries, err := e.o.FS.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(entries) == 0) { // see logdir.Dir.Vacate
		return nil
	}
	return orphanError(dir)
}

// orphanError is the error for a foreign directory that has a log's name.
func orphanError(dir string) error {
	return fmt.Errorf("directory %s was not created by this program; move it out of the data directory, and try again", dir)
}
