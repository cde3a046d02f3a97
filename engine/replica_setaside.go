package engine

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/setaside"
	"github.com/streambus/streambus/engine/internal/watermark"
)

// This file puts a log's records into set-aside/ when they leave the log but may exist nowhere else. There are three ways:
//
//	RemoveLog        moves the directory of a log that is dropped
//	CopyLog          copies all segments of a log that stays open
//	keepUnconfirmed  copies the batches that a truncation is about to remove
//
// Package internal/setaside then tracks the copy, and decides when it may be deleted. The end of this file passes the
// broker's calls on to that package, and deletes the files of the copies that it returns.

// RemoveLog is Drop, but leaves the log's earlier copies alone. Unless the Removal says NoCopy, it moves the files to
// set-aside/, and returns their directory. After a crash they are either there or still the log's. Errors: those of Drop,
// ErrNoRoomForCopy.
func (e *Engine) RemoveLog(name string, how Removal) (dir string, err error) {
	l, _, exists := e.catalog.named(name)
	if !exists {
		return "", fmt.Errorf("remove %s: %w", name, ErrNoLog)
	}
	if e.CorruptRanges() > 0 {
		defer e.housekeeper.recountCorruption()
	}
	if !how.Replaced {
		e.reservations.Release(name)
	}
	if how.Copy == NoCopy {
		return "", e.drop(name, "")
	}

	// The copy is described first, because the log's state is gone after the drop.
	c := setaside.Entry{Copy: Copy{Log: name, State: how.Copy, Replaced: how.Replaced, Committed: e.KnownCommitted(name)}}
	size := e.logSize(name)
	if how.Replaced {
		if err := e.ReserveCopy(name); err != nil {
			return "", err
		}
		c.Required = requiredOfReplacement(l)
	}

	// The newest batches of an open log may be only in the commit log. A checkpoint makes them durable in the segments.
	if l != nil {
		c.InUse = l.segments.all()
		if err := e.checkpoints.await(); err != nil {
			return "", err
		}
	}
	c.Dir, err = e.moveAside(c.Keep())
	if err != nil {
		return "", err
	}

	// A resource shortage may have postponed the rename. The log's size then stands in for that of the directory.
	c.InUse = slices.DeleteFunc(c.InUse, (*segment.Segment).Released)
	c.Bytes = max(setaside.Size(e.copies.Dir(c)), size)
	c.Since = logdir.SetAsideTime(c.Dir)
	e.copies.Add(c)
	if how.Replaced {
		e.reservations.StartReplacement(name, size)
	}
	return c.Dir, nil
}

// requiredOfReplacement returns Erased.Required for the replacement of a log. l is nil if the log is not open.
func requiredOfReplacement(l *Log) batch.Offset {
	switch {
	case l == nil:
		return 0
	case l.Diverged():
		// The replacement may have other records at the same offsets, so no end offset shows that it has this log's.
		return math.MaxInt64
	}
	record, _ := l.Erased()
	return record.Required
}

// moveAside drops a log, and moves its directory to set-aside/.
func (e *Engine) moveAside(k logdir.Keep) (kept string, err error) {
	dir := e.copies.Path()
	if err := e.copies.Prepare(k.Log); err != nil {
		return "", err
	}
	if disk.IsMountPoint(e.o.FS, dir) {
		return "", fmt.Errorf("cannot move log %s to %s, which is on another file system: remove that link or mount", k.Log, dir)
	}

	// The state must be in the log's directory before the drop, or recovery would finish the drop by deleting the files.
	if err := e.copies.WriteState(logdir.In(e.o.FS, e.o.Dir, k.Log), k); err != nil {
		return "", err
	}
	// set-aside/ may be new. Without this sync, a crash could keep the rename and lose its destination.
	if err := e.syncDataDir(); err != nil {
		return "", e.vol.Classify(err)
	}

	kept = path.Join(dir, logdir.SetAsideName(k.Log, time.Now()))
	return kept, e.drop(k.Log, kept)
}

