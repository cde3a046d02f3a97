package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/enginectl"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/watermark"
	"github.com/streambus/streambus/engine/internal/work"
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

// MarkUnconfirmed implements enginectl.Engine.
func (e engineControl) MarkUnconfirmed() {
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		if l.replica.replicated {
			l.replica.unconfirmed = l.core.Next
		}
		l.mu.Unlock()
	}
}

// keepUnconfirmed copies the batches that end above an offset to set-aside/, if they may have been acknowledged. A caller that
// truncates below the high watermark has accepted the loss. The log must have no pending batches. After an error there is no copy.
func (a exclusiveLock) keepUnconfirmed(from batch.Offset) error {
	l, e := a.l, a.l.e
	l.mu.Lock()
	from, unconfirmed := max(from, l.core.Start), l.replica.unconfirmed
	epoch := l.epochBefore(from + 1)
	l.mu.Unlock()
	if from >= unconfirmed || from < batch.Offset(l.replica.high.Load()) {
		return nil
	}
	c := truncation{l: l}
	if err := c.find(from); err != nil {
		return err
	}
	defer func() { _ = c.segment.seg.Release() }() // read-only
	if err := e.copies.prepare(l.name); err != nil {
		return err
	}
	dir := logdir.In(e.o.FS, e.copies.parent(), logdir.SetAsideName(l.name+logdir.TruncatedSuffix, time.Now()))
	kept := oldCopy{Copy: enginectl.Copy{Log: l.name, Dir: dir.Path, State: enginectl.UnconfirmedCopy,
		Committed: enginectl.Prefix{Epoch: epoch}, Since: logdir.SetAsideTime(dir.Path)}}
	var unreadable int64
	err := e.vol.WithBallast(func() (err error) { // a replica on a full disk must follow its leader to free space
		if unreadable, err = c.copyRemoved(dir); err == nil {
			err = dir.Keep(kept.record())
		}
		if err != nil {
			_ = dir.Delete() // what remains only takes space
		}
		return err
	})
	if err != nil {
		return e.vol.Classify(err)
	}
	kept.Bytes = directorySize(dir)
	e.copies.add(kept)
	e.o.Logger.Warn("keeping a copy of truncated records that may have been acknowledged, until the other replicas rule that out",
		"log", l.name, "offset", c.end, "bytes", kept.Bytes, "unreadable_bytes", unreadable, "dir", dir.Path)
	return nil
}

// epochBefore returns the leader epoch of the last record below an offset. The caller holds mu, or is opening the log.
func (l *Log) epochBefore(end batch.Offset) batch.Epoch {
	before := l.state.Epochs.Before(end)
	if len(before) == 0 {
		return enginectl.UnknownEpoch
	}
	return before[len(before)-1].Epoch
}

// noteRecoveredEpoch bounds the leader epoch of the bytes that recovery has just cut off a log, which is being opened. They may
// be unreadable, but they followed the log's last record.
func (x *copies) noteRecoveredEpoch(l *Log) {
	x.mu.Lock()
	dir, ok := x.recovered[l.name]
	delete(x.recovered, l.name)
	x.mu.Unlock()
	if ok {
		x.annotate(dir, func(c *oldCopy) { c.Committed.Epoch = l.epochBefore(l.core.Flushed) })
	}
}

