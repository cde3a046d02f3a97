package partition

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// ErrOffsetMismatch reports that a mirrored batch does not continue the log.
var ErrOffsetMismatch = errors.New("the mirrored batch does not continue the log")

// ErrNoMirror reports mirrored batches for a topic that is not, or no longer, a mirror topic.
var ErrNoMirror = errors.New("cannot mirror into a topic without mirror.enable=true")

// AbortForeign aborts the open transactions of other clusters' producers, if this broker leads and mirrors reports
// false. It returns those whose markers it has appended, and does not wait for replication: a leader that lacks a marker
// appends its own. Errors: those of Leadership.Append and AppendMarker.
func (l Leader) AbortForeign(mirrors func() bool, now time.Time) (aborted []engine.ProducerState, err error) {
	// Read the leadership before the setting, so that the setting is at least as new as the leader epoch.
	lead, ok := l.Leadership()
	if !ok {
		return nil, nil
	}

	l.mirroring.Lock()
	defer l.mirroring.Unlock()
	if mirrors() {
		return nil, nil
	}

	for _, p := range l.log.Producers() {
		if !p.ID.Foreign() || p.TxnStart < 0 {
			continue
		}
		if _, err := l.AppendMarker(p.ID, p.Epoch, false, func() error {
			_, err := lead.Append(batch.EndTxnMarker(batch.Abort, p.ID, p.Epoch, max(p.Coordinator, 0), now), nil, nil)
			return err
		}); err != nil {
			return aborted, err
		}
		aborted = append(aborted, p)
	}
	return aborted, nil
}

// AppendMirrored appends consecutive batches of another cluster at their original offsets, with their timestamps, and
// with producer IDs that this cluster never assigns. It skips batches that the log already has, so a mirror may retry.
// It accepts gaps, which compaction and retention leave, except after a batch.Precondition. The caller has checked the
// CRCs and keeps ownership of batches. mirrors says whether the topic is a mirror topic. w completes when all batches are
// committed. Errors: ErrNoMirror, ErrOffsetMismatch, ErrNotLeader, ErrNotEnoughReplicas, the engine's; w is not called
// then.
func (l Leader) AppendMirrored(batches []byte, mirrors func() bool, w Waiter) error {
	l.mirroring.Lock()
	defer l.mirroring.Unlock()

	r := l.role.Load()
	switch {
	case !mirrors():
		return ErrNoMirror
	case !r.Leads():
		return ErrNotLeader
	case len(r.ISR) < r.effectiveMinISR():
		return fmt.Errorf("%w: ISR size %d, min.insync.replicas %d", ErrNotEnoughReplicas, len(r.ISR), r.effectiveMinISR())
	}

	log, end := l.log, l.log.EndOffset()
	for len(batches) > 0 {
		b, err := batch.First(batches)
		if err != nil {
			return fmt.Errorf("%w: %w", engine.ErrCorrupt, err)
		}
		batches = batches[len(b):]

		// A retry may begin with batches that the log already has. Any other batch must start at or after its end.
		if b.NextOffset() <= end {
			continue
		}
		if b.IsPrecondition() {
			return fmt.Errorf("%w: the mirror expects the log to reach %d, but it ends at %d", ErrOffsetMismatch, b.NextOffset(), end)
		}
		if b.BaseOffset() < end {
			return fmt.Errorf("%w: it has offsets [%d, %d), but the log ends at %d", ErrOffsetMismatch, b.BaseOffset(), b.NextOffset(), end)
		}

		// The source has deleted its first records, so the new log must start where the source's does.
		if end == 0 && b.BaseOffset() > 0 {
			if err := log.RestartAsLeader(r.Epoch, b.BaseOffset()); err != nil {
				return fencedAsNotLeader(err)
			}
			l.step(Restarted{b.BaseOffset()}, nil)
		}

		// The engine keeps the batch and Adopt rewrites its header, so it must be a copy.
		own := append(batch.Batch(nil), b...)
		own.Adopt(r.Epoch)
		if err := log.ReceiveAsLeader(r.Epoch, own, nil); err != nil {
			return fencedAsNotLeader(err)
		}

		end = b.NextOffset()
		l.Traffic.appended(end-b.BaseOffset(), len(b))
		var n notifications
		readable := log.ReadableEnd() >= end
		l.mu.Lock()
		if _, lost := l.core.AckStatus(r.Epoch, end, true); !lost {
			n = l.noteAppended(end, readable)
		}
		l.mu.Unlock()
		n.deliver(l.Partition)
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
	// The step that ended the leadership has already failed the queued waiters, so w must not join the queue.
	if lost && failed == nil {
		failed = ErrNotLeader
	}
	if end <= l.core.flushed {
		reportFlushed(w)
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
