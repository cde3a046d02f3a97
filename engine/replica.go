package engine

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/epochs"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
	"github.com/streambus/streambus/engine/internal/volume"
)

// replicaState is a log's replication state.
type replicaState struct {
	replicated bool         // never changes
	fence      atomic.Int32 // a batch.Epoch: older leaders may not append; stored under the log's lock
	leads      atomic.Bool  // retention applies here
	follows    atomic.Bool  // the last batch came from a leader
	catchingUp atomic.Bool  // see SetCatchingUp
	everywhere atomic.Int64 // see SetReplicatedEnd
	high       atomic.Int64 // the high watermark: records below it are never truncated
	uploaded   atomic.Int64 // see SetUploaded

	unconfirmed batch.Offset // see enginectl.Engine.MarkUnconfirmed; guarded by mu

	compactAhead atomic.Bool            // see SetCompactAhead
	diverged     atomic.Bool            // see Engine.MarkDiverged
	erased       atomic.Pointer[Erased] // nil without a record; stored under core.SnapshotLock
}

// ceiling returns the offset below which irreversible work is allowed: deletion, compaction and snapshots. The caller
// holds the log's lock.
func (x *replicaState) ceiling(ends *core.State) batch.Offset {
	if !x.replicated {
		return ends.Flushed
	}
	return min(batch.Offset(x.high.Load()), ends.Flushed)
}

// SetHighWatermark implements replicalog.Log.
func (r replicaControl) SetHighWatermark(high batch.Offset) { r.l.replica.high.Store(int64(high)) }

// SetCatchingUp implements replicalog.Log.
func (r replicaControl) SetCatchingUp(on bool) { r.l.replica.catchingUp.Store(on) }

// SetLeader implements replicalog.Log.
func (r replicaControl) SetLeader(on bool) { r.l.replica.leads.Store(on) }

// SetReplicatedEnd implements enginectl.Log.
func (l logControl) SetReplicatedEnd(end batch.Offset) { l.replica.everywhere.Store(int64(end)) }

// Cleaned implements replicalog.Log.
func (r replicaControl) Cleaned() batch.Offset {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.ckpt.cleaned
}

