package engine

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/volume"
)

// This file holds a log's replication state, and the operations by which records pass between replicas, in this order:
// fencing a replaced leader, receiving batches as a follower, and restarting a log at an offset.

// replicaState is a log's replication state.
type replicaState struct {
	// replicated is LogOptions.Replicated, and never changes.
	replicated bool
	// fence is the lowest leader epoch that may append. It is stored under the log's mutex.
	fence atomic.Int32
	// leads is set by SetLeader. Retention applies to a replicated log only while it leads.
	leads atomic.Bool
	// follows is true if the last batch came from a leader, and not from a producer.
	follows atomic.Bool
	// catchingUp is true while the replica is outside the ISR (SetCatchingUp).
	catchingUp atomic.Bool
	// replicatedEnd is the offset below which every replica has the log (SetReplicatedEnd).
	replicatedEnd atomic.Int64
	// high is the high watermark. The records below it are committed.
	high atomic.Int64
	// uploaded is the offset below which the records have a copy in tiered storage (SetUploaded).
	uploaded atomic.Int64

	// unconfirmed is the end of the records that may have been acknowledged although the high watermark does not show it
	// (Engine.MarkUnconfirmed). The log's mutex guards it.
	unconfirmed batch.Offset

	holding holding

	// compactAhead lets compaction continue above uploaded (SetCompactAhead).
	compactAhead atomic.Bool
	// diverged is true while the log has the mark of Engine.MarkDiverged.
	diverged atomic.Bool
	// erased is nil if the log has no such record. It is stored under core.SnapshotLock.
	erased atomic.Pointer[Erased]
}

// ceiling returns the offset below which irreversible work is allowed: deletion, compaction and snapshots. The caller
// holds the log's lock.
func (x *replicaState) ceiling(ends *core.State) batch.Offset {
	if !x.replicated {
		return ends.Flushed
	}
	return min(batch.Offset(x.high.Load()), ends.Flushed)
}

// SetHighWatermark sets the high watermark, below which the log will never be truncated. Retention and compaction do
// not touch records above it. It only stores a number, and is needed only with LogOptions.Replicated.
func (l *Log) SetHighWatermark(high batch.Offset) { l.replica.high.Store(int64(high)) }

// SetCatchingUp sets whether this replica is outside the ISR, so that the batches that it receives may be old. If their
// timestamps agree, their producers do not count as recent. It only stores a flag.
func (l *Log) SetCatchingUp(on bool) { l.replica.catchingUp.Store(on) }

// SetLeader sets whether retention applies to this replica. A follower deletes only what its leader has deleted (Trim),
// and nothing by its own clock. A log with LogOptions.Replicated starts as a follower.
func (l *Log) SetLeader(on bool) { l.replica.leads.Store(on) }

// SetReplicatedEnd sets the offset below which every replica has the log; initially 0. Compaction keeps the tombstones and
// transaction markers from there on, because a replica that missed them would resurrect a deleted key or never end a
// transaction. It only stores a number. A decrease may lag by less than LogOptions.DeleteRetention.
func (l *Log) SetReplicatedEnd(end batch.Offset) { l.replica.replicatedEnd.Store(int64(end)) }

// Cleaned returns where the last compaction ended. Any record below it may have caused older ones to be removed.
func (l *Log) Cleaned() batch.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ckpt.cleaned
}

// Fence rejects all appends from leader epochs below epoch. That includes waiting appends that have no offset yet,
// which return at once even if the disk hangs. A lower epoch than before has no effect.
func (l *Log) Fence(epoch batch.Epoch) {
	l.mu.Lock()
	higher := int32(epoch) > l.replica.fence.Load()
	if higher {
		l.replica.fence.Store(int32(epoch))
		l.changed.Broadcast()
	}
	l.mu.Unlock()

	// Appends that wait for a committer must fail at once, even if the disk hangs.
	if higher {
		l.e.committer.WakeWaiters()
		l.e.unlogged.WakeWaiters()
	}
}

// checkFence returns ErrFencedLeader if the leader of an epoch has been replaced. The result stays valid while the
// caller holds the log's lock.
func (x *replicaState) checkFence(epoch batch.Epoch) error {
	if fence := batch.Epoch(x.fence.Load()); epoch < fence {
		return fmt.Errorf("%w: epoch %d, current epoch %d", ErrFencedLeader, epoch, fence)
	}
	return nil
}

// followerEpoch is above every leader epoch, so a follower is never fenced.
const followerEpoch = math.MaxInt32

