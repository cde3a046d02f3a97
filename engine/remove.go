package engine

import (
	"fmt"
	"math"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/watermark"
	"github.com/streambus/streambus/internal/enginectl"
)

// KnownCommitted implements enginectl.Engine.
func (e engineControl) KnownCommitted(name string) enginectl.Prefix {
	l, id, exists := e.catalog.named(name)
	if !exists {
		return enginectl.Prefix{}
	}
	entry, diverged := e.watermarks.loaded[id], false
	last := watermark.Entry{High: e.catalog.recoveredEnd(id), Epoch: entry.Epoch}
	if l == nil {
		marked, err := logdir.In(e.o.FS, e.o.Dir, name).Marked(logdir.DivergedFile)
		diverged = marked || err != nil
	} else {
		record, _ := replicaOf(l).Erased()
		l.mu.Lock()
		entry, _ = watermark.Of(id, max(l.replica.ceiling(&l.core), min(record.Compacted, l.core.Flushed)), &l.state.Epochs)
		last, _ = watermark.Of(id, l.replica.unconfirmed, &l.state.Epochs)
		l.mu.Unlock()
		diverged = replicaOf(l).Diverged()
	}
	if diverged {
		return enginectl.Prefix{End: math.MaxInt64, Epoch: math.MaxInt32}
	}
	if last.High <= entry.High {
		last = watermark.Entry{}
	}
	return enginectl.Prefix{End: entry.High, Epoch: entry.Epoch, Unconfirmed: last.High, LastEpoch: last.Epoch}
}

// recoveredEnd returns the end offset of a log that is not open, or 0 if it is empty.
func (c *catalog) recoveredEnd(id uint64) batch.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.known[id]; s.End > s.Start {
		return s.End
	}
	return 0
}

// named finds a log. l is nil unless it is open.
func (c *catalog) named(name string) (l *Log, id uint64, exists bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, exists = c.ids[name]
	return c.logs[name], id, exists
}

// RemoveLog implements enginectl.Engine.
func (e engineControl) RemoveLog(name string, how enginectl.Removal) (dir string, err error) {
	l, _, exists := e.catalog.named(name)
	if !exists {
		return "", fmt.Errorf("remove %s: %w", name, ErrNoLog)
	}
	if e.CorruptRanges() > 0 {
		defer e.housekeeper.recountCorruption()
	}
	if !how.Replaced {
		e.room.release(name)
	}
	if how.Copy == enginectl.NoCopy {
		return "", e.drop(name, "")
	}
	c := oldCopy{Copy: enginectl.Copy{Log: name, State: how.Copy, Replaced: how.Replaced, Committed: e.KnownCommitted(name)}}
	size := e.logSize(name)
	if how.Replaced {
		if err := e.room.reserve(name); err != nil {
			return "", err
		}
		c.required = requiredOfReplacement(l)
	}
	if l != nil {
		c.held = l.segments.all()
		if err := e.checkpoints.await(); err != nil { // its newest batches may be only in the commit log
			return "", err
		}
	}
	if c.Dir, err = e.moveAside(c.record()); err != nil {
		return "", err
	}
	c.held = slices.DeleteFunc(c.held, (*segment.Segment).Released)
	c.Bytes = max(directorySize(e.copies.dir(&c)), size) // after a shortage, the directory has yet to arrive
	c.Since = logdir.SetAsideTime(c.Dir)
	e.copies.add(c)
	if how.Replaced {
		e.room.expect(name, size)
	}
	return c.Dir, nil
}

// requiredOfReplacement returns Erased.Required for the replacement of a log. l is nil if the log is not open.
func requiredOfReplacement(l *Log) batch.Offset {
	switch {
	case l == nil:
		return 0
	case replicaOf(l).Diverged(): // no end offset is enough
		return math.MaxInt64
	}
	record, _ := replicaOf(l).Erased()
	return record.Required
}

// moveAside drops a log, and moves its directory to logdir.SetAsideDir.
func (e *Engine) moveAside(k logdir.Keep) (kept string, err error) {
	dir := e.copies.parent()
	if err := e.copies.prepare(k.Log); err != nil {
		return "", err
	}
	if disk.IsMountPoint(e.o.FS, dir) {
		return "", fmt.Errorf("cannot move log %s to %s, which is on another file system: remove that link or mount", k.Log, dir)
	}
	if err := e.copies.store(logdir.In(e.o.FS, e.o.Dir, k.Log), k); err != nil {
		return "", err
	}
	if err := e.syncDataDir(); err != nil { // or a crash could keep the rename and lose its destination
		return "", e.vol.Classify(err)
	}
	kept = path.Join(dir, logdir.SetAsideName(k.Log, time.Now()))
	return kept, e.drop(k.Log, kept)
}
