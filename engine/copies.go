package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/internal/enginectl"
)

// Copies implements enginectl.Engine.
func (e engineControl) Copies() (all []enginectl.Copy) {
	for _, c := range e.copies.find(func(*oldCopy) bool { return true }) {
		all = append(all, c.Copy)
	}
	return all
}

// SettleCopy implements enginectl.Engine.
func (e engineControl) SettleCopy(dir string, to enginectl.CopyState) {
	e.copies.update(func(c *oldCopy) bool { return c.Dir == dir && c.State.Unsettled() }, func(c *oldCopy) { c.State = to })
}

// DeleteCopy implements enginectl.Engine.
func (e engineControl) DeleteCopy(dir string) error {
	named := func(c *oldCopy) bool { return c.Dir == dir }
	return e.copies.updates.exclusive(func() error {
		found := e.copies.find(named)
		if len(found) == 0 {
			return fs.ErrNotExist
		}
		entries, err := e.o.FS.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if !logdir.IsLogFile(entry) {
				return fmt.Errorf("the broker has not written %s; move or delete that first", path.Join(dir, entry.Name))
			}
		}
		if err := e.copies.store(e.copies.dir(&found[0]), logdir.Keep{State: uint8(enginectl.NoCopy)}); err != nil {
			return err
		}
		e.copies.mu.Lock()
		e.copies.all = slices.DeleteFunc(e.copies.all, func(c oldCopy) bool { return named(&c) })
		e.copies.mu.Unlock()
		e.copies.sweep(found[0])
		return nil
	})
}

// copies tracks set-aside/. Each directory's logdir.KeepFile is all that stores its state. NoCopy marks one that is being
// deleted.
type copies struct {
	e       *Engine
	updates *coalescer // serializes the changes of the files
	mu      lock.Mutex
	all     []oldCopy

	// recovered lists the directories that this start's recovery has created, by log, until the log is opened.
	recovered map[string]string
}

type oldCopy struct {
	enginectl.Copy
	required batch.Offset       // see Erased.Required
	held     []*segment.Segment // that still had readers when the log was set aside
	contents *enginectl.Contents
}

func (c *oldCopy) record() logdir.Keep {
	return logdir.Keep{Log: c.Log, State: uint8(c.State), Replaced: c.Replaced,
		Committed: c.Committed.End, Epoch: c.Committed.Epoch, Unconfirmed: c.Committed.Unconfirmed, LastEpoch: c.Committed.LastEpoch,
		Required: c.required}
}

func (x *copies) parent() string            { return path.Join(x.e.o.Dir, logdir.SetAsideDir) }
func (x *copies) dir(c *oldCopy) logdir.Dir { return logdir.Dir{FS: x.e.o.FS, Path: c.Dir} }

const probeFile = "probe" + disk.TmpSuffix

// prepare creates set-aside/ for a copy of a log, and checks that it is writable: any later error fails the engine.
func (x *copies) prepare(log string) error {
	err := x.e.vol.WithBallast(x.probe) // moving a replica away must relieve a full disk
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot keep a copy of log %s in %s: make the broker's user the owner of that directory: %w", log, x.parent(), err)
	}
	return x.e.vol.Classify(err)
}

