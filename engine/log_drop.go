package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/enginectl"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/work"
)

// Drop durably deletes a log and its data, and its unsettled copies. Existing Spans stay readable until released, and queued
// batches are still reported to the Observer. Errors: those of OpenLog, ErrNoLog.
func (e *Engine) Drop(name string) error {
	for _, c := range e.copies.Of(name) {
		e.Control().SettleCopy(c.Dir, enginectl.NoCopy)
	}
	e.reservations.Release(name)
	return e.drop(name, "")
}

func (e *Engine) drop(name, keep string) error {
	e.names.Lock(name)
	defer e.names.Unlock(name)
	if err := e.Err(); err != nil {
		return err
	}
	s, l, err := e.catalog.beginDrop(name, keep, e.committer)
	if err != nil {
		return err
	}
	at := e.committer.Durable()
	done := make(dropped)
	if err := e.committer.Enqueue(commit.Entry{Kind: commit.Drop, Log: s.ID, Ref: done}); err != nil {
		return e.commitError(err)
	}
	select {
	case <-done:
	case <-e.vol.Failed():
		return e.Err()
	}
	var segments []*segment.Segment
	if l != nil {
		l.locks.revoke()
		segments = l.segments.all()
	}
	e.catalog.remove(s, segments)
	if l != nil { // first, because syncing the directory may need these descriptors
		err = l.close()
	}
	finishErr := e.vol.Classify(e.drops.finish())
	if !fault.Transient(finishErr) {
		err = errors.Join(err, finishErr)
	}
	if finishErr != nil || int64(e.committer.Durable()-at) >= e.committer.FileBytes()/2 {
		e.checkpoints.request() // to finish the drop, or to recycle a commit-log file that the drop kept in use
	}
	return err
}

// drop is a log that is being deleted:
//
//	Drop entry flushed ─▶ all work in the directory ended, files closed ─▶ renamed to ID.deleted
//	─▶ data directory synced ─▶ files removed
//
// The log is gone after the first step, because recovery finishes an interrupted drop. Resource exhaustion in a later
// step therefore blocks nothing: the next checkpoint, or the next user of the name, continues the drop.
type drop struct {
	name  string
	at    commit.LSN // replay must start at or below it until the directory is gone
	idle  bool       // all work in the directory has ended
	moved string     // the directory's path once it is renamed; owned by drops.move
	keep  string     // where the directory goes instead of being removed, or ""

	segments []*segment.Segment // that the log had, if it was open; released
}

// dropped is closed when a Drop entry is flushed.
type dropped chan struct{}

// beginDrop stops appends to a log that is about to be dropped. l is nil if the log is not open.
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
	if l = c.logs[name]; l != nil {
		l.stop()
	}
	// at or above the LSN of every checkpoint captured before this drop
	c.drops[s.ID] = &drop{name: name, keep: keep, at: committer.Durable()}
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
	c.drops[s.ID].idle, c.drops[s.ID].segments = true, segments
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

// vacate ensures that no dropped log's directory occupies a name. Errors: those of Volume.Classify.
func (x *drops) vacate(name string) error {
	e := x.e
	for _, d := range e.catalog.idleDrops() {
		if d.name == name {
			return e.vol.Classify(e.drops.finish())
		}
	}
	return nil
}

func (x *drops) move() error {
	e := x.e
	idle := e.catalog.idleDrops()
	if len(idle) == 0 {
		return nil
	}
	var dirs []string // that have gained an entry
	for id, d := range idle {
		if d.moved == "" {
			to := d.keep
			if to == "" {
				to = logdir.Deleted(e.o.FS, e.o.Dir, id).Path
			}
			// the directory may have been lost
			if err := logdir.In(e.o.FS, e.o.Dir, d.name).Move(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("drop log %s: %w", d.name, err)
			}
			d.moved = to
		}
		if d.keep != "" {
			dirs = append(dirs, path.Dir(d.keep))
		}
	}
	for _, dir := range append(dirs, e.o.Dir) {
		if err := e.o.FS.SyncDir(dir); err != nil {
			return fmt.Errorf("drop logs: %w", err)
		}
	}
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
				_ = seg.Retire(func(f disk.File) { x.discard(f, seg.Size()) }) // unmapping an index does not fail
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
		_ = segment.Shrink(dir.FS, dir.File(base), x.e.paceDeletion) // delete reports what it cannot remove
	}
}

// discard queues the file of a segment whose last reader outlasted the drop. Closing it would free its space at once, and
// block that reader meanwhile, which may be a checkpoint that the commit log waits for.
func (x *drops) discard(f disk.File, size int64) {
	if !x.e.deleteLater(size, func() { _ = segment.Discard(f, x.e.paceDeletion) }) { // its data is no longer needed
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
