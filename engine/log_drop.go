package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/work"
)

// Dropping a log deletes it with its directory, in these steps:
//
//	Drop entry flushed ─▶ all work in the directory ended, files closed ─▶ renamed to ID.deleted
//	─▶ data directory synced ─▶ files removed
//
// The first step is the commit point: recovery finishes the drop of any log whose Drop entry it replays. Checkpoints keep
// that entry in the replayed part of the commit log until the rename is durable. From then on, the directory's name tells
// the next Open to delete it.
//
// Resource exhaustion in a later step therefore blocks nothing. The next checkpoint, or the next user of the log's name,
// continues the drop.

// Drop durably deletes a log and its data, and its pending and unconfirmed copies in set-aside/. Existing Spans stay readable
// until released, and queued batches are still reported to the Observer. Errors: those of OpenLog, ErrNoLog.
func (e *Engine) Drop(name string) error {
	for _, c := range e.copies.Of(name) {
		e.ResolveCopy(c.Dir, NoCopy)
	}
	e.reservations.Release(name)
	return e.drop(name, "")
}

// drop drops a log. If keep is not empty, it moves the directory to that path instead of deleting it.
func (e *Engine) drop(name, keep string) error {
	e.names.Lock(name)
	defer e.names.Unlock(name)
	if err := e.Err(); err != nil {
		return err
	}

	// Appends stop before the Drop entry is queued, so that no entry of this log follows it in the commit log. The
	// directory stays untouched until the entry is flushed, because a crash before that must find the log intact.
	s, l, err := e.catalog.beginDrop(name, keep, e.committer)
	if err != nil {
		return err
	}
	began := e.committer.Durable()
	done := make(dropped)
	if err := e.committer.Enqueue(commit.Entry{Kind: commit.Drop, Log: s.ID, Ref: done}); err != nil {
		return e.commitError(err)
	}
	select {
	case <-done:
	case <-e.vol.Failed():
		return e.Err()
	}

	// The log is now durably dropped. Its directory may be renamed once nothing works in it any more.
	var segments []*segment.Segment
	if l != nil {
		l.locks.lockForDrop()
		segments = l.segments.all()
	}
	e.catalog.remove(s, segments)

	// Close the log's files before the rename, because the sync that follows it may need their descriptors.
	if l != nil {
		err = l.close()
	}
	finishErr := e.vol.Classify(e.drops.finish())
	if !fault.Transient(finishErr) {
		err = errors.Join(err, finishErr)
	}

	// A checkpoint retries an unfinished drop. It also recycles the commit-log files that a slow drop has kept in use.
	if finishErr != nil || int64(e.committer.Durable()-began) >= e.committer.FileBytes()/2 {
		e.checkpoints.request()
	}
	return err
}

// drop is the catalog's record of a log that is being dropped. It exists until the directory is durably renamed.
type drop struct {
	name string
	// replayFrom is at or below the LSN of the Drop entry. No checkpoint lets replay start above it.
	replayFrom commit.LSN
	// keep is the path to which the directory is moved instead of being deleted, or "".
	keep string
	// idle is true once all work in the directory has ended, so that it may be renamed.
	idle bool
	// moved is the directory's path once it is renamed. Only drops.move uses it.
	moved string
	// segments are those that the log had, if it was open. The drop holds no reference to them.
	segments []*segment.Segment
}

// dropped is closed when a Drop entry is flushed.
type dropped chan struct{}

// beginDrop stops appends to a log, and registers its drop. l is nil if the log is not open.
func (c *catalog) beginDrop(name, keep string, committer *commit.Committer) (s commit.LogState, l *Log, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return s, nil, ErrClosed
	}
	s, exists := c.find(name)
	if !exists {
		return s, nil, fmt.Errorf("drop %s: %w", name, ErrNoLog)
	}

	l = c.logs[name]
	if l != nil {
		l.stop()
	}
	// The LSN is read under the catalog's mutex. It is thus at or above that of every checkpoint captured so far, and
	// limiting later checkpoints to it never moves the start of replay backwards.
	c.drops[s.ID] = &drop{name: name, keep: keep, replayFrom: committer.Durable()}
	return s, l, nil
}

// remove deletes a log from the catalog, once all work in its directory has ended.
func (c *catalog) remove(s commit.LogState, segments []*segment.Segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.known, s.ID)
	delete(c.ids, s.Name)
	delete(c.corrupt, s.ID)
	delete(c.logs, s.Name)
	c.drops[s.ID].idle = true
	c.drops[s.ID].segments = segments
}