// KnownCommitted returns the records that a replicated log knows to be committed: those below its high watermark, or below
// where its leader had compacted. A log that is not open has only its checkpointed high watermark. The epochs of a log with
// the mark of MarkDiverged identify nothing, so no other log has its Prefix.
func (e *Engine) KnownCommitted(name string) Prefix {
	l, id, exists := e.catalog.named(name)
	if !exists {
		return Prefix{}
	}

	// A log that is not open has only its checkpointed high watermark, and all its records above that are unconfirmed.
	committed := e.watermarks.loaded[id]
	unconfirmed := watermark.Entry{High: e.catalog.recoveredEnd(id), Epoch: committed.Epoch}
	var diverged bool
	if l == nil {
		marked, err := logdir.In(e.o.FS, e.o.Dir, name).Marked(logdir.DivergedFile)
		diverged = marked || err != nil
	} else {
		// Only committed records are compacted (erased.X3), so that offset counts even above the high watermark.
		record, _ := l.Erased()
		l.mu.Lock()
		committed, _ = watermark.Of(id, max(l.replica.ceiling(&l.core), min(record.Compacted, l.core.Flushed)), &l.state.Epochs)
		unconfirmed, _ = watermark.Of(id, l.replica.unconfirmed, &l.state.Epochs)
		l.mu.Unlock()
		diverged = l.Diverged()
	}

	// The epochs of a diverged log do not identify its records, so it gets a prefix that no other log has.
	if diverged {
		return Prefix{End: math.MaxInt64, Epoch: math.MaxInt32}
	}
	if unconfirmed.High <= committed.High {
		unconfirmed = watermark.Entry{}
	}
	return Prefix{End: committed.High, Epoch: committed.Epoch, Unconfirmed: unconfirmed.High, LastEpoch: unconfirmed.Epoch}
}

// named finds a log. l is nil unless it is open.
func (c *catalog) named(name string) (l *Log, id uint64, exists bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, exists = c.ids[name]
	return c.logs[name], id, exists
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

// ReserveCopy reserves the disk space for a log's replacement beside the log, and beside what other replacements have yet to
// receive. RemoveLog does the same, so this is for a caller that must know before it gives up something else. The reservation
// lapses after a minute, unless the log is removed. Errors: ErrNoRoomForCopy.
func (e *Engine) ReserveCopy(name string) error {
	now := time.Now()
	request := e.reservations.Request(name, e.logSize(name), now)

	// The sizes are read before the free space. Bytes that a replacement receives in between then count twice, which errs
	// on the safe side.
	sizes := map[string]int64{}
	for _, other := range request.Replacements() {
		sizes[other] = e.logSize(other)
	}
	available := int64(math.MaxInt64) // Free space that cannot be measured counts as unlimited.
	if free, err := e.o.FS.Free(e.o.Dir); err == nil {
		available = free - e.o.ReserveBytes
	}

	outstanding, granted := request.Decide(sizes, available)
	if !granted {
		return fmt.Errorf("%w: the log has %d bytes, other copies in progress need %d, and %d are free outside the reserve",
			ErrNoRoomForCopy, request.Bytes, outstanding, max(available, 0))
	}
	return nil
}

// logSize returns the bytes of a log, open or not.
func (e *Engine) logSize(name string) int64 {
	if l, _, _ := e.catalog.named(name); l != nil {
		return l.SizeBytes()
	}
	return setaside.SegmentBytes(logdir.In(e.o.FS, e.o.Dir, name))
}

// CopyLog durably copies the segments of an open log to set-aside/, for a caller that is going to empty the log and cannot close
// it. A crash leaves the whole copy or none. Errors: ErrNoLog, ErrNoRoomForCopy, those of Log.Truncate.
func (e *Engine) CopyLog(name string, state CopyState) (string, error) {
	l, _, _ := e.catalog.named(name)
	if l == nil {
		return "", fmt.Errorf("copy %s: %w", name, ErrNoLog)
	}
	if err := e.ReserveCopy(name); err != nil {
		return "", err
	}
	defer e.reservations.Release(name)

	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err != nil {
		return "", err
	}
	if err := cmp.Or(l.writePending(), e.copies.Prepare(name)); err != nil {
		return "", err
	}

	dir := logdir.In(e.o.FS, e.copies.Path(), logdir.SetAsideName(name, time.Now()))
	c := setaside.Entry{Copy: Copy{Log: name, Dir: dir.Path, State: state, Since: logdir.SetAsideTime(dir.Path)}}
	if err := a.copyAll(dir, c.Keep()); err != nil {
		_ = dir.Delete() // Whatever cannot be deleted only takes space.
		return "", e.vol.Classify(err)
	}
	c.Bytes = setaside.Size(dir)
	e.copies.Add(c)
	return c.Dir, nil
}

// copyAll copies all segments to a new directory. Its state is NoCopy until they are durable, so that the next start
// deletes a partial copy.
func (a exclusiveLock) copyAll(to logdir.Dir, k logdir.Keep) error {
	if err := to.FS.MkdirAll(to.Path); err != nil {
		return err
	}
	if err := to.Keep(logdir.Keep{State: uint8(NoCopy)}); err != nil {
		return err
	}
	// A truncation without a position removes everything.
	if _, err := (&truncation{l: a.l}).copyRemoved(to); err != nil {
		return err
	}
	return to.Keep(k)
}

// MarkUnconfirmed treats the records that the replicated logs have now like those that a log has when it is opened: a replica
// may know less about them than the producers do, and its next leader may run on a disk that has lost them. Until the high
// watermark passes them, Log.Truncate and Log.Restart keep a copy of them, and Prefix names them.
func (e *Engine) MarkUnconfirmed() {
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		if l.replica.replicated {
			l.replica.unconfirmed = l.core.Next
		}
		l.mu.Unlock()
	}
}

