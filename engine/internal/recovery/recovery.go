// Package recovery recovers a data directory at startup. It replays the commit log onto the segments from the
// checkpoint on, truncates unacknowledged data, and writes a new checkpoint (engine.E6). It works on directories,
// before any log is open.
//
// It also rebuilds a lost checkpoint or log.meta from the remaining files.
package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Options configures a recovery.
type Options struct {
	FS       disk.FS
	Dir      string
	Replayed func(frames int) // called periodically with the number of frames replayed; may be nil
	Logger   *slog.Logger
}

// Result describes a recovered data directory.
type Result struct {
	Logs    map[uint64]commit.LogState // all logs
	Corrupt map[uint64]error           // logs that must not be opened, and why
	Orphans map[string]bool            // directories that belong to no log
	Deleted []logdir.Dir               // directories of dropped logs, to be removed
	NextLog uint64
	End     commit.LSN // where the commit log continues

	Frames int  // group commits replayed
	Clean  bool // the last shutdown was clean
	Torn   bool // the commit log ended in a write that was never acknowledged
}

// recovery is the state of a running recovery.
type recovery struct {
	o Options
	Result
	dirs         map[uint64]string // directory names by log ID
	renamed      map[uint64]string // another directory that claims the log's ID
	unidentified map[uint64]error  // logs matched only by directory name; offline until repaired

	dropped map[uint64]bool // dropped during replay
	open    map[uint64]*segment.Segment
	dirty   []*segment.Segment // every segment replay wrote to, once each
	names   map[string]bool    // directories in which replay created files
}

func (r *recovery) logDir(name string) logdir.Dir { return logdir.In(r.o.FS, r.o.Dir, name) }

// replayedEvery is the number of frames between calls to Options.Replayed.
const replayedEvery = 64

// Run recovers a data directory, or initializes a new one. Canceling ctx aborts it. Errors: ErrCorrupt of the engine's
// packages, I/O errors.
func Run(ctx context.Context, o Options) (*Result, error) {
	r := &recovery{
		o: o, dirs: map[uint64]string{}, renamed: map[uint64]string{}, unidentified: map[uint64]error{},
		dropped: map[uint64]bool{}, open: map[uint64]*segment.Segment{},
		names:  map[string]bool{},
		Result: Result{Logs: map[uint64]commit.LogState{}, Corrupt: map[uint64]error{}, Orphans: map[string]bool{}},
	}
	found, err := r.findLogs()
	if err != nil {
		return nil, err
	}
	c, err := r.loadCheckpoint(len(found.ids))
	if err != nil {
		return nil, err
	}
	if err := r.assign(found); err != nil {
		return nil, err
	}
	for id, name := range r.dirs { // logs that are not in the checkpoint were created after it
		if _, ok := r.Logs[id]; !ok {
			r.Logs[id] = commit.LogState{ID: id, Name: name}
		}
	}
	rec, err := commit.Replay(o.FS, path.Join(o.Dir, logdir.CommitDir), c, func(at commit.LSN, entries []commit.Entry) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if r.Frames++; o.Replayed != nil && r.Frames%replayedEvery == 0 {
			o.Replayed(r.Frames)
		}
		return r.apply(at, entries)
	})
	if err := errors.Join(err, r.syncReplayed()); err != nil {
		return nil, err
	}
	r.End = max(rec.End, firstLSN)
	r.Frames, r.Clean, r.Torn = rec.Frames, c.Clean, rec.Torn
	if err := r.reconcile(c); err != nil {
		return nil, err
	}
	return &r.Result, nil
}

// firstLSN is where a new commit log begins. It is above 0 so that LogState.LSN can also name a position before all
// frames.
const firstLSN = disk.PageSize

// findLogs lists the log directories, and cleans up those that were being created or removed.
func (r *recovery) findLogs() (*claims, error) {
	entries, err := r.o.FS.ReadDir(r.o.Dir)
	if err != nil {
		return nil, err
	}
	found := &claims{ids: map[uint64][]string{}, unidentified: map[string]error{}}
	for _, e := range entries {
		f := r.logDir(e.Name)
		kind, err := logdir.Classify(r.o.FS, r.o.Dir, e)
		if err != nil {
			return nil, err
		}
		switch kind {
		case logdir.NoLog:
		case logdir.Dropped: // there may be many, so they are removed in the background
			r.Deleted = append(r.Deleted, f)
		case logdir.Unfinished: // its ID may be reused
			if err := f.Delete(); err != nil {
				return nil, err
			}
		default:
			id, err := f.ID()
			if errors.Is(err, fault.ErrCorrupt) || errors.Is(err, fs.ErrPermission) {
				found.unidentified[e.Name] = err
				continue
			} else if err != nil {
				return nil, err
			}
			found.ids[id] = append(found.ids[id], e.Name)
			r.NextLog = max(r.NextLog, id+1)
		}
	}
	return found, nil
}

// loadCheckpoint reads the checkpoint, or initializes a new data directory.
func (r *recovery) loadCheckpoint(logs int) (*commit.Checkpoint, error) {
	name, dir := path.Join(r.o.Dir, logdir.CheckpointFile), path.Join(r.o.Dir, logdir.CommitDir)
	c, err := commit.ReadCheckpoint(r.o.FS, name)
	if errors.Is(err, fs.ErrNotExist) {
		files, lerr := r.o.FS.ReadDir(dir)
		if logs > 0 || len(files) > 0 {
			return nil, fmt.Errorf("%w: %s is missing, but the directory holds %d logs and %d commit log files; restore the file from a backup, or rebuild it: `streambus log repair %s`",
				fault.ErrCorrupt, name, logs, len(files), r.o.Dir)
		}
		if lerr != nil && !errors.Is(lerr, fs.ErrNotExist) {
			return nil, lerr
		}
		c = &commit.Checkpoint{Clean: true}
		if err := logdir.SyncParents(r.o.FS, path.Clean(r.o.Dir)); err != nil {
			return nil, err
		}
		if err := commit.WriteCheckpoint(r.o.FS, name, c); err != nil {
			return nil, err
		}
	} else if errors.Is(err, commit.ErrCorrupt) {
		return nil, fmt.Errorf("%w, or rebuild it: `streambus log repair %s`", err, r.o.Dir)
	} else if err != nil {
		return nil, err
	}
	if err := r.o.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	if err := r.o.FS.SyncDir(r.o.Dir); err != nil {
		return nil, err
	}
	for _, l := range c.Logs {
		r.Logs[l.ID] = l
	}
	r.NextLog = max(r.NextLog, c.NextLog)
	return c, nil
}
