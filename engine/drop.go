package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// drop is a log on its way out:
//
//	entry in the commit log, flushed ─▶ nobody works in the folder any more, its files are closed ─▶ renamed to ID.deleted
//	─▶ the data directory synced ─▶ the files removed
//
// From the first step on it is gone, for a start ends what a crash interrupts. So a lack in the middle holds nobody up: the next
// checkpoint, or whoever wants the name, goes on with it.
type drop struct {
	name  string
	at    commit.LSN // replay must begin at or below it until the folder is gone
	left  bool       // nobody works in the folder
	moved bool       // the folder has its new name; owned by drops.move
}

// Drop removes a log and its data, durably. Spans already given stay readable until released; batches still queued are
// reported to the Observer as ever. Errors: those of OpenLog, ErrNoLog.
func (e *Engine) Drop(name string) error {
	e.names.take(name)
	defer e.names.give(name)
	if err := e.Err(); err != nil {
		return err
	}
	s, l, err := e.catalog.beginDrop(name, e.committer)
	if err != nil {
		return err
	}
	at := e.committer.Durable()
	done := make(dropped)
	if err := e.committer.Enqueue(commit.Entry{Kind: commit.Drop, Log: s.ID, Ref: done}); err != nil {
		return e.refusal(err)
	}
	select {
	case <-done:
	case <-e.vol.Failed():
		return e.Err()
	}
	if l != nil {
		l.lanes.giveAway()
	}
	e.catalog.forget(s)
	if l != nil { // before the folder is opened to be synced: its descriptors may be the last
		err = l.close()
	}
	lack := e.vol.Classify(e.drops.finish())
	if !fault.Transient(lack) {
		err = errors.Join(err, lack)
	}
	if lack != nil || int64(e.committer.Durable()-at) >= e.o.CommitFileBytes/2 {
		e.checkpoints.soon() // it goes on with this; or the commit log waits for a file that one could not give back meanwhile
	}
	return err
}

// dropped is closed when a Drop entry is flushed.
type dropped chan struct{}

// beginDrop closes a log that is to be dropped; l is nil if it is not open.
func (c *catalog) beginDrop(name string, committer *commit.Committer) (s commit.LogState, l *Log, err error) {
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
	c.drops[s.ID] = &drop{name: name, at: committer.Durable()} // at or above the LSN of all checkpoints that have spoken without it
	return s, l, nil
}

// forget says that a log is no more, and that nobody works in its folder.
func (c *catalog) forget(s commit.LogState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.known, s.ID)
	delete(c.ids, s.Name)
	delete(c.damaged, s.ID)
	delete(c.logs, s.Name)
	c.drops[s.ID].left = true
}

// giveAway sees to it that nobody is at work in the folder of a log that was stopped, nor will be: who works by names there, may soon do so in
// another log's.
func (x *lanes) giveAway() {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.core.RequestExclusive(); !l.core.TryExclusive(); {
		l.moved.Wait()
	}
	for !l.core.TryLock(core.SnapshotLock) {
		l.moved.Wait()
	}
	l.core.Drop()
	l.moved.Broadcast()
}

// drops is what is left to do of logs that were dropped.
type drops struct {
	e                *Engine
	moving, sweeping *together
}

// finish moves the folders away that nobody works in, and has their files removed. After an error it can be called again.
func (x *drops) finish() error { return x.moving.alone(x.move) }

func (x *drops) move() error {
	e := x.e
	todo := e.catalog.left()
	if len(todo) == 0 {
		return nil
	}
	var gone []logdir.Dir
	for id, d := range todo {
		away := logdir.Deleted(e.o.FS, e.o.Dir, id)
		gone = append(gone, away)
		if d.moved {
			continue
		}
		if err := e.o.FS.Rename(path.Join(e.o.Dir, d.name), away.Path); err != nil && !errors.Is(err, fs.ErrNotExist) { // it was lost
			return fmt.Errorf("drop log %s: %w", d.name, err)
		}
		d.moved = true
	}
	if err := e.o.FS.SyncDir(e.o.Dir); err != nil {
		return fmt.Errorf("drop logs: %w", err)
	}
	e.catalog.mu.Lock()
	for id := range todo {
		delete(e.catalog.drops, id)
	}
	e.catalog.mu.Unlock()
	e.drops.sweep(gone)
	return nil
}

// left lists the dropped logs in whose folders nobody works.
func (c *catalog) left() map[uint64]*drop {
	c.mu.Lock()
	defer c.mu.Unlock()
	todo := maps.Clone(c.drops)
	maps.DeleteFunc(todo, func(_ uint64, d *drop) bool { return !d.left })
	return todo
}

// vacate makes sure that no folder of a dropped log is in the way of a name. Errors: those of Volume.Sort.
func (x *drops) vacate(name string) error {
	e := x.e
	for _, d := range e.catalog.left() {
		if d.name == name {
			return e.vol.Classify(e.drops.finish())
		}
	}
	return nil
}

// sweep has the folders of dropped logs removed beside everything else, one at a time: whoever syncs the disk waits for what is being removed,
// too. What is left when the engine is closed, the next Open goes on with.
func (x *drops) sweep(folders []logdir.Dir) {
	e := x.e
	if len(folders) == 0 {
		return
	}
	e.wg.Go(func() {
		_ = x.sweeping.alone(func() error {
			for _, f := range folders {
				select {
				case <-e.vol.Stopped():
					return nil
				default:
					_ = f.Delete()
				}
			}
			return nil
		})
	})
}