// keepUnconfirmed copies the batches that end above an offset to set-aside/, if they may have been acknowledged. The
// caller has written the log's pending batches to its segments. After an error there is no copy.
func (a exclusiveLock) keepUnconfirmed(from batch.Offset) error {
	l, e := a.l, a.l.e
	l.mu.Lock()
	from = max(from, l.core.Start)
	unconfirmed := l.replica.unconfirmed
	epoch := l.epochBefore(from + 1)
	l.mu.Unlock()

	// A caller that truncates below the high watermark has accepted the loss, as after an unclean election.
	if from >= unconfirmed || from < batch.Offset(l.replica.high.Load()) {
		return nil
	}
	c := truncation{l: l}
	if err := c.find(from); err != nil {
		return err
	}
	defer func() { _ = c.segment.seg.Release() }() // The segment is only read.
	if err := e.copies.Prepare(l.name); err != nil {
		return err
	}

	// The copy may use the ballast, because a replica on a full disk can free space only by following its leader.
	dir := logdir.In(e.o.FS, e.copies.Path(), logdir.SetAsideName(l.name+logdir.TruncatedSuffix, time.Now()))
	kept := setaside.Entry{Copy: Copy{Log: l.name, Dir: dir.Path, State: UnconfirmedCopy,
		Committed: Prefix{Epoch: epoch}, Since: logdir.SetAsideTime(dir.Path)}}
	var unreadable int64
	err := e.vol.WithBallast(func() (err error) {
		unreadable, err = c.copyRemoved(dir)
		if err == nil {
			err = dir.Keep(kept.Keep())
		}
		if err != nil {
			_ = dir.Delete() // Whatever cannot be deleted only takes space.
		}
		return err
	})
	if err != nil {
		return e.vol.Classify(err)
	}

	kept.Bytes = setaside.Size(dir)
	e.copies.Add(kept)
	e.o.Logger.Warn("keeping a copy of truncated records that may have been acknowledged, until the other replicas rule that out",
		"log", l.name, "offset", c.end, "bytes", kept.Bytes, "unreadable_bytes", unreadable, "dir", dir.Path)
	return nil
}

// epochBefore returns the leader epoch of the last record below an offset. The caller holds mu, or is opening the log.
func (l *Log) epochBefore(end batch.Offset) batch.Epoch {
	before := l.state.Epochs.Before(end)
	if len(before) == 0 {
		return UnknownEpoch
	}
	return before[len(before)-1].Epoch
}

