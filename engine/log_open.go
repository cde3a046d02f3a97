package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Engine.OpenLog runs an opener, which finds the log in the catalog or creates it, and publishes it once it is loaded. A
// loader opens the segments, and rebuilds the state of the log's producers, transactions and leader epochs from them.

// opener is an OpenLog in progress. It holds the lock on the log's name.
type opener struct {
	e    *Engine
	name string
	o    LogOptions
	s    commit.LogState // the log's entry in the catalog
}

// run opens the log.
func (x *opener) run() (*Log, error) {
	l, err := x.loadOrCreate()
	if err != nil {
		return nil, err
	}
	if x.o.Durability != Fsync && !x.s.Unlogged {
		if err := x.markUnlogged(); err != nil {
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

	// Check the limits before any I/O. Callers retry after a refusal, so a refusal must be cheap.
	if err := x.e.checkSegmentLimit(x.o.Reserve); err != nil {
		return nil, x.e.vol.ClassifyOpen(err)
	}
	if !exists {
		if err := x.e.checkNewLogLimit(x.o.Reserve); err != nil {
			return nil, x.e.vol.ClassifyOpen(err)
		}
		// A directory that has the log's name but does not hold the log counts as corruption.
		if err := x.e.CheckNameAvailable(x.name); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if err := x.create(); err != nil {
			return nil, err
		}
	}

	l := newLog(x.e, x.s, x.o)
	load := loader{l: l, s: x.s}
	if exists {
		err = x.e.names.WithDiskSlot(load.loadExisting)
	} else {
		err = x.e.names.WithDiskSlot(load.loadNew)
	}
	// Unreadable bytes make this log corrupt, and do not fail the disk (E7).
	if exists && disk.IsUnreadable(err) && !disk.SyncFailed(err) && !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, errors.Join(x.e.vol.ClassifyOpen(err), l.close())
	}

	// Set the producer clock, so that new producers age from now, whatever their record timestamps.
	l.state.Producers.SetTime(x.e.producers.setClock(x.e.vol.Elapsed()))
	// The high watermark comes first, because loadErased needs it to replace a lost record of what compaction has removed.
	x.e.watermarks.restore(l)
	if err := x.e.names.WithDiskSlot(func() error { return l.loadErased(exists) }); err != nil {
		return nil, errors.Join(x.e.vol.ClassifyOpen(err), l.close())
	}
	return l, nil
}

// lookUp sets x.s to the log's entry in the catalog, if it has one.
func (x *opener) lookUp() (exists bool, err error) {
	if err := x.e.Err(); err != nil {
		return false, err
	}
	if err := x.e.drops.freeName(x.name); err != nil {
		return false, err
	}

	var adopted bool
	x.s, exists, adopted, err = x.e.catalog.lookUp(x.name, x.o.Earlier)
	if adopted {
		// The log has no directory, so only a checkpoint can record its name.
		x.e.checkpoints.due.Store(true)
		x.e.checkpoints.request()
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
	// The directory is durable, so the log exists from now on, even if loading it fails.
	e.catalog.put(x.s)
	return nil
}

// makeDir creates an empty log's directory atomically, by building it under a temporary name and renaming it.
func (x *opener) makeDir() error {
	e, s := x.e, x.s
	tmp, to := logdir.New(e.o.FS, e.o.Dir, s.ID), path.Join(e.o.Dir, s.Name)

	// After a crash, the next Open deletes a directory that still has the temporary name.
	err := e.names.WithDiskSlot(func() error {
		// An earlier attempt that ran out of a resource may have left files.
		if err := tmp.Delete(); err != nil {
			return err
		}
		return tmp.Make(s.ID, s.End)
	})

	// An empty directory may occupy the name, as a crash at the end of a drop can leave it. Any other has appeared since
	// recovery listed the orphans. That is no disk error, so it must not fail the volume.
	if err == nil {
		err = e.o.FS.Rename(tmp.Path, to)
		if errors.Is(err, fs.ErrExist) {
			removed := logdir.In(e.o.FS, e.o.Dir, s.Name).Vacate()
			if removed {
				err = e.o.FS.Rename(tmp.Path, to)
			}
		}
		if errors.Is(err, fs.ErrExist) {
			_ = tmp.Delete()
			return fmt.Errorf("%w: %w", ErrCorrupt, orphanError(to))
		}
	}

	// If the rename cannot be made durable, undo it. The catalog will not know the directory, which would block the name
	// for another attempt.
	if err == nil {
		err = e.syncDataDir()
		if err != nil {
			undo := func() error { return e.o.FS.Rename(to, tmp.Path) }
			if undoErr := e.vol.Retry(never, undo); undoErr != nil {
				return e.vol.Fail(errors.Join(err, undoErr))
			}
		}
	}

	if err != nil {
		_ = tmp.Delete() // The next Open removes any remains.
		return e.vol.Classify(fmt.Errorf("create log %s: %w", s.Name, err))
	}
	return nil
}

// markUnlogged checkpoints that the log bypasses the commit log. That must precede the first such batch, or recovery
// would not accept batches that no frame accounts for. The opposite change needs no checkpoint, because the mark is safe
// for an Fsync log too (see reroute).
func (x *opener) markUnlogged() error {
	x.s.Unlogged = true
	x.e.catalog.put(x.s)
	err := x.e.checkpoints.await()
	if err != nil {
		x.s.Unlogged = false
		x.e.catalog.put(x.s)
	}
	return err
}

// publish adds the log to the open logs, where checkpoints and background work find it.
func (x *opener) publish(l *Log) error {
	x.e.catalog.mu.Lock()
	defer x.e.catalog.mu.Unlock()
	// If the disk has failed meanwhile, notifyFailure may have listed the open logs already, and would never tell this one.
	if err := x.e.Err(); err != nil {
		return err
	}
	x.e.catalog.logs[l.name] = l
	x.e.catalog.known[x.s.ID] = x.s
	return nil
}

// loader opens a recovered log's segments and rebuilds its state: from the snapshot and the seals where they are valid,
// and otherwise from the batch headers. Recovery has decided where the log begins and ends, so the loader only checks
// the contents of the segments against their seals and the checkpoint. It removes no record. The log is not published yet.
type loader struct {
	l *Log
	s commit.LogState
	// snapshot is the newest valid snapshot, or nil. The batches that it covers need no replay.
	snapshot *logstate.Snapshot
	// missingAborted is true if neither a seal nor the snapshot has the aborted transactions of a segment that the
	// snapshot covers. The loader must then replay the transactions of the whole log.
	missingAborted bool
	rebuilder      logstate.Rebuilder
	// damaged holds the sealed segments whose .log does not match the seal. Only a replicated log opens with any.
	damaged []*logSegment
}

// loadNew opens the segment of a newly created log.
func (x *loader) loadNew() error {
	if err := x.l.e.checkSegmentLimit(x.l.opts().Reserve); err != nil {
		return err
	}
	seg, err := x.l.dir.Open(0, x.l.opts().IndexIntervalBytes)
	if err == nil {
		x.l.segments.list = []*logSegment{newLogSegment(x.l, seg)}
		x.l.segments.list[0].linked.Store(true) // logdir.Make has synced the directory.
	}
	return err
}

// loadExisting opens an existing log.
func (x *loader) loadExisting() error {
	l := x.l
	if err := l.dir.Recover(); err != nil {
		return err
	}
	if err := x.segments(); err != nil {
		return err
	}
	l.state = x.rebuilder.State
	l.state.Epochs.TrimTo(l.core.Start)

	// Quarantine the corrupt ranges of the damaged segments before anything can read them.
	for _, p := range x.damaged {
		if err := (verifier{l: l}).batches(p); err != nil {
			return err
		}
	}
	return nil
}

// segments opens and replays the segments in order, and checks that none is missing.
func (x *loader) segments() error {
	bases, err := x.liveSegments()
	if err != nil {
		return err
	}
	if err := x.loadSnapshot(bases); err != nil {
		return err
	}

	// Each segment must begin where the previous one ends. A compacted log may have offset gaps, so there only the
	// previous segment's seal reveals a missing segment.
	next := bases[0]
	for i, base := range bases {
		switch {
		case base < next:
			return fmt.Errorf("%w: log %s: segment %s begins before the previous one ends (%d)", ErrCorrupt, x.l.name,
				segment.Name(base), next)
		case base > next && !x.s.Compacted:
			return fmt.Errorf("%w: log %s: the segment that begins at offset %d is missing; restore it from a backup",
				ErrCorrupt, x.l.name, next)
		}
		if end := x.sealedEnd(); end != batch.NoOffset && base != end {
			return fmt.Errorf("%w: log %s: segment %s is missing, although the previous segment's seal names it; restore it from a backup",
				ErrCorrupt, x.l.name, segment.Name(end))
		}
		next, err = x.segment(base, i == len(bases)-1)
		if err != nil {
			return err
		}
	}

	if x.missingAborted {
		if err := x.rebuildTransactions(); err != nil {
			return err
		}
	}

	// The batches of a compacted log may end below the log's end, if it was truncated in an offset gap.
	if next > x.s.End || (next < x.s.End && !x.s.Compacted) {
		return fmt.Errorf("%w: log %s ends at offset %d, the checkpoint says %d", ErrCorrupt, x.l.name, next, x.s.End)
	}
	return x.checkPrefixSums()
}

// liveSegments lists the log's segments. Trimmed ones are deleted only after the next checkpoint, because the
// checkpoint on disk may still name them.
func (x *loader) liveSegments() ([]batch.Offset, error) {
	bases, err := x.l.dir.Segments()
	if err != nil {
		return nil, err
	}
	for len(bases) > 1 && bases[1] <= x.s.Start {
		seg, err := x.l.dir.Open(bases[0], x.l.opts().IndexIntervalBytes)
		if err != nil {
			return nil, err
		}
		x.l.ckpt.obsolete = append(x.l.ckpt.obsolete, seg)
		// The following segment may not be durable yet. The checkpoint must sync the directory before this one is deleted.
		x.l.ckpt.dirDirty = true
		x.l.ckpt.startStale = true
		bases = bases[1:]
	}
	if len(bases) == 0 {
		return nil, fmt.Errorf("%w: log %s has no segment files in %s", ErrCorrupt, x.l.name, x.l.dir.Path)
	}
	return bases, nil
}

// loadSnapshot starts from the newest snapshot that matches the log. The snapshot may end in an obsolete segment.
func (x *loader) loadSnapshot(bases []batch.Offset) error {
	existing := slices.Clone(bases)
	for _, seg := range x.l.ckpt.obsolete {
		existing = append(existing, seg.Base)
	}

	// Try the regular snapshot first. If that is unusable or ends in a trimmed segment, the start snapshot may be newer.
	for _, name := range []string{logstate.SnapshotFile, logstate.StartSnapshotFile} {
		r, err := x.l.ckpt.readSnapshot(name, x.s.Truncations, x.s.End)
		if err != nil {
			return err
		}
		if r == nil || r.Next < x.rebuilder.From || !slices.Contains(existing, r.Segment) {
			continue
		}

		// An unlogged log may have lost the snapshot's last batch in a crash, and then appended others in its place.
		seg, err := x.l.dir.Open(r.Segment, 0)
		if err != nil {
			return err
		}
		same, err := r.Matches(seg)
		_ = seg.Release() // read-only
		if err != nil {
			return err
		}
		if same {
			x.snapshot = r
			x.rebuilder = logstate.Rebuilder{State: r.State, From: r.Next}
		}
		if x.rebuilder.From >= bases[0] {
			break
		}
	}

	return x.replayObsolete(bases[0])
}

// readSnapshot reads a snapshot file. It returns nil unless the snapshot belongs to this log, has the given truncation
// count, and ends at or below end. The count does not matter for the start snapshot, because no truncation reaches
// below the first segment.
func (x *checkpointState) readSnapshot(name string, truncations uint32, end batch.Offset) (*logstate.Snapshot, error) {
	l := x.l
	r, err := logstate.Read(l.dir.FS, path.Join(l.dir.Path, name))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, logstate.ErrCorrupt):
		return nil, nil
	case err != nil:
		return nil, err
	case r.Log != l.id || (r.Truncations != truncations && name == logstate.SnapshotFile) || r.Next > end:
		return nil, nil
	}
	return r, nil
}

