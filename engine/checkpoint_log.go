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

// This file is one log's part of a checkpoint (checkpoint.go). capture returns the log's entry in the checkpoint file,
// and the work to do before and after that file is written.
//
// The rest of the file makes the log's two snapshots (internal/logstate). The start snapshot keeps the producer state of
// deleted segments, which nothing else records, so it is written before they are deleted. The state snapshot spares
// a start from reading the segments below it, and may be skipped.

// checkpointState holds what a checkpoint records about a log besides its offsets, and the log's work for the next
// checkpoint. The log's lock guards it.
type checkpointState struct {
	l           *Log
	lsn         commit.LSN   // the LSN of the last frame whose batches are written to the segments
	truncations uint32       // the number of Truncate calls
	trimLSN     commit.LSN   // the LSN of the last trim in this run
	trimTarget  batch.Offset // the start offset of the last queued trim
	compacted   bool         // the log may have offset gaps
	gaps        bool         // a checkpoint has recorded the compacted flag, so a follower may accept gaps
	cleaned     batch.Offset // where the last compaction ended
	initialSync uint32       // see commit.LogState.InitialSync
	unlogging   bool         // batches may bypass the commit log after the next checkpoint
	placing     atomic.Bool  // the commit log has announced that batches may be placed (write_place.go)
	truncating  bool         // Truncate has not yet removed the bytes beyond the end

	// dirDirty is set if the log's directory has unsynced entries.
	dirDirty bool
	// startStale is set if the start snapshot must be rewritten.
	startStale bool
	// obsolete holds segments that have left the log, but that the checkpoint on disk may refer to. The next checkpoint
	// moves them to deletable, and deleteSegments then deletes their files.
	obsolete  []*segment.Segment
	deletable []*segment.Segment

	// sinceSnapshot counts the bytes written since the last state snapshot.
	sinceSnapshot int64
	// The next state snapshot is a draft until its batches are written, and then completed until they are committed.
	draft     snapshotDraft
	completed completedSnapshot
}

// checkpointWork is what a checkpoint must do for one log.
type checkpointWork struct {
	log *Log

	// Before the checkpoint file is written, the dirty segments are synced, the start snapshot is written unless it is
	// nil, and the directory is synced if dirDirty is set. capture has acquired the dirty segments.
	dirty         []*logSegment
	startSnapshot []byte
	dirDirty      bool

	// Afterwards, the obsolete segments are deleted, and the state snapshot is written unless it is nil.
	obsolete []*segment.Segment
	snapshot []byte

	// since is the log's sinceSnapshot at the capture, which requeue restores.
	since int64
}

