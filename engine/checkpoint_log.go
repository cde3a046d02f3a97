package engine

import (
	"errors"
	"io/fs"
	"path"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
)

// checkpointState holds what a checkpoint records about a log besides its offsets, and the log's work for the next
// checkpoint. The log's lock guards it.
type checkpointState struct {
	l           *Log
	lsn         commit.LSN   // of the last frame that is written to the segments
	truncations uint32       // number of Truncate calls
	trimLSN     commit.LSN   // of the last trim in this run
	trimTarget  batch.Offset // start offset of the last queued trim
	compacted   bool         // the log may have offset gaps
	gaps        bool         // a checkpoint has recorded compacted
	cleaned     batch.Offset // where the last compaction ended
	initialSync uint32       // see commit.LogState.InitialSync
	unlogging   bool         // batches may bypass the commit log after the next checkpoint
	placing     atomic.Bool  // the commit log has announced that batches may be placed (write_place.go)
	truncating  bool         // Truncate has not yet removed the bytes beyond the end

	dirDirty      bool               // the directory has unsynced entries
	startStale    bool               // the start snapshot must be rewritten
	obsolete      []*segment.Segment // removed from the log; deletable after the next checkpoint
	deletable     []*segment.Segment // their files may be deleted now
	sinceSnapshot int64              // bytes written since the last snapshot
	draft         snapshotDraft      // of the next snapshot
	completed     completedSnapshot  // the latest snapshot, held until all its records are committed
}

// checkpointWork is what a checkpoint must do for one log before and after the checkpoint file is written.
type checkpointWork struct {
	log           *Log
	dirty         []*logSegment      // sync before; acquired
	dirDirty      bool               // sync the directory before
	obsolete      []*segment.Segment // delete after
	startSnapshot []byte             // write before; nil if the existing one is valid
	snapshot      []byte             // write after, if not nil
	since         int64              // bytes written since the previous snapshot
}

// capture returns the log's entry for a checkpoint, and the work needed to make that entry durable.
func (x *checkpointState) capture(snapshots *snapshotBudget) (s commit.LogState, d checkpointWork) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	s = commit.LogState{
		ID: l.id, Name: l.name, Start: l.core.Start, End: l.core.Written, LSN: x.lsn, Truncations: x.truncations,
		Unlogged: l.opts().Durability != Fsync || x.unlogging, Truncating: x.truncating,
		Compacted: x.compacted, Cleaned: x.cleaned, InitialSync: x.initialSync, Placing: x.placing.Load(),
	}
	d = checkpointWork{log: l, dirDirty: x.dirDirty, obsolete: x.obsolete, since: x.sinceSnapshot}
	d.snapshot = x.snapshot(snapshots)
	if x.startStale {
		d.startSnapshot, d.dirDirty = x.startSnapshot(), true
	}
	x.dirDirty, x.startStale, x.obsolete = false, false, nil
	var last *logSegment
	for i, p := range l.segments.list {
		if i == 0 || p.seg.Size() > 0 || p.anchor {
			if last != nil && !last.seg.Sealed() {
				s.Rolled = append(s.Rolled, commit.Chain{Base: s.Segment, Prefix: s.Prefix})
			}
			last = p
			s.Segment, s.Position, s.Prefix = p.seg.Base, p.seg.Size(), p.seg.PrefixSum()
		}
		if p.dirty {
			p.seg.Acquire()
			d.dirty, p.dirty = append(d.dirty, p), false
		}
	}
	return s, d
}

// requeue passes the work of a failed checkpoint to the next one.
func (d *checkpointWork) requeue() {
	l := d.log
	l.ckpt.markObsolete(d.obsolete)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ckpt.dirDirty, l.ckpt.startStale = l.ckpt.dirDirty || d.dirDirty, l.ckpt.startStale || d.startSnapshot != nil
	if d.snapshot != nil {
		l.ckpt.sinceSnapshot += d.since
	}
	for _, p := range d.dirty {
		p.dirty = true
	}
}

// deleteObsolete starts to delete the segments that the checkpoint, which must be durable, no longer refers to.
func (d *checkpointWork) deleteObsolete() {
	l := d.log
	if len(d.obsolete) == 0 {
		return
	}
	l.mu.Lock()
	open := len(l.segments.list) > 0
	if open {
		l.ckpt.deletable = append(l.ckpt.deletable, d.obsolete...)
		l.tasks.requestLocked(taskDelete)
	}
	l.mu.Unlock()
	if !open { // dropped meanwhile; the files are deleted with the directory
		segment.ReleaseAll(d.obsolete)
	}
}

// startSnapshot encodes the producer state below the first segment. Producers may retry batches from deleted segments,
// and no remaining batch records them. The caller holds mu.
func (x *checkpointState) startSnapshot() []byte {
	l := x.l
	if len(l.segments.list) == 0 {
		return nil
	}
	base := l.segments.list[0].seg.Base
	was := logstate.State{Producers: l.state.Producers.Below(base)}
	at := logstate.Point{Log: l.id, Truncations: x.truncations, Segment: base, Next: base, LastPos: -1}
	return l.state.Encode(at, was.EncodeProducers(), []*segment.Segment{segment.Blank(base, l.opts().IndexIntervalBytes)})
}