// Fence implements replicalog.Log.
func (r replicaControl) Fence(epoch batch.Epoch) {
	l := r.l
	l.mu.Lock()
	higher := int32(epoch) > l.replica.fence.Load()
	if higher {
		l.replica.fence.Store(int32(epoch))
		l.changed.Broadcast()
	}
	l.mu.Unlock()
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

// Receive implements replicalog.Log.
func (r replicaControl) Receive(b batch.Batch, own Owner) error {
	return r.ReceiveAsLeader(followerEpoch, b, own)
}

// ReceiveAsLeader implements replicalog.Log.
func (r replicaControl) ReceiveAsLeader(epoch batch.Epoch, b batch.Batch, own Owner) error {
	if most := commit.MaxBatch(r.l.e.o.CommitFileBytes); int64(len(b)) > most || b.Control() && len(b) > segment.MaxControl {
		return fmt.Errorf("%w: %d bytes; the limit of %s is %d for a replicated batch, or %d for a control batch",
			ErrTooLarge, len(b), r.l.name, most, segment.MaxControl)
	}
	for {
		switch _, err := (appendOp{l: r.l, via: r.l.via(), epoch: epoch, verbatim: true}).run(b, own); {
		case err == errRerouted:
		case errors.Is(err, errGap):
			if err := r.skip(b.BaseOffset()); err != nil {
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

// skip prepares the log for a batch that starts above its end. The first time, it checkpoints that the log may have
// gaps; if that fails, nothing has changed and nothing is blocked. Later calls are only for a batch whose relative
// offset does not fit the active segment. The log's end then moves to that offset, and a checkpoint records it, because
// the next segment may start there.
func (r replicaControl) skip(to batch.Offset) error {
	l := r.l
	if err := l.raiseErased(ErasedOffsets{}); err != nil { // a log with gaps and no record is taken for an older release's
		return err
	}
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

// Trim implements replicalog.Log.
func (r replicaControl) Trim(to batch.Offset) error {
	t := &trimOp{log: r.l, to: to, async: true}
	for {
		sent, written, err := t.send()
		if err != nil || sent || written {
			return err
		}
		if err := r.l.writePending(); err != nil {
			return err
		}
	}
}

// Restart implements replicalog.Log.
func (r replicaControl) Restart(at batch.Offset) error { return r.RestartWith(at, nil) }

// RestartWith implements replicalog.Log.
func (r replicaControl) RestartWith(at batch.Offset, snapshot []byte) error {
	return r.restart(followerEpoch, at, snapshot)
}

// RestartAsLeader implements replicalog.Log.
func (r replicaControl) RestartAsLeader(epoch batch.Epoch, at batch.Offset) error {
	return r.restart(epoch, at, nil)
}

func (r replicaControl) restart(epoch batch.Epoch, at batch.Offset, snapshot []byte) error {
	l := r.l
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
	if err := l.writePending(); err != nil {
		return err
	}
	if err := a.keepUnconfirmed(at); err != nil {
		return err
	}
	first, last, err := l.segments.ends()
	if err != nil {
		return err
	}
	if at <= last.seg.Base { // an existing file may have the new segment's name
		if err := a.empty(first, &producers); err != nil || at == first.seg.Base {
			return err
		}
		if first, _, err = l.segments.ends(); err != nil {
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

// empty reduces the log to an empty first segment, and deletes the files of all removed segments.
func (a exclusiveLock) empty(first *logSegment, producers *producer.Table) error {
	l := a.l
	c := truncation{l: l, segment: first, end: first.seg.Base}
	if err := c.reopen(); err != nil {
		return err
	}
	if err := a.replaceAll(c, producers); err != nil {
		return err
	}
	l.mu.Lock()
	gone := append(l.ckpt.obsolete, l.ckpt.deletable...) // the checkpoint is done, and none in progress holds any of these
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
	c.rebuilt, c.emptied = &logstate.State{Producers: producers.Below(c.end)}, true
	c.switchOver()
	return c.persist()
}

// A leader sends batches to its followers while it flushes them, so that the flushes of all replicas overlap. Those
// batches are in memory only, and a crash or a failed flush loses them. Only the Replica view reads them (E3).

// SendableObserver is an Observer that also wants to know when followers can read more of a log with
// LogOptions.Replicated.
type SendableObserver interface {
	// Sendable reports that Replica.Read returns every record below end, although some are not flushed yet. It is
	// called as the Observer's methods are. It is a hint that Flushed may overtake: the engine skips it for a log that
	// is not Fsync, for batches that a follower receives, and when its cache has no room.
	Sendable(end batch.Offset)
}

// flushing holds the batches of a log that the committer is flushing. The log's lock guards it.
type flushing struct {
	extents tail.Extents
	epochs  []epochs.Entry // of those batches
}

func (f *flushing) reset() { f.extents, f.epochs = f.extents[:0], f.epochs[:0] }

// offer makes a portion sendable, if its log is a leader's.
func (t *publisher) offer(s *portion, group []commit.Entry) {
	l := s.log
	observer, ok := l.opts().Observer.(SendableObserver)
	if !ok || !l.replica.replicated || l.replica.follows.Load() {
		return
	}
	if len(s.extents) == 0 {
		t.cachePortion(s, group)
	}
	if len(s.extents) == 0 {
		return
	}
	end := s.extents[len(s.extents)-1].Next
	l.mu.Lock()
	f := &l.flushing
	f.extents = append(f.extents, s.extents...)
	for _, i := range s.entries {
		b := group[i].Batch
		if n := len(f.epochs); b.BaseOffset() < end && (n == 0 || f.epochs[n-1].Epoch != b.LeaderEpoch()) {
			f.epochs = append(f.epochs, epochs.Entry{Epoch: b.LeaderEpoch(), Start: b.BaseOffset()})
		}
	}
	l.mu.Unlock()
	observer.Sendable(end)
}

// cachePortion records where the caches hold a portion's batches. It copies borrowed ones there, because a slow follower
// must not hold the producer's memory. It stops at the first batch that does not fit or does not follow the previous
// one.
func (t *publisher) cachePortion(s *portion, group []commit.Entry) {
	for _, i := range s.entries {
		b := group[i].Batch
		if n := len(s.extents); n > 0 && s.extents[n-1].Next != b.BaseOffset() {
			return
		}
		chunk := chunkOf(group[i].Owner)
		if chunk == nil {
			b, chunk, _ = t.e.large.Hold(b)
			if chunk == nil {
				return
			}
			t.held = append(t.held, chunk)
		}
		s.extents = append(s.extents, chunk.Extent(b, b.BaseOffset(), b.NextOffset()))
	}
}

// Read implements replicalog.Log.
func (r replicaControl) Read(from batch.Offset, maxBytes int) (Span, error) {
	l := r.l
	l.mu.Lock()
	if from < l.core.Flushed || from >= l.sendableEnd() || l.core.Closed() {
		l.mu.Unlock()
		return l.Read(from, math.MaxInt64, maxBytes)
	}
	defer l.mu.Unlock()
	return spanOf(l.flushing.extents, max(from, l.flushing.extents[0].Base), math.MaxInt64, maxBytes), nil
}

// SendableEnd implements replicalog.Log.
func (r replicaControl) SendableEnd() batch.Offset {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.sendableEnd()
}

// sendableEnd is Replica.SendableEnd. The caller holds mu.
func (l *Log) sendableEnd() batch.Offset {
	if n := len(l.flushing.extents); n > 0 {
		return max(l.flushing.extents[n-1].Next, l.core.Flushed)
	}
	return l.core.Flushed
}

// EpochEnd implements replicalog.Log.
func (r replicaControl) EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Epochs.With(l.flushing.epochs).EndOf(e, l.sendableEnd())
}