// capture returns the log's entry for a checkpoint, and the work needed to make that entry durable.
func (x *checkpointState) capture(snapshots *snapshotBudget) (s commit.LogState, d checkpointWork) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()

	// The entry ends with what is written to the segments. Recovery replays later batches from the commit log.
	s = commit.LogState{
		ID: l.id, Name: l.name, Start: l.core.Start, End: l.core.Written, LSN: x.lsn, Truncations: x.truncations,
		Unlogged: l.opts().Durability != Fsync || x.unlogging, Truncating: x.truncating,
		Compacted: x.compacted, Cleaned: x.cleaned, InitialSync: x.initialSync, Placing: x.placing.Load(),
	}

	// The checkpoint takes over the log's outstanding work. If it fails, requeue hands the work back.
	d = checkpointWork{log: l, dirDirty: x.dirDirty, obsolete: x.obsolete, since: x.sinceSnapshot}
	d.snapshot = x.snapshot(snapshots)
	if x.startStale {
		d.startSnapshot = x.startSnapshot()
		d.dirDirty = true
	}
	x.dirDirty = false
	x.startStale = false
	x.obsolete = nil

	// The entry names the last segment that has batches or is an anchor, or else the first. For each earlier segment
	// that is not sealed yet, it also keeps the checksum of the batch headers, which no other file stores.
	var last *logSegment
	for i, p := range l.segments.list {
		if i == 0 || p.seg.Size() > 0 || p.anchor {
			if last != nil && !last.seg.Sealed() {
				s.Rolled = append(s.Rolled, commit.Chain{Base: s.Segment, Prefix: s.Prefix})
			}
			last = p
			s.Segment = p.seg.Base
			s.Position = p.seg.Size()
			s.Prefix = p.seg.PrefixSum()
		}
		if p.dirty {
			p.seg.Acquire()
			d.dirty = append(d.dirty, p)
			p.dirty = false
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
	l.ckpt.dirDirty = l.ckpt.dirDirty || d.dirDirty
	l.ckpt.startStale = l.ckpt.startStale || d.startSnapshot != nil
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

	// If the log has been dropped meanwhile, the files are deleted with its directory.
	if !open {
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
	if errors.Is(err, fs.ErrNotExist) { // The log has been dropped meanwhile.
		return nil
	}
	err = l.e.vol.Classify(err)
	if !fault.Transient(err) {
		return err
	}

	l.mu.Lock()
	l.ckpt.startStale = true
	l.mu.Unlock()
	return nil
}

// snapshot returns the state snapshot that a checkpoint should write, or nil if none is due or ready. The caller holds
// mu.
func (x *checkpointState) snapshot(budget *snapshotBudget) []byte {
	l := x.l
	switch {
	case x.completed.data != nil:
		return x.takeCompleted()
	case !budget.take(x.sinceSnapshot):
		return nil
	case l.core.Written == l.core.Next:
		// All batches are in the segments, so the producer state matches them.
		x.completed = completedSnapshot{l.core.Next, l.segments.list[len(l.segments.list)-1].snapshot(l.state.EncodeProducers())}
		return x.takeCompleted()
	case x.draft.at <= l.core.Written:
		// The producer state includes pending batches, which a crash could lose, and no draft is waiting. markWritten
		// completes this one when those batches are written.
		x.draft = snapshotDraft{l.core.Next, l.state.EncodeProducers()}
	}
	return nil
}

// snapshotBudget decides which logs get a snapshot from one checkpoint. Logs of equal load become due together, and
// creating hundreds of files at once stalls the flushes.
type snapshotBudget struct {
	all   bool // every log that has grown gets one, for a clean shutdown
	taken int
}

// take reports whether a log gets a snapshot, given the bytes that it has grown since its last one.
func (b *snapshotBudget) take(grown int64) bool {
	due := grown >= snapshotBytes && b.taken < snapshotsPerCheckpoint
	if due || grown >= overdueSnapshotBytes || (b.all && grown > 0) {
		b.taken++
		return true
	}
	return false
}

// snapshotDraft is the first half of a snapshot of a log that is never idle. It holds the producer and transaction state
// of the batches below the offset at. The segment state is added when exactly those batches are written.
type snapshotDraft struct {
	at        batch.Offset
	producers []byte
}

// completedSnapshot is an encoded snapshot of the log below the offset at. It is written only once those records are
// committed, so that the snapshot on disk is always below any truncation point. Otherwise Truncate would have to read
// every batch header.
type completedSnapshot struct {
	at   batch.Offset
	data []byte
}

// snapshot encodes the state of a log that is written up to the end of p, given its encoded producer state at that
// point. The caller holds the log's lock.
func (p *logSegment) snapshot(producers []byte) []byte {
	l := p.log
	l.ckpt.sinceSnapshot = 0
	l.ckpt.draft = snapshotDraft{}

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
	_ = x.writeSnapshot(b) // Any error is a disk failure, which the volume has already reported.
}

// writeSnapshot writes a state snapshot. It skips the snapshot if a resource is exhausted or the log was dropped.
func (x *checkpointState) writeSnapshot(b []byte) error {
	l := x.l
	if b == nil || !l.locks.lock(core.SnapshotLock) {
		return nil
	}
	defer l.locks.unlock(core.SnapshotLock)

	err := l.e.vol.Classify(logstate.Write(l.dir.FS, path.Join(l.dir.Path, logstate.SnapshotFile), b))
	if err != nil && !fault.Transient(err) {
		return err
	}
	return nil
}