// copyRemoved durably copies the batches that the truncation removes to a new directory in set-aside/. It writes zeros
// for the bytes that cannot be read, and counts them.
func (c *truncation) copyRemoved(to logdir.Dir) (unreadable int64, err error) {
	e := c.l.e
	if err := e.o.FS.MkdirAll(to.Path); err != nil {
		return 0, err
	}

	// The first segment is copied from the truncation's position on, and the later ones whole.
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

	// The directory is new, and set-aside/ may be, so the entries of all three levels need a sync.
	return unreadable, cmp.Or(to.Sync(), e.o.FS.SyncDir(e.copies.Path()), e.syncDataDir())
}

// Copies lists set-aside/, with the copies of a log from the oldest to the newest. It does no I/O, and notices within
// Options.WatermarkInterval that an operator has deleted one.
func (e *Engine) Copies() (all []Copy) {
	for _, c := range e.copies.All() {
		all = append(all, c.Copy)
	}
	return all
}

// CopyContents reads the batch headers of a copy. The engine remembers the result. Errors: fs.ErrNotExist, I/O errors.
func (e *Engine) CopyContents(dir string) (Contents, error) {
	return e.copies.Contents(dir)
}

// CopyExtent returns the first offset in the segments of a Copy, and identifies all its records, committed or not. Errors:
// ErrCorrupt, I/O errors.
func (e *Engine) CopyExtent(dir string) (start batch.Offset, all Prefix, err error) {
	return setaside.Extent(logdir.Dir{FS: e.o.FS, Path: dir})
}

// ScanCopy calls f with each batch of a Copy that has offsets in [from, end), after it has checked the CRC. Errors: those of f,
// ErrCorrupt, I/O errors.
func (e *Engine) ScanCopy(dir string, from, end batch.Offset, f func(batch.Batch) error) error {
	return setaside.Scan(logdir.Dir{FS: e.o.FS, Path: dir}, from, end, f)
}

// ResolveCopy changes the state of an Unresolved copy, and does nothing to any other. NoCopy deletes it, in the background and
// under the pacer. If the change cannot be stored, the copy is pending again after a restart.
func (e *Engine) ResolveCopy(dir string, to CopyState) {
	e.sweepCopies(e.copies.Resolve(dir, to)...)
}

// DeleteCopy deletes a copy in any state, on an operator's request. It returns once that decision is durable, and frees the
// space in the background. Errors: fs.ErrNotExist, a file in the directory that the engine has not written, I/O errors.
func (e *Engine) DeleteCopy(dir string) error {
	obsolete, err := e.copies.Delete(dir)
	if err != nil {
		return err
	}
	e.sweepCopies(obsolete)
	return nil
}

// loadCopies finds the copies after recovery, and resumes interrupted deletions. Errors: I/O errors.
func (e *Engine) loadCopies(recovered map[string]string) error {
	obsolete, err := e.copies.Load(recovered)
	if err != nil {
		return err
	}
	e.sweepCopies(obsolete...)
	return nil
}

// sweepCopies deletes the files of copies in the background, under the pacer.
func (e *Engine) sweepCopies(obsolete ...setaside.Entry) {
	for _, c := range obsolete {
		// drops.sweep shrinks only the segments that it is given. The others have no reader, and are shrunk by name.
		dir := e.copies.Dir(c)
		bases, _ := dir.Segments()
		for _, base := range bases {
			if !slices.ContainsFunc(c.InUse, func(seg *segment.Segment) bool { return seg.Base == base }) {
				size, _ := dir.Size(base)
				e.deleteLater(size, func() { e.drops.shrink(dir, base) })
			}
		}
		e.drops.sweep(dir, c.InUse)
	}
}

// forgetDeletedCopies stops listing the copies whose directories an operator has deleted.
func (e *Engine) forgetDeletedCopies() {
	missing := e.copies.Missing()
	if len(missing) == 0 {
		return
	}
	// A directory is also missing while a resource shortage postpones its move to set-aside/.
	for _, d := range e.catalog.idleDrops() {
		delete(missing, d.keep)
	}
	e.copies.Forget(missing)
}
