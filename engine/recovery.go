package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync/atomic"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// This file connects the engine to internal/recovery, which decides what becomes of each log after a crash. Open calls
// Engine.recover. The functions after that serve an operator's tools, which preview a recovery or repair what it refuses.

// recover plans the recovery of the data directory, builds the catalog from the plan, and applies it.
func (e *Engine) recover(ctx context.Context) (*recovery.Plan, error) {
	p, err := recovery.Survey(ctx, recovery.Options{
		FS: e.o.FS, Dir: e.o.Dir, Salvage: e.o.Salvage, Replayed: e.o.Replayed, Logger: e.o.Logger,
	})
	if err != nil {
		return nil, err
	}
	if p.Refusal != nil {
		return nil, p.Refusal
	}

	e.catalog = newCatalog(p)
	e.unflushed.names = map[uint64]string{}
	for _, l := range p.Logs {
		if l.State.Unflushed {
			e.unflushed.names[l.State.ID] = l.State.Name
		}
	}

	// These steps must precede Apply, which destroys their evidence: it removes the bytes that make a log suspect, and
	// replaces the checkpoint, whose time stands in for a missing clock file.
	e.watermarks.load()
	if err := e.watermarks.findSuspects(p); err != nil {
		return nil, err
	}
	if err := e.clock.Load(); err != nil {
		return nil, err
	}

	if err := p.Apply(ctx); err != nil {
		return nil, err
	}
	if err := recovery.MarkRunning(e.o.FS, e.o.Dir); err != nil {
		e.o.Logger.Warn("cannot record that the engine is running; the next start takes a crash for a power cut", "err", err)
	}
	e.summary = Summary{Logs: len(e.catalog.known), Frames: p.Frames, Clean: p.Clean, Torn: p.Torn}
	return p, nil
}

// unmarkRunning makes the next start assume that unsynced writes may be lost.
func (e *Engine) unmarkRunning() {
	// A file system that refuses this has to be mounted again, which has the same effect.
	_ = recovery.UnmarkRunning(e.o.FS, e.o.Dir)
}

// unflushedLogs are the logs that were unlogged at a crash. Checkpoints carry that from one run to the next.
type unflushedLogs struct {
	// names has their names by log ID. It is read-only after recovery.
	names map[uint64]string
	// recorded is set once the broker has stored the names itself (ForgetUnflushed).
	recorded atomic.Bool
}

// staysUnflushed returns a log's commit.LogState.Unflushed for the next checkpoint.
func (e *Engine) staysUnflushed(id uint64) bool {
	_, found := e.unflushed.names[id]
	return found && (!e.unflushed.recorded.Load() || e.watermarks.suspects.has(id))
}

// UnflushedAtCrash returns the names of the logs that acknowledged without a flush when an earlier run crashed.
// A kill of the process does not count, because the page cache survives it. Every start reports them again,
// until ForgetUnflushed.
func (e *Engine) UnflushedAtCrash() []string {
	return slices.Sorted(maps.Values(e.unflushed.names))
}

// ForgetUnflushed says that the caller has durably recorded the result of UnflushedAtCrash, and waits for a checkpoint.
// Later starts still report a log for as long as it is suspect, because its election may be yet to come.
func (e *Engine) ForgetUnflushed() {
	e.unflushed.recorded.Store(true)
	if len(e.unflushed.names) > 0 {
		_ = e.checkpoints.await() // The volume reports the error, and the engine retries after a shortage.
	}
}

// PlanRecovery returns what Open would do with an unused data directory, and changes nothing. Errors: those of ctx, I/O
// errors.
func PlanRecovery(ctx context.Context, fsys disk.FS, dir string, s Salvage) (RecoveryPlan, error) {
	p, err := recovery.Survey(ctx, recovery.Options{FS: fsys, Dir: dir, Salvage: s})
	if err != nil {
		return RecoveryPlan{}, err
	}
	plan := RecoveryPlan{Refusal: p.Refusal, Offline: map[string]error{}, Steps: p.Steps(), NeedsSalvage: p.NeedsSalvage()}
	for _, l := range p.Logs {
		if l.Err != nil {
			plan.Offline[l.State.Name] = l.Err
		}
	}
	return plan, nil
}

// RecoveryPlan is what Open would do with a data directory.
type RecoveryPlan struct {
	// Refusal is the error with which Open would fail, or nil.
	Refusal error
	// Offline has the errors with which OpenLog would fail, by the logs' names.
	Offline map[string]error
	// Steps lists the changes. A log that stays as it is has no step.
	Steps []RecoveryStep
	// NeedsSalvage means that Salvage.CommitLog would let the engine start, or bring a log back.
	NeedsSalvage bool
}

// RecoveryStep says what Open does with one log, or with the whole directory. FORMAT.md lists the cases.
type RecoveryStep = recovery.Step

// Salvage is the loss that an operator accepts in order to open a damaged data directory (Options.Salvage).
type Salvage = recovery.Salvage

// RepairLogDirs repairs the identity of the log directories in an unused data directory, as far as the checkpoint
// records it. It rewrites a missing or corrupt log.meta, keeping the old file, and renames a renamed directory back. If
// dry is set, it only lists the steps. It does not touch records, which are checked when the log is opened. Errors:
// those of reading the checkpoint, and I/O errors.
func RepairLogDirs(fsys disk.FS, dir string, dry bool) (steps []RepairStep, err error) {
	return recovery.RepairDirs(fsys, dir, dry)
}

// RepairStep is one repair step of RepairLogDirs.
type RepairStep = recovery.RepairStep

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

// CommitFileBytes returns the size of the commit-log files in a data directory, or 0 if there are none. It serves tools
// that open the directory without the broker's settings.
func CommitFileBytes(fsys disk.FS, dir string) (size int64) {
	entries, _ := fsys.ReadDir(path.Join(dir, logdir.CommitDir))
	for _, x := range entries {
		if f, err := fsys.Open(path.Join(dir, logdir.CommitDir, x.Name)); err == nil {
			n, _ := f.Size()
			size = max(size, n)
			_ = f.Close() // The file was only read.
		}
	}
	return size
}

// ResetLostLog resets a log whose directory is missing. The log continues empty at its previous end offset, so that
// committed consumer offsets stay valid. It fails if the directory is not missing, and with the errors of OpenLog.
func (e *Engine) ResetLostLog(name string) error {
	e.names.Lock(name)
	defer e.names.Unlock(name)

	// Only a log that recovery has found corrupt may be reset. An open log's directory may be missing too.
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

	// The checkpoint precedes the directory. In the other order, a restart in between would find a directory whose records
	// are missing, and ResetLostLog could not be repeated.
	empty := s
	empty.Start, empty.Segment = s.End, s.End
	empty.Position, empty.Prefix = 0, 0
	empty.Rolled = nil
	e.catalog.put(empty)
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

	// An empty directory is no obstacle, because the log's creation removes it (logdir.Dir.Vacate).
	entries, err := e.o.FS.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(entries) == 0) {
		return nil
	}
	return orphanError(dir)
}

// orphanError is the error for a foreign directory that has a log's name.
func orphanError(dir string) error {
	return fmt.Errorf("directory %s was not created by this program; move it out of the data directory, and try again", dir)
}