func (x *copies) probe() error {
	if err := x.e.o.FS.MkdirAll(x.parent()); err != nil {
		return err
	}
	probe := path.Join(x.parent(), probeFile)
	if f, err := x.e.o.FS.Create(probe); err == nil {
		_ = f.Close() // it is empty
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := x.e.o.FS.Remove(probe); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil // a concurrent removal has deleted it
}

// store writes a copy's state, even if the disk is full. A directory of another user does not fail the engine.
func (x *copies) store(dir logdir.Dir, k logdir.Keep) error {
	err := x.e.vol.WithBallast(func() error { return dir.Keep(k) })
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return x.e.vol.Classify(err)
}

// load finds the copies at the start, and resumes interrupted deletions. Errors: I/O errors.
func (x *copies) load() error {
	entries, err := x.e.o.FS.ReadDir(x.parent())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	slices.SortFunc(entries, func(a, b disk.Entry) int { return cmp.Compare(a.Name, b.Name) }) // the names end in the time
	for _, entry := range entries {
		if entry.Name == probeFile {
			_ = x.e.o.FS.Remove(path.Join(x.parent(), probeFile)) // probe tolerates it
		}
		if !entry.Dir {
			continue
		}
		c, err := readCopy(logdir.In(x.e.o.FS, x.parent(), entry.Name))
		if err != nil {
			return err
		}
		if c.State == enginectl.NoCopy {
			x.sweep(c)
		} else {
			x.add(c)
		}
	}
	return err
}

// readCopy describes a directory. In doubt it is the operator's. Errors: I/O errors.
func readCopy(dir logdir.Dir) (oldCopy, error) {
	c := oldCopy{Copy: enginectl.Copy{Dir: dir.Path, State: enginectl.KeptCopy, Bytes: directorySize(dir), Since: logdir.SetAsideTime(dir.Path)}}
	k, ok, err := dir.ReadKeep()
	if !ok && err == nil {
		k, ok, err = readStaleCopy(dir)
	}
	if log, isFragment := dir.FragmentOf(); isFragment {
		k, ok = logdir.Keep{Log: log, State: uint8(enginectl.UnconfirmedCopy), Epoch: enginectl.UnknownEpoch}, true
	}
	if ok && enginectl.CopyState(k.State) <= enginectl.UnconfirmedCopy {
		c.Log, c.State, c.Replaced = k.Log, enginectl.CopyState(k.State), k.Replaced
		c.Committed = enginectl.Prefix{End: k.Committed, Epoch: k.Epoch, Unconfirmed: k.Unconfirmed, LastEpoch: k.LastEpoch}
		c.required = k.Required
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrCorrupt) || errors.Is(err, erased.ErrCorrupt) {
		err = nil
	}
	return c, err
}

// readStaleCopy reads the state of a copy of format 5, in which only a stale log is pending, and loses its name when its
// deletion begins.
func readStaleCopy(dir logdir.Dir) (k logdir.Keep, ok bool, err error) {
	file, err := dir.ReadErased()
	k = logdir.Keep{Log: file.Name, Required: file.Required, State: uint8(enginectl.PendingCopy), Replaced: true}
	if file.Name == "" {
		k.State = uint8(enginectl.NoCopy)
	}
	return k, file.Stale, err
}

// directorySize returns the bytes of a directory's files, as far as they can be read.
func directorySize(dir logdir.Dir) (sum int64) {
	entries, _ := dir.FS.ReadDir(dir.Path)
	for _, e := range entries {
		if e.Dir {
			continue
		}
		if file, err := dir.FS.Open(path.Join(dir.Path, e.Name)); err == nil {
			size, _ := file.Size()
			sum += size
			_ = file.Close() // it was only read
		}
	}
	return sum
}

// forgetDeleted forgets the copies that an operator has deleted.
func (x *copies) forgetDeleted() {
	known := x.find(func(*oldCopy) bool { return true })
	if len(known) == 0 {
		return
	}
	entries, err := x.e.o.FS.ReadDir(x.parent())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return
	}
	gone := map[string]bool{}
	for _, c := range known {
		gone[c.Dir] = true
	}
	for _, e := range entries {
		delete(gone, path.Join(x.parent(), e.Name))
	}
	for _, d := range x.e.catalog.idleDrops() { // its directory has yet to arrive
		delete(gone, d.keep)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = slices.DeleteFunc(x.all, func(c oldCopy) bool { return gone[c.Dir] })
}

func (x *copies) add(c oldCopy) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.all = append(x.all, c)
}

func (x *copies) find(match func(*oldCopy) bool) (some []oldCopy) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range x.all {
		if match(&x.all[i]) {
			some = append(some, x.all[i])
		}
	}
	return some
}

// annotate changes a copy in memory only.
func (x *copies) annotate(dir string, change func(*oldCopy)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := slices.IndexFunc(x.all, func(c oldCopy) bool { return c.Dir == dir }); i >= 0 {
		change(&x.all[i])
	}
}

// pending returns the pending copies of a log.
func (x *copies) pending(name string) []oldCopy {
	return x.find(func(c *oldCopy) bool { return c.Log == name && c.State == enginectl.PendingCopy })
}

// update changes the copies that match, stores that, and deletes those that it has made NoCopy.
func (x *copies) update(match func(*oldCopy) bool, change func(*oldCopy)) {
	if len(x.find(match)) == 0 {
		return
	}
	_ = x.updates.exclusive(func() error {
		var changed []oldCopy
		x.mu.Lock()
		for i := range x.all {
			if c := &x.all[i]; match(c) {
				change(c)
				changed = append(changed, *c)
			}
		}
		x.all = slices.DeleteFunc(x.all, func(c oldCopy) bool { return c.State == enginectl.NoCopy })
		x.mu.Unlock()
		for _, c := range changed {
			_ = x.store(x.dir(&c), c.record()) // the volume reports a failed disk
			if c.State == enginectl.NoCopy {
				x.e.o.Logger.Info("deleting the old copy of a log, which is no longer needed", "log", c.Log, "dir", c.Dir)
				x.sweep(c)
			}
		}
		return nil
	})
}

// replaced records that the replacement of a log's copies is complete. If it is short, an unclean election has declared that.
// A pending copy then becomes the operator's: even if it ends below that log, it has values that compaction had removed in favor
// of the lost records.
func (x *copies) replaced(name string, short bool) {
	x.update(func(c *oldCopy) bool {
		return c.Log == name && (c.required > 0 || (short && c.State == enginectl.PendingCopy))
	}, func(c *oldCopy) {
		c.required = 0
		if short && c.State == enginectl.PendingCopy {
			c.State = enginectl.KeptCopy
		}
	})
}

// sweep is drops.sweep for a copy, whose segments may not have been open since the start.
func (x *copies) sweep(c oldCopy) {
	e, dir := x.e, x.dir(&c)
	bases, _ := dir.Segments()
	for _, base := range bases {
		if !slices.ContainsFunc(c.held, func(seg *segment.Segment) bool { return seg.Base == base }) {
			size, _ := dir.Size(base)
			e.deleteLater(size, func() { e.drops.shrink(dir, base) })
		}
	}
	e.drops.sweep(dir, c.held)
}