// idleDrops returns the dropped logs in whose directories all work has ended.
func (c *catalog) idleDrops() map[uint64]*drop {
	c.mu.Lock()
	defer c.mu.Unlock()
	idle := maps.Clone(c.drops)
	maps.DeleteFunc(idle, func(_ uint64, d *drop) bool { return !d.idle })
	return idle
}

// drops finishes the deletion of dropped logs.
type drops struct {
	e      *Engine
	moving *work.Coalescer
}

// finish renames the idle directories of dropped logs and starts deleting their files. It may be retried after an
// error.
func (x *drops) finish() error { return x.moving.Exclusive(x.move) }

// freeName ensures that no dropped log's directory occupies a name. Errors: those of Volume.Classify.
func (x *drops) freeName(name string) error {
	e := x.e
	for _, d := range e.catalog.idleDrops() {
		if d.name == name {
			return e.vol.Classify(e.drops.finish())
		}
	}
	return nil
}

// move is the body of finish. Its calls never overlap.
func (x *drops) move() error {
	e := x.e
	idle := e.catalog.idleDrops()
	if len(idle) == 0 {
		return nil
	}

	// Rename each directory, unless an earlier attempt has. keptIn collects the parents of those that are kept.
	var keptIn []string
	for id, d := range idle {
		if d.moved == "" {
			to := d.keep
			if to == "" {
				to = logdir.Deleted(e.o.FS, e.o.Dir, id).Path
			}
			// A log whose directory is lost can be dropped too.
			if err := logdir.In(e.o.FS, e.o.Dir, d.name).Move(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("drop log %s: %w", d.name, err)
			}
			d.moved = to
		}
		if d.keep != "" {
			keptIn = append(keptIn, path.Dir(d.keep))
		}
	}

	// Sync the destinations before the data directory, so that a kept directory has its new name before it loses the old one.
	for _, dir := range append(keptIn, e.o.Dir) {
		if err := e.o.FS.SyncDir(dir); err != nil {
			return fmt.Errorf("drop logs: %w", err)
		}
	}

	// The renames are durable, so recovery no longer needs the Drop entries, and checkpoints may pass them.
	e.catalog.mu.Lock()
	for id := range idle {
		delete(e.catalog.drops, id)
	}
	e.catalog.mu.Unlock()

	for _, d := range idle {
		if d.keep == "" {
			x.sweep(logdir.Dir{FS: e.o.FS, Path: d.moved}, d.segments)
		}
	}
	return nil
}

// sweep deletes a dropped log's directory in the background. It shrinks each of the given segments once it has no
// reader left, because freeing a large file at once delays every flush. The next Open deletes whatever remains at Close.
func (x *drops) sweep(dir logdir.Dir, segments []*segment.Segment) {
	e := x.e
	for _, seg := range segments {
		e.deleteLater(seg.Size(), func() {
			if seg.TryAcquire() {
				// A reader still holds the segment, so the last release frees its space. Retire could only fail to
				// unmap an index, which does not happen.
				_ = seg.Retire(func(f disk.File) { x.discard(f, seg.Size()) })
			} else {
				x.shrink(dir, seg.Base)
			}
		})
	}
	e.deleteLater(0, func() {
		if !e.vol.IsStopped() {
			x.delete(dir)
		}
	})
}

// shrink frees the space of a segment without readers, under the pacer.
func (x *drops) shrink(dir logdir.Dir, base batch.Offset) {
	if !x.e.vol.IsStopped() {
		// The file is removed afterwards in any case, and drops.delete reports if that fails.
		_ = segment.Shrink(dir.FS, dir.File(base), x.e.paceDeletion)
	}
}

// discard queues the file of a segment whose last reader outlasted the drop. Closing it would free its space at once, and
// block that reader meanwhile, which may be a checkpoint that the commit log waits for.
func (x *drops) discard(f disk.File, size int64) {
	// Errors do not matter, because the file's data is no longer needed.
	queued := x.e.deleteLater(size, func() { _ = segment.Discard(f, x.e.paceDeletion) })
	if !queued {
		_ = f.Close()
	}
}

// delete deletes a dropped log's directory, and reports what remains of it.
func (x *drops) delete(f logdir.Dir) {
	if err := f.Delete(); err != nil {
		x.e.o.Logger.Warn("cannot remove a deleted log's files until the next start", "dir", f.Path, "err", err)
	} else if left, _ := f.FS.ReadDir(f.Path); len(left) > 0 {
		x.e.o.Logger.Warn("keeping files that someone else put into a deleted log's directory", "dir", f.Path,
			"files", len(left), "first", left[0].Name)
	}
}
