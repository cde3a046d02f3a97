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
		err = x.e.names.WithDiskSlot(load.loadExisting)
	} else {
		err = x.e.names.WithDiskSlot(load.loadNew)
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
	if err := x.e.names.WithDiskSlot(func() error { return l.loadErased(exists) }); err != nil {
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
	err := e.names.WithDiskSlot(func() error {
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

// loader opens a recovered log's segments and rebuilds its state: from the snapshot and the seals where they are valid,
// and otherwise from the batch headers. Recovery has settled where the log begins and ends, so the loader only checks
// the contents of the segments against their seals and the checkpoint. It removes no record. The log is not published yet.
type loader struct {
	l              *Log
	s              commit.LogState
	snapshot       *logstate.Snapshot // batches below it need not be read; nil if there is no valid one
	missingAborted bool               // a segment with markers has no seal and is not in the snapshot
	rebuilder      logstate.Rebuilder
	damaged        []*logSegment // sealed segments whose .log does not match the seal; only in a replicated log
}

// loadNew opens the segment of a newly created log.
func (x *loader) loadNew() error {
	if err := x.l.e.checkSegmentLimit(x.l.opts().Reserve); err != nil {
		return err
	}
	seg, err := x.l.dir.Open(0, x.l.opts().IndexIntervalBytes)
	if err == nil {
		x.l.segments.list = []*logSegment{newLogSegment(x.l, seg)}
		x.l.segments.list[0].linked.Store(true) // logdir.Make has synced the directory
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
	for _, p := range x.damaged {
		if err := (verifier{l: l}).batches(p); err != nil {
			return err
		}
	}
	return nil
}

func (x *loader) segments() error {
	bases, err := x.liveSegments()
	if err != nil {
		return err
	}
	if err := x.loadSnapshot(bases); err != nil {
		return err
	}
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
		if next, err = x.segment(base, i == len(bases)-1); err != nil {
			return err
		}
	}
	if x.missingAborted {
		if err := x.rebuildTransactions(); err != nil {
			return err
		}
	}
	if next > x.s.End || next < x.s.End && !x.s.Compacted { // a compacted log may have been truncated in a gap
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
		x.l.ckpt.dirDirty = true // the following segment may be new, too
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
	for _, name := range []string{logstate.SnapshotFile, logstate.StartSnapshotFile} {
		r, err := x.l.ckpt.readSnapshot(name, x.s.Truncations, x.s.End)
		if err != nil {
			return err
		}
		if r == nil || r.Next < x.rebuilder.From || !slices.Contains(existing, r.Segment) {
			continue
		}
		seg, err := x.l.dir.Open(r.Segment, 0)
		if err != nil {
			return err
		}
		same, err := r.Matches(seg)
		if _ = seg.Release(); err != nil { // read-only
			return err
		}
		if same {
			x.snapshot, x.rebuilder = r, logstate.Rebuilder{State: r.State, From: r.Next}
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
	case r.Log != l.id || r.Truncations != truncations && name == logstate.SnapshotFile || r.Next > end:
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
		if errors.Is(err, ErrCorrupt) && at == end { // only padding is left
			continue
		}
		if errors.Is(err, ErrCorrupt) || err == nil && at < end && !x.s.Compacted {
			x.snapshot, x.rebuilder = nil, logstate.Rebuilder{}
			return nil
		} else if err != nil {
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
	size := p.seg.Size()
	if p.seg.Sealed() {
		if next = p.seg.Next(); next > x.rebuilder.From {
			x.l.ckpt.sinceSnapshot += size     // a new snapshot saves reading it again
			if slices.Contains(x.damaged, p) { // the producers and transactions must not come from corrupt headers
				return 0, asCorrupt(p.seg.Sums().Explain(segment.ErrCorrupt, 0, size))
			}
			err = logstate.Walk(p.seg, size, next, func(h batch.Batch) error { return x.rebuilder.Replay(h, nil) })
		}
	} else {
		if size, err = p.seg.FileSize(); err != nil {
			return 0, err
		}
		x.l.ckpt.sinceSnapshot += size - p.seg.Size() // likewise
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
	if !last {
		seg, err := x.l.dir.OpenSealed(base, x.l.id)
		if x.l.replica.replicated && (errors.Is(err, segment.ErrCorrupt) || disk.IsUnreadable(err)) {
			if seg, err := x.l.dir.OpenDamaged(base, x.l.id); err == nil { // another replica can repair it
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
	} else if err := x.l.dir.Unseal(base); err != nil { // it becomes the active segment
		return nil, err
	}
	seg, err := x.l.dir.Open(base, x.l.opts().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}
	p := newLogSegment(x.l, seg)
	if r := x.snapshot; r != nil && base == r.Segment {
		if err := r.Restore(seg); err != nil { // it was parsed before, so this is a bug
			return nil, errors.Join(err, seg.Release())
		}
		p.lastPos, p.lastCRC = r.LastPos, r.LastCRC
		x.missingAborted = !r.RestoreAborted(seg) || x.missingAborted
	}
	return p, nil
}

// scan reads the headers of a segment that has no seal.
func (x *loader) scan(p *logSegment, size int64) (next batch.Offset, err error) {
	var bad error
	markers := false
	next, err = p.seg.Scan(size, func(h batch.Batch) {
		markers = markers || h.Control()
		if p.noteLast(h); bad == nil {
			bad = x.rebuilder.Replay(h, p.seg.Aborted())
		}
	})
	if r := x.snapshot; r != nil && p.seg.Base < r.Next && p.seg.Base != r.Segment && !r.RestoreAborted(p.seg) && markers {
		x.missingAborted = true
	}
	return next, logstate.AsCorrupt(errors.Join(err, bad))
}

// rebuildTransactions rebuilds all transaction state from the batches. Errors: ErrCorrupt, I/O errors.
func (x *loader) rebuildTransactions() error {
	x.rebuilder.Txns = txn.Table{}
	for _, p := range x.l.segments.list {
		var into *txn.Index // nil for a sealed segment, which has its index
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