// replayObsolete replays the obsolete segments, which end at next, if no snapshot covers them. That happens if the
// power failed before the first checkpoint after a trim. If they are incomplete, a checkpoint was written without space
// for a snapshot, and the state starts empty.
func (x *loader) replayObsolete(next batch.Offset) error {
	obsolete := x.l.ckpt.obsolete
	for i, seg := range obsolete {
		end := next
		if i+1 < len(obsolete) {
			end = obsolete[i+1].Base
		}
		if end <= x.rebuilder.From {
			continue
		}

		size, err := seg.FileSize()
		if err != nil {
			return err
		}
		at := seg.Base
		err = logstate.Walk(seg, size, end, func(h batch.Batch) error {
			at = h.NextOffset()
			return x.rebuilder.Replay(h, nil)
		})

		// Invalid bytes after the last batch are the padding of a direct write.
		if errors.Is(err, ErrCorrupt) && at == end {
			continue
		}
		// These segments hold only trimmed records, so missing batches do not make the log corrupt.
		if errors.Is(err, ErrCorrupt) || (err == nil && at < end && !x.s.Compacted) {
			x.snapshot = nil
			x.rebuilder = logstate.Rebuilder{}
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sealedEnd returns the base offset of the next segment according to the last loaded segment's seal, or NoOffset.
func (x *loader) sealedEnd() batch.Offset {
	if n := len(x.l.segments.list); n > 0 {
		return x.l.segments.list[n-1].seg.End()
	}
	return batch.NoOffset
}

// segment opens one segment, and replays the headers and markers of its batches beyond the snapshot.
func (x *loader) segment(base batch.Offset, last bool) (next batch.Offset, err error) {
	p, err := x.open(base, last)
	if err != nil {
		return 0, err
	}
	x.l.segments.list = append(x.l.segments.list, p)

	// The bytes that must be read here count towards the next snapshot, which spares the next start from reading them.
	size := p.seg.Size()
	if p.seg.Sealed() {
		next = p.seg.Next()
		if next > x.rebuilder.From {
			x.l.ckpt.sinceSnapshot += size
			// The state of producers and transactions must not come from corrupt headers.
			if slices.Contains(x.damaged, p) {
				return 0, asCorrupt(p.seg.Sums().Explain(segment.ErrCorrupt, 0, size))
			}
			err = logstate.Walk(p.seg, size, next, func(h batch.Batch) error { return x.rebuilder.Replay(h, nil) })
		}
	} else {
		size, err = p.seg.FileSize()
		if err != nil {
			return 0, err
		}
		x.l.ckpt.sinceSnapshot += size - p.seg.Size()
		next, err = x.scan(p, size)
	}

	p.writtenBack = size
	if size > 0 {
		p.initAge()
	}
	if last {
		x.l.segments.tail = size
		p.seg.SetAllocated(size)
	}
	return next, err
}

// open opens a segment by its seal if it has one. The last segment is always opened unsealed.
func (x *loader) open(base batch.Offset, last bool) (*logSegment, error) {
	if err := x.l.e.checkSegmentLimit(x.l.opts().Reserve); err != nil {
		return nil, err
	}

	if last {
		// The last segment becomes the active one, and appends would invalidate a seal.
		if err := x.l.dir.Unseal(base); err != nil {
			return nil, err
		}
	} else {
		seg, err := x.l.dir.OpenSealed(base, x.l.id)
		// A replicated log opens even with a damaged segment, because another replica can repair that.
		if x.l.replica.replicated && (errors.Is(err, segment.ErrCorrupt) || disk.IsUnreadable(err)) {
			if seg, err := x.l.dir.OpenDamaged(base, x.l.id); err == nil {
				x.damaged = append(x.damaged, newLogSegment(x.l, seg))
				return x.damaged[len(x.damaged)-1], nil
			}
		}
		if err == nil {
			return newLogSegment(x.l, seg), nil
		}
		if !errors.Is(err, segment.ErrUnsealed) {
			return nil, logstate.AsCorrupt(err)
		}
	}

	// The segment has no seal. If the snapshot ends in it, the snapshot supplies its index up to that point.
	seg, err := x.l.dir.Open(base, x.l.opts().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}
	p := newLogSegment(x.l, seg)
	if r := x.snapshot; r != nil && base == r.Segment {
		// The snapshot has been parsed before, so an error here is a bug.
		if err := r.Restore(seg); err != nil {
			return nil, errors.Join(err, seg.Release())
		}
		p.lastPos, p.lastCRC = r.LastPos, r.LastCRC
		restored := r.RestoreAborted(seg)
		x.missingAborted = x.missingAborted || !restored
	}
	return p, nil
}

// scan reads the headers of a segment that has no seal.
func (x *loader) scan(p *logSegment, size int64) (next batch.Offset, err error) {
	var replayErr error
	markers := false
	next, err = p.seg.Scan(size, func(h batch.Batch) {
		markers = markers || h.Control()
		p.noteLast(h)
		if replayErr == nil {
			replayErr = x.rebuilder.Replay(h, p.seg.Aborted())
		}
	})

	// The rebuilder skips the batches that the snapshot covers, so their aborted transactions must come from the snapshot.
	// loader.open has restored those of the segment in which the snapshot ends.
	if r := x.snapshot; r != nil && p.seg.Base < r.Next && p.seg.Base != r.Segment {
		restored := r.RestoreAborted(p.seg)
		if !restored && markers {
			x.missingAborted = true
		}
	}
	return next, logstate.AsCorrupt(errors.Join(err, replayErr))
}

// rebuildTransactions rebuilds all transaction state from the batches. Errors: ErrCorrupt, I/O errors.
func (x *loader) rebuildTransactions() error {
	x.rebuilder.Txns = txn.Table{}
	for _, p := range x.l.segments.list {
		// A sealed segment already has its index of aborted transactions.
		var into *txn.Index
		if !p.seg.Sealed() {
			into = p.seg.Aborted()
			*into = txn.Index{}
		}
		err := logstate.Walk(p.seg, p.seg.Size(), p.seg.Next(), func(h batch.Batch) error { return x.rebuilder.ReplayTransaction(h, into) })
		if err != nil {
			return fmt.Errorf("log %s: %w", x.l.name, err)
		}
	}
	return nil
}

// checkPrefixSums compares the batch offsets, lengths and epochs, which no CRC covers until a segment is sealed, with
// the checkpoint's prefix sums. It skips a segment that was empty at the checkpoint in a compacted log, because
// compaction may since have merged the following segments into it.
func (x *loader) checkPrefixSums() error {
	for _, p := range x.l.segments.list {
		i := slices.IndexFunc(x.s.Rolled, func(c commit.Chain) bool { return c.Base == p.seg.Base })
		if i >= 0 && !p.seg.Sealed() && p.seg.PrefixSum() != x.s.Rolled[i].Prefix && (x.s.Rolled[i].Prefix != 0 || !x.s.Compacted) {
			return fmt.Errorf("%w: log %s: the header checksum of segment %s is %08x, the checkpoint says %08x; restore it from a backup",
				ErrCorrupt, x.l.name, segment.Name(p.seg.Base), p.seg.PrefixSum(), x.s.Rolled[i].Prefix)
		}
		if p.seg.Base == x.s.Segment && (p.seg.Size() != x.s.Position || p.seg.PrefixSum() != x.s.Prefix) {
			return fmt.Errorf("%w: log %s: segment %s has %d bytes of batches and header checksum %08x, the checkpoint says %d and %08x; restore it from a backup",
				ErrCorrupt, x.l.name, segment.Name(x.s.Segment), p.seg.Size(), p.seg.PrefixSum(), x.s.Position, x.s.Prefix)
		}
	}
	return nil
}