// Receive appends a batch as it is in the leader's log. It keeps the offsets, epoch and timestamps, and does no
// producer checks. Compaction on the leader may have left an offset gap before the batch; the first gap waits for a
// checkpoint. The caller must have checked the CRC. Ownership and durability are as for Append. Errors:
// ErrOffsetOutOfRange if the batch starts below the log's end, ErrTooLarge, ErrFull, ErrResourceExhausted, ErrFailed,
// ErrClosed.
func (l *Log) Receive(b batch.Batch, own Owner) error {
	return l.ReceiveAsLeader(followerEpoch, b, own)
}

// ReceiveAsLeader is Receive for the leader of an epoch that copies batches unchanged from another log. It returns
// ErrFencedLeader once that leader is replaced.
func (l *Log) ReceiveAsLeader(epoch batch.Epoch, b batch.Batch, own Owner) error {
	if most := commit.MaxBatch(l.e.o.CommitFileBytes); int64(len(b)) > most || (b.Control() && len(b) > segment.MaxControl) {
		return fmt.Errorf("%w: %d bytes; the limit of %s is %d for a replicated batch, or %d for a control batch",
			ErrTooLarge, len(b), l.name, most, segment.MaxControl)
	}

	for {
		_, err := appendOp{l: l, via: l.committer(), epoch: epoch, verbatim: true}.run(b, own)
		switch {
		case err == errRerouted:
			// SetOptions has moved the log to the other committer, which the next attempt uses.
		case errors.Is(err, errGap):
			if err := l.prepareGap(b.BaseOffset()); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

// errGap means that the log must first be prepared for an offset gap. Nothing was appended.
var errGap = errors.New("offset gap")

// checkReceived checks that a received batch may come next. The caller holds mu. Errors: ErrOffsetOutOfRange, errGap.
func (a appendOp) checkReceived(b batch.Batch) error {
	l := a.l
	base, next := b.BaseOffset(), b.NextOffset()
	switch {
	case base < l.core.Next || next <= base:
		return fmt.Errorf("%w: received offsets [%d, %d), but the next offset is %d", ErrOffsetOutOfRange, base, next, l.core.Next)
	case base > l.core.Next && (!l.ckpt.gaps || int64(next-1-l.segments.list[len(l.segments.list)-1].seg.Base) > segment.MaxRelative):
		return errGap
	}
	return nil
}

// prepareGap prepares the log for a batch that starts above its end, after checkReceived has returned errGap. A batch may
// need two calls: one to allow gaps at all, and one to move the log's end.
func (l *Log) prepareGap(to batch.Offset) error {
	if err := l.ensureErased(); err != nil {
		return err
	}

	// Before the first gap, a checkpoint must record that the log may have gaps, or recovery would take one for
	// corruption. If that checkpoint fails, the log's records are unchanged and appends are not blocked.
	l.mu.Lock()
	first := !l.ckpt.gaps
	l.ckpt.compacted = true
	l.mu.Unlock()
	if first {
		if err := l.e.checkpoints.await(); err != nil {
			return err
		}
		l.mu.Lock()
		l.ckpt.gaps = true
		l.mu.Unlock()
		return nil
	}

	// Gaps are allowed already, so the batch's relative offset does not fit the active segment. The log's end moves to
	// the batch, where the next segment can then start.
	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err == nil {
		err = l.writePending()
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	if !l.core.Closed() && to > l.core.Next {
		l.core.Reset(l.core.Start, to)
	}
	l.mu.Unlock()

	// Reset blocks appends until a checkpoint has recorded the new end.
	if err := l.e.vol.Retry(l.locks.closed, l.e.checkpoints.await); err != nil {
		return err
	}
	l.mu.Lock()
	l.core.Checkpointed()
	end := l.core.Notified
	l.mu.Unlock()
	if l.opts().Observer != nil {
		l.opts().Observer.Flushed(end)
	}
	return nil
}

// TrimAsync is like Log.Trim, but does not wait until the trim is durable.
func (l *Log) TrimAsync(to batch.Offset) error {
	t := &trimOp{log: l, to: to, async: true}
	for {
		sent, written, err := t.send()
		if err != nil || sent || written {
			return err
		}
		// A log can start only at an offset that its segments have reached.
		if err := l.writePending(); err != nil {
			return err
		}
	}
}

// Restart durably empties the log and starts it at an offset. A replica needs this to start in the middle of a log, or
// when its leader's start is above its end. Like Truncate, it waits for appends in progress and for a checkpoint, and
// keeps a copy of unconfirmed records from that offset on. After an error the log is either unchanged or empty. Errors:
// ErrOffsetOutOfRange below 0, ErrFull, ErrResourceExhausted, ErrCorrupt, ErrFailed, ErrClosed.
func (l *Log) Restart(at batch.Offset) error { return l.RestartWith(at, nil) }

// RestartWith is Restart for a log that takes over its leader's producer state: a ProducerSnapshot, or nil if there is
// none. The state is durable together with the restart. A log that is empty at that offset already stays as it is.
// Errors: those of Restart, and ErrCorrupt for a malformed snapshot.
func (l *Log) RestartWith(at batch.Offset, snapshot []byte) error {
	return l.restart(followerEpoch, at, snapshot)
}

// RestartAsLeader is Restart for the leader of an epoch that copies batches from another log. It returns ErrFencedLeader
// once that leader is replaced, and ErrOffsetOutOfRange unless the log is empty.
func (l *Log) RestartAsLeader(epoch batch.Epoch, at batch.Offset) error {
	return l.restart(epoch, at, nil)
}

// restart empties the log and starts it at an offset, for the leader of an epoch or, with followerEpoch, for a follower.
// snapshot is the producer state below that offset, or nil.
func (l *Log) restart(epoch batch.Epoch, at batch.Offset, snapshot []byte) error {
	producers, err := parseProducers(snapshot)
	if err != nil {
		return err
	}
	if at < 0 {
		return fmt.Errorf("%w: %s cannot begin at %d", ErrOffsetOutOfRange, l.name, at)
	}

	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err != nil {
		return err
	}
	switch ends := l.ends(); {
	case ends.Closed():
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	case ends.Start == at && ends.Next == at:
		return nil
	case epoch != followerEpoch && ends.Next > ends.Start:
		return fmt.Errorf("%w: %s has offsets [%d, %d) already", ErrOffsetOutOfRange, l.name, ends.Start, ends.Next)
	}
	if err := l.replica.checkFence(epoch); err != nil {
		return err
	}

	// The unconfirmed records are copied from the segments, so the pending batches must be written there first.
	if err := l.writePending(); err != nil {
		return err
	}
	if err := a.keepUnconfirmed(at); err != nil {
		return err
	}

	// A segment is named for its base offset, so an existing file may have the name that the new segment needs. The log is
	// then first reduced to an empty first segment, which is the result already if it has that name.
	first, last, err := l.segments.ends()
	if err != nil {
		return err
	}
	if at <= last.seg.Base {
		if err := a.removeAllBatches(first, &producers); err != nil || at == first.seg.Base {
			return err
		}
		first, _, err = l.segments.ends()
		if err != nil {
			return err
		}
	}

	seg, err := a.create(at, volume.Checkpoint, true)
	if err != nil {
		return err
	}
	return a.replaceAll(truncation{l: l, segment: first, reopened: newLogSegment(l, seg), end: at, all: true}, &producers)
}

// ends returns the first and the last segment. Errors: ErrClosed.
func (x *segmentList) ends() (first, last *logSegment, err error) {
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	if len(x.list) == 0 {
		return nil, nil, fmt.Errorf("%w: %s", ErrClosed, x.l.name)
	}
	return x.list[0], x.list[len(x.list)-1], nil
}

// removeAllBatches reduces the log to an empty first segment, and deletes the files of all removed segments.
func (a exclusiveLock) removeAllBatches(first *logSegment, producers *producer.Table) error {
	l := a.l
	c := truncation{l: l, segment: first, end: first.seg.Base}
	if err := c.reopen(); err != nil {
		return err
	}
	if err := a.replaceAll(c, producers); err != nil {
		return err
	}

	// Segments that left the log earlier may still have files, and so occupy names. The truncation's checkpoint is
	// complete and no checkpoint in progress holds any of them, so they can be deleted now.
	l.mu.Lock()
	gone := append(l.ckpt.obsolete, l.ckpt.deletable...)
	l.ckpt.obsolete, l.ckpt.deletable = nil, nil
	l.mu.Unlock()
	defer segment.ReleaseAll(gone)
	return l.e.vol.Retry(l.locks.closed, func() error {
		for _, seg := range gone {
			if err := l.dir.Remove(seg.Base); err != nil {
				return err
			}
		}
		return l.dir.Sync()
	})
}

// replaceAll replaces all segments with an empty one, and sets the producer state below it.
func (a exclusiveLock) replaceAll(c truncation, producers *producer.Table) error {
	c.rebuilt = &logstate.State{Producers: producers.Below(c.end)}
	c.emptied = true
	c.switchOver()
	return c.persist()
}