// copyRemoved durably copies the removed batches to a new directory, with zeros for the bytes that cannot be read.
func (c *truncation) copyRemoved(to logdir.Dir) (unreadable int64, err error) {
	e := c.l.e
	if err := e.o.FS.MkdirAll(to.Path); err != nil {
		return 0, err
	}
	list := c.l.segments.acquireAll()
	defer release(list)
	pos := c.pos
	for _, p := range list[max(slices.Index(list, c.segment), 0):] {
		if pos < p.seg.Size() {
			skipped, err := to.CopySuffix(p.seg, pos, max(c.end, p.seg.Base))
			if err != nil {
				return 0, err
			}
			unreadable += skipped
		}
		pos = 0
	}
	return unreadable, cmp.Or(to.Sync(), e.o.FS.SyncDir(e.copies.parent()), e.syncDataDir())
}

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
	return e.copies.updates.Exclusive(func() error {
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
	updates *work.Coalescer // serializes the changes of the files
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
	_ = x.updates.Exclusive(func() error {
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

// This file writes and reads the records of the copies in set-aside/, whose states replica_setaside.go tracks.

// CopyLog implements enginectl.Engine.
func (e engineControl) CopyLog(name string, state enginectl.CopyState) (string, error) {
	l, _, _ := e.catalog.named(name)
	if l == nil {
		return "", fmt.Errorf("copy %s: %w", name, ErrNoLog)
	}
	if err := e.room.reserve(name); err != nil {
		return "", err
	}
	defer e.room.release(name)
	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err != nil {
		return "", err
	}
	if err := cmp.Or(l.writePending(), e.copies.prepare(name)); err != nil {
		return "", err
	}
	dir := logdir.In(e.o.FS, e.copies.parent(), logdir.SetAsideName(name, time.Now()))
	c := oldCopy{Copy: enginectl.Copy{Log: name, Dir: dir.Path, State: state, Since: logdir.SetAsideTime(dir.Path)}}
	if err := a.copyAll(dir, c.record()); err != nil {
		// Whatever cannot be deleted only takes space.
		_ = dir.Delete()
		return "", e.vol.Classify(err)
	}
	c.Bytes = directorySize(dir)
	e.copies.add(c)
	return c.Dir, nil
}

// copyAll copies all segments to a new directory. Its state is NoCopy until they are durable, so that the next start deletes a
// partial copy.
func (a exclusiveLock) copyAll(to logdir.Dir, k logdir.Keep) error {
	if err := to.FS.MkdirAll(to.Path); err != nil {
		return err
	}
	if err := to.Keep(logdir.Keep{State: uint8(enginectl.NoCopy)}); err != nil {
		return err
	}
	if _, err := (&truncation{l: a.l}).copyRemoved(to); err != nil {
		return err
	}
	return to.Keep(k)
}

// CopyExtent implements enginectl.Engine.
func (e engineControl) CopyExtent(dir string) (start batch.Offset, all enginectl.Prefix, err error) {
	files := logdir.Dir{FS: e.o.FS, Path: dir}
	bases, err := files.Segments()
	for _, base := range slices.Backward(bases) {
		err := walkCopy(files, base, func(_ *segment.Segment, _ int64, h batch.Batch, _ int64) bool {
			all = enginectl.Prefix{End: h.NextOffset(), Epoch: h.LeaderEpoch()}
			return true
		})
		if err != nil || all.End > 0 {
			return bases[0], all, err
		}
	}
	return 0, all, err
}

// CopyContents implements enginectl.Engine.
func (e engineControl) CopyContents(dir string) (sum enginectl.Contents, err error) {
	found := e.copies.find(func(c *oldCopy) bool { return c.Dir == dir })
	if len(found) == 0 {
		return sum, fs.ErrNotExist
	}
	if found[0].contents != nil {
		return *found[0].contents, nil
	}
	files := e.copies.dir(&found[0])
	bases, err := files.Segments()
	if err != nil {
		return sum, err
	}
	for _, base := range bases {
		sum.Start, sum.End = bases[0], max(sum.End, base)
		err := walkCopy(files, base, func(_ *segment.Segment, _ int64, h batch.Batch, _ int64) bool {
			addBatch(&sum, h)
			return true
		})
		if errors.Is(err, ErrCorrupt) {
			sum.Corrupt = true
		} else if err != nil {
			return sum, err
		}
	}
	e.copies.annotate(dir, func(c *oldCopy) { c.contents = new(sum) })
	return sum, nil
}

// addBatch adds a batch to a summary. It reads only the header.
func addBatch(sum *enginectl.Contents, h batch.Batch) {
	sum.End = max(sum.End, h.NextOffset())
	sum.Records += int64(h.Count())
	if h.MaxTimestamp() < 0 {
		return
	}
	at := time.UnixMilli(h.MaxTimestamp())
	if sum.Oldest.IsZero() || at.Before(sum.Oldest) {
		sum.Oldest = at
	}
	if at.After(sum.Newest) {
		sum.Newest = at
	}
}

// ScanCopy implements enginectl.Engine.
func (e engineControl) ScanCopy(dir string, from, end batch.Offset, f func(batch.Batch) error) error {
	files := logdir.Dir{FS: e.o.FS, Path: dir}
	bases, err := files.Segments()
	if err != nil {
		return err
	}
	var failed error
	visit := func(seg *segment.Segment, pos int64, h batch.Batch, size int64) bool {
		if h.NextOffset() <= from || h.BaseOffset() >= end {
			return h.BaseOffset() < end
		}
		switch b, err := segment.ReadBatch(seg.File(), pos, pos+size); {
		case err != nil:
			failed = err
		case b == nil:
			failed = fmt.Errorf("%w: %s at byte %d", ErrCorrupt, seg.Path, pos)
		default:
			failed = f(b)
		}
		return failed == nil
	}
	for i, base := range bases {
		if base >= end || (i+1 < len(bases) && bases[i+1] <= from) {
			continue
		}
		if err := walkCopy(files, base, visit); err != nil || failed != nil {
			return cmp.Or(failed, err)
		}
	}
	return nil
}

// walkCopy is segment.Walk for a whole segment of a copy, which may end in the padding of a direct write.
func walkCopy(dir logdir.Dir, base batch.Offset, f func(seg *segment.Segment, pos int64, h batch.Batch, size int64) bool) error {
	size, err := dir.Size(base)
	if err != nil {
		return err
	}
	seg, err := dir.Open(base, 0)
	if err != nil {
		return err
	}
	var walked int64
	err = seg.Walk(0, size, func(pos int64, h batch.Batch, n int64) bool {
		walked = pos + n
		return f(seg, pos, h, n)
	})
	if errors.Is(err, segment.ErrCorrupt) && size-walked < disk.PageSize {
		rest := make([]byte, size-walked)
		if seg.ReadAt(rest, walked) == nil && slices.Max(rest) == 0 {
			err = nil
		}
	}
	return errors.Join(logstate.AsCorrupt(err), seg.Release())
}

// reservationLifetime is how long a reservation lasts if its log is not removed.
const reservationLifetime = time.Minute

// ReserveCopy implements enginectl.Engine.
func (e engineControl) ReserveCopy(name string) error { return e.room.reserve(name) }

// room is the one check that a disk can hold the replacements of logs beside their old copies.
type room struct {
	e        *Engine
	mu       lock.Mutex
	reserved map[string]reservation
}

type reservation struct {
	bytes   int64     // the size of the old log, which its replacement is expected to reach
	expires time.Time // zero once the old log is set aside
}

// logSize returns the bytes of a log, open or not.
func (e *Engine) logSize(name string) int64 {
	if l, _, _ := e.catalog.named(name); l != nil {
		return l.SizeBytes()
	}
	return segmentBytes(logdir.In(e.o.FS, e.o.Dir, name))
}

// segmentBytes returns the size of a directory's segments, as far as they can be read.
func segmentBytes(dir logdir.Dir) (sum int64) {
	bases, _ := dir.Segments()
	for _, base := range bases {
		size, _ := dir.Size(base)
		sum += size
	}
	return sum
}

func (x *room) reserve(name string) error {
	e, now := x.e, time.Now()
	size := e.logSize(name)
	x.mu.Lock()
	maps.DeleteFunc(x.reserved, func(_ string, r reservation) bool { return !r.expires.IsZero() && now.After(r.expires) })
	others := maps.Clone(x.reserved) // of two concurrent calls, the later one counts the earlier
	earlier, had := others[name]
	size = max(size, earlier.bytes)
	x.reserved[name] = reservation{size, now.Add(reservationLifetime)}
	x.mu.Unlock()

	delete(others, name)
	var outstanding int64
	for other, r := range others {
		if r.expires.IsZero() {
			r.bytes = max(r.bytes-e.logSize(other), 0)
		}
		outstanding += r.bytes
	}
	free, err := e.o.FS.Free(e.o.Dir)
	if err != nil || size+outstanding <= free-e.o.ReserveBytes { // an unknown space counts as unlimited
		return nil
	}
	x.release(name)
	if had && earlier.expires.IsZero() {
		x.expect(name, earlier.bytes)
	}
	return fmt.Errorf("%w: the log has %d bytes, other copies in progress need %d, and %d are free outside the reserve",
		ErrNoRoomForCopy, size, outstanding, max(free-e.o.ReserveBytes, 0))
}

// expect records that a log replaces one of some size, which is set aside.
func (x *room) expect(name string, bytes int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reserved[name] = reservation{bytes: max(bytes, x.reserved[name].bytes)}
}

// filled records that a log is complete. A reservation for its own replacement stays.
func (x *room) filled(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.reserved[name].expires.IsZero() {
		delete(x.reserved, name)
	}
}

func (x *room) release(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.reserved, name)
}