// writeStartSnapshot writes the start snapshot, which is durable once the directory is synced. On a full disk, segments
// are deleted without it, which frees space, and the next checkpoint retries.
func (d *checkpointWork) writeStartSnapshot() error {
	if d.startSnapshot == nil {
		return nil
	}
	l := d.log
	err := disk.ReplaceFile(l.dir.FS, path.Join(l.dir.Path, logstate.StartSnapshotFile), d.startSnapshot)
	if errors.Is(err, fs.ErrNotExist) { // dropped meanwhile
		return nil
	}
	if err = l.e.vol.Classify(err); !fault.Transient(err) {
		return err
	}
	l.mu.Lock()
	l.ckpt.startStale = true
	l.mu.Unlock()
	return nil
}

// snapshot encodes the log's state. It returns nil if little has changed. If the producer state is ahead of the written
// batches, which a crash could lose, it starts a draft and returns nil. The caller holds mu.
func (x *checkpointState) snapshot(budget *snapshotBudget) []byte {
	l := x.l
	switch {
	case x.completed.data != nil:
		return x.takeCompleted()
	case !budget.take(x.sinceSnapshot):
		return nil
	case l.core.Written == l.core.Next:
		x.completed = completedSnapshot{l.core.Next, l.segments.list[len(l.segments.list)-1].snapshot(l.state.EncodeProducers())}
		return x.takeCompleted()
	case x.draft.at <= l.core.Written:
		x.draft = snapshotDraft{l.core.Next, l.state.EncodeProducers()}
	}
	return nil
}

// snapshotBudget decides which logs get a snapshot from one checkpoint. Logs of equal load become due together, and
// creating hundreds of files at once stalls the flushes.
type snapshotBudget struct {
	all   bool // for a clean shutdown
	taken int
}

// take reports whether a log gets a snapshot, given the bytes that it has grown since its last one.
func (b *snapshotBudget) take(grown int64) bool {
	due := grown >= snapshotBytes && b.taken < snapshotsPerCheckpoint
	if due || grown >= overdueSnapshotBytes || b.all && grown > 0 {
		b.taken++
		return true
	}
	return false
}

// snapshotDraft is the first half of a snapshot of a log that is never idle: the producer and transaction state when
// all offsets below at were assigned. The segment state is added when exactly those batches are written.
type snapshotDraft struct {
	at        batch.Offset
	producers []byte
}

// completedSnapshot is an encoded snapshot of the log below at. It is written only once at is committed, so that the
// snapshot on disk is always below any truncation point. Otherwise Truncate would have to read every batch header.
type completedSnapshot struct {
	at   batch.Offset
	data []byte
}

// snapshot encodes the state of a log that is written up to the end of p, given its encoded producer state at that
// point. The caller holds the log's lock.
func (p *logSegment) snapshot(producers []byte) []byte {
	l := p.log
	l.ckpt.sinceSnapshot, l.ckpt.draft = 0, snapshotDraft{}
	var unsealed []*segment.Segment
	for _, q := range l.segments.list {
		if !q.seg.Sealed() {
			unsealed = append(unsealed, q.seg)
		}
		if q == p {
			break
		}
	}
	at := logstate.Point{
		Log: l.id, Truncations: l.ckpt.truncations, Segment: p.seg.Base, Position: p.seg.Size(), Next: p.seg.Next(),
		LastPos: p.lastPos, LastCRC: p.lastCRC,
	}
	return l.state.Encode(at, producers, unsealed)
}

// takeCompleted returns the completed snapshot if it may be written now. The caller holds mu.
func (x *checkpointState) takeCompleted() (b []byte) {
	if b = x.completed.data; b == nil || x.completed.at > x.l.replica.ceiling(&x.l.core) {
		return nil
	}
	x.completed = completedSnapshot{}
	return b
}

// writeCompleted writes the latest completed snapshot, if its records are committed.
func (x *checkpointState) writeCompleted() {
	l := x.l
	l.mu.Lock()
	b := x.takeCompleted()
	l.mu.Unlock()
	_ = x.writeSnapshot(b) // a disk failure, which the volume has already reported
}

// writeSnapshot writes a state snapshot. It skips the snapshot if a resource is exhausted or the log was dropped.
func (x *checkpointState) writeSnapshot(b []byte) error {
	l := x.l
	if b == nil || !l.locks.lock(core.SnapshotLock) {
		return nil
	}
	defer l.locks.unlock(core.SnapshotLock)
	if err := l.e.vol.Classify(logstate.Write(l.dir.FS, path.Join(l.dir.Path, logstate.SnapshotFile), b)); err != nil &&
		!fault.Transient(err) {
		return err
	}
	return nil
}
