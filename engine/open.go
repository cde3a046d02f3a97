package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// opener is an OpenLog in progress. It holds the lock on the log's name.
type opener struct {
	e    *Engine
	name string
	o    LogOptions
	s    commit.LogState // from the catalog
}

func (x *opener) run() (*Log, error) {
	l, err := x.loadOrCreate()
	if err != nil {
		return nil, err
	}
	if x.o.Durability != Fsync && !x.s.Unlogged {
		if err := x.unlog(); err != nil {
			return nil, errors.Join(err, l.close())
		}
	}
	if err := x.publish(l); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

// loadOrCreate returns a log that is not published yet.
func (x *opener) loadOrCreate() (*Log, error) {
	exists, err := x.lookUp()
	if err != nil {
		return nil, err
	}
	if err := x.e.checkSegmentLimit(x.o.Reserve); err != nil { // before any I/O, because callers retry
		return nil, x.e.vol.ClassifyOpen(err)
	}
	if !exists {
		if err := x.e.checkNewLogLimit(x.o.Reserve); err != nil {
			return nil, x.e.vol.ClassifyOpen(err)
		}
		if err = x.e.CheckNameAvailable(x.name); err == nil {
			err = x.create()
		} else {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err) // a log was expected there
		}
		if err != nil {
			return nil, err
		}
	}
	l := newLog(x.e, x.s, x.o)
	load := loader{l: l, s: x.s}
	if exists {
		err = x.e.names.withDiskSlot(load.loadExisting)
	} else {
		err = x.e.names.withDiskSlot(load.loadNew)
	}
	if exists && disk.IsUnreadable(err) && !disk.SyncFailed(err) && !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, errors.Join(x.e.vol.ClassifyOpen(err), l.close())
	}
	// new producers age from now, whatever their record timestamps
	l.state.Producers.SetTime(x.e.producers.setClock(x.e.vol.Elapsed()))
	x.e.watermarks.restore(l)
	if err := x.e.names.withDiskSlot(func() error { return l.loadErased(exists) }); err != nil {
		return nil, errors.Join(x.e.vol.ClassifyOpen(err), l.close())
	}
	return l, nil
}

func (x *opener) lookUp() (exists bool, err error) {
	if err := x.e.Err(); err != nil {
		return false, err
	}
	if err := x.e.drops.vacate(x.name); err != nil {
		return false, err
	}
	var adopted bool
	x.s, exists, adopted, err = x.e.catalog.lookUp(x.name, x.o.Earlier)
	if adopted {
		x.e.checkpoints.due.Store(true)
		x.e.checkpoints.request() // to record the name
	}
	return exists, err
}

// create makes a new log.
func (x *opener) create() error {
	e := x.e
	if err := e.vol.CheckSpace(minStep, x.o.spaceUse()); err != nil {
		return err
	}
	x.s = commit.LogState{ID: e.catalog.newID(), Name: x.name}
	if err := x.makeDir(); err != nil {
		return err
	}
	e.catalog.put(x.s) // even if opening it fails now
	return nil
}

// makeDir creates an empty log's directory atomically, by building it under a temporary name and renaming it.
func (x *opener) makeDir() error {
	e, s := x.e, x.s
	tmp, to := logdir.New(e.o.FS, e.o.Dir, s.ID), path.Join(e.o.Dir, s.Name)
	err := e.names.withDiskSlot(func() error {
		if err := tmp.Delete(); err != nil { // left by an earlier attempt that ran out of a resource
			return err
		}
		return tmp.Make(s.ID, s.End)
	})
	if err == nil {
		err = e.o.FS.Rename(tmp.Path, to)
		if errors.Is(err, fs.ErrExist) && logdir.In(e.o.FS, e.o.Dir, s.Name).Vacate() {
			err = e.o.FS.Rename(tmp.Path, to)
		}
		if errors.Is(err, fs.ErrExist) { // created since the start; the disk is healthy
			_ = tmp.Delete()
			return fmt.Errorf("%w: %w", ErrCorrupt, orphanError(to))
		}
	}
	if err == nil {
		if err = e.syncDataDir(); err != nil { // the log is not in the catalog, so free the name for another attempt
			back := func() error { return e.o.FS.Rename(to, tmp.Path) }
			if back := e.vol.Retry(never, back); back != nil {
				return e.vol.Fail(errors.Join(err, back))
			}
		}
	}
	if err != nil {
		_ = tmp.Delete() // the next Open removes any remains
		return e.vol.Classify(fmt.Errorf("create log %s: %w", s.Name, err))
	}
	return nil
}

// unlog checkpoints that the log bypasses the commit log, which recovery must know before the first batch does. The
// opposite change needs no checkpoint; see reroute.
func (x *opener) unlog() error {
	x.s.Unlogged = true
	x.e.catalog.put(x.s)
	err := x.e.checkpoints.await()
	if err != nil {
		x.s.Unlogged = false
		x.e.catalog.put(x.s)
	}
	return err
}

func (x *opener) publish(l *Log) error {
	x.e.catalog.mu.Lock()
	defer x.e.catalog.mu.Unlock()
	if err := x.e.Err(); err != nil { // notifyFailure may have missed this log
		return err
	}
	x.e.catalog.logs[l.name] = l
	x.e.catalog.known[x.s.ID] = x.s
	return nil
}
