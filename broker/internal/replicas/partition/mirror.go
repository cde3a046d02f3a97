package partition

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// ErrOffsetMismatch reports that a mirrored batch does not continue the log.
var ErrOffsetMismatch = errors.New("the mirrored batch does not continue the log")

// AppendMirrored appends consecutive batches of another cluster at their original offsets, with their timestamps, and
// with producer IDs that this cluster never assigns. It skips batches that the log already has, so a mirror may retry.
// It accepts gaps, which compaction and retention leave, except after a batch.Precondition. The caller has checked the
// CRCs and keeps ownership of batches. w completes when all batches are committed.
// Errors: ErrOffsetMismatch, ErrNotLeader, ErrNotEnoughReplicas, the engine's; w is not called then.
func (l Leader) AppendMirrored(batches []byte, w Waiter) error {
	r := l.role.Load()
	switch {
	case !r.Leads():
		return ErrNotLeader
	case len(r.ISR) < r.effectiveMinISR():
		return fmt.Errorf("%w: ISR size %d, min.insync.replicas %d", ErrNotEnoughReplicas, len(r.ISR), r.effectiveMinISR())
	}
	log, end := engine.ReplicaOf(l.log).ForEpoch(r.Epoch), l.log.EndOffset()
	for len(batches) > 0 {
		b, err := batch.First(batches)
		if err != nil {
			return fmt.Errorf("%w: %w", engine.ErrCorrupt, err)
		}
		batches = batches[len(b):]
		if b.NextOffset() <= end {
			continue
		}
		if b.IsPrecondition() {
			return fmt.Errorf("%w: the mirror expects the log to reach %d, but it ends at %d", ErrOffsetMismatch, b.NextOffset(), end)
		}
		if b.BaseOffset() < end {
			return fmt.Errorf("%w: it has offsets [%d, %d), but the log ends at %d", ErrOffsetMismatch, b.BaseOffset(), b.NextOffset(), end)
		}
		if end == 0 && b.BaseOffset() > 0 { // the source has deleted its first records
			if err := log.Restart(b.BaseOffset()); err != nil {
				return fencedAsNotLeader(err)
			}
			l.step(Restarted{b.BaseOffset()}, nil)
		}
		own := append(batch.Batch(nil), b...)
		own.Adopt(r.Epoch)
		if err := log.Receive(own, nil); err != nil {
			return fencedAsNotLeader(err)
		}
		end = b.NextOffset()
		l.Traffic.appended(end-b.BaseOffset(), len(b))
		l.mu.Lock()
		if _, lost := l.core.AckStatus(r.Epoch, end, true); !lost {
			l.core.Step(Appended{end})
		}
		l.mu.Unlock()
	}
	l.awaitCommit(r, end, w)
	return nil
}

// fencedAsNotLeader turns the engine's fencing error into ErrNotLeader.
func fencedAsNotLeader(err error) error {
	if errors.Is(err, engine.ErrFencedLeader) {
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return err
}

// awaitCommit completes w when the high watermark reaches end.
func (l Leader) awaitCommit(r *Role, end batch.Offset, w Waiter) {
	l.mu.Lock()
	ready, lost := l.core.AckStatus(r.Epoch, end, true)
	failed := l.err
	if lost && failed == nil { // the other waiters have already been failed
		failed = ErrNotLeader
	}
	if !ready && failed == nil {
		l.waiters.committed.add(pendingAppend{end, w})
	}
	l.mu.Unlock()
	if ready {
		w.Done(nil)
	} else if failed != nil {
		w.Done(failed)
	}
}
