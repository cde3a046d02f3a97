package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// opening is an OpenLog under way. Nobody else works on a log of that name.
type opening struct {
	e    *Engine
	name string
	o    LogOptions
	s    commit.LogState // what is known of the log
}

func (x *opening) run() (*Log, error) {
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

// loadOrCreate gives a log that nobody else knows yet.
func (x *opening) loadOrCreate() (*Log, error) {
	exists, err := x.lookUp()
	if err != nil {
		return nil, err
	}
	if !exists {
		if err = x.e.Vacant(x.name); err == nil {
			err = x.create()
		} else {
			err = fmt.Errorf("%w: %w", ErrCorrupt, err) // a log was to be there
		}
		if err != nil {
			return nil, err
		}
	}
	l := newLog(x.e, x.s, x.o)
	load := loading{l: l, s: x.s}
	if exists {
		err = x.e.names.atDisk(load.run)
	} else {
		err = x.e.names.atDisk(load.begin)
	}
	if err != nil {
		return nil, errors.Join(x.e.vol.ClassifyOpen(err), l.close())
	}
	l.memory.Producers.SetTime(x.e.vol.WallTime(x.e.vol.Elapsed())) // who writes from now on is as old as that, whatever the records say
	x.e.watermarks.restore(l)
	return l, nil
}

func (x *opening) lookUp() (exists bool, err error) {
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
		x.e.checkpoints.soon() // which knows the name then
	}
	return exists, err
}

// create makes a new log.
func (x *opening) create() error {
	e := x.e
	if err := e.vol.CheckSpace(minStep, x.o.Reserve); err != nil {
		return err
	}
	x.s = commit.LogState{ID: e.catalog.fresh(), Name: x.name}
	if err := x.makeFolder(); err != nil {
		return err
	}
	e.catalog.know(x.s) // though it may not be opened now
	return nil
}

// makeFolder makes the folder of a log that is empty: built beside, then renamed, so that it is there whole or not at all.
func (x *opening) makeFolder() error {
	e, s := x.e, x.s
	tmp, to := logdir.New(e.o.FS, e.o.Dir, s.ID), path.Join(e.o.Dir, s.Name)
	err := e.names.atDisk(func() error {
		if err := tmp.Delete(); err != nil { // that of an earlier attempt, which lacked something
			return err
		}
		return tmp.Make(s.ID, s.End)
	})
	if err == nil {
		if err = e.o.FS.Rename(tmp.Path, to); errors.Is(err, fs.ErrExist) { // since the start: the disk is well
			_ = tmp.Delete()
			return fmt.Errorf("%w: %w", ErrCorrupt, strange(to))
		}
	}
	if err == nil {
		if err = e.syncNames(); err != nil { // nobody knows the log, and the name must be free for another attempt
			back := func() error { return e.o.FS.Rename(to, tmp.Path) }
			if back := e.vol.Retry(never, back); back != nil {
				return e.vol.Fail(errors.Join(err, back))
			}
		}
	}
	if err != nil {
		_ = tmp.Delete() // what is left, the next Open removes
		return e.vol.Classify(fmt.Errorf("create log %s: %w", s.Name, err))
	}
	return nil
}

// unlog has a checkpoint say that the batches of a log go past the commit log: recovery must know before the first one does. (Of one that
// does so no more it need not: reroute says why.)
func (x *opening) unlog() error {
	x.s.Unlogged = true
	x.e.catalog.know(x.s)
	err := x.e.checkpoints.say()
	if err != nil {
		x.s.Unlogged = false
		x.e.catalog.know(x.s)
	}
	return err
}

func (x *opening) publish(l *Log) error {
	x.e.catalog.mu.Lock()
	defer x.e.catalog.mu.Unlock()
	if err := x.e.Err(); err != nil { // too late to be told by tellFailure
		return err
	}
	x.e.catalog.logs[l.name] = l
	x.e.catalog.known[x.s.ID] = x.s
	return nil
}
