package partition

import (
	"cmp"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Leader has the operations of a leader other than plain appends: replication, leadership transfer and transactions.
type Leader struct{ *Partition }

// Tick removes lagging followers from the ISR, and wakes followers after retention has advanced the log start offset.
// In a cluster, call it periodically.
func (l Leader) Tick(now time.Time, eligible EligibleFunc) {
	l.step(Tick{now, eligible}, nil)
	l.announceLogStart()
}

// ProposalFailed reports that the controller rejected the ISR proposal or did not respond.
func (l Leader) ProposalFailed() { l.step(ProposalFailed{}, nil) }

// RecordFetch records a follower's position, which may advance the high watermark. Errors: those of Role.ValidateFetch.
func (l Leader) RecordFetch(f Position, eligible EligibleFunc) (*Diverged, error) {
	r, log := l.Role(), sendableLog{l.log}
	diverged, err := r.ValidateFetch(log, f)
	if diverged == nil && err == nil {
		l.step(f.Fetched(r, log, eligible, time.Now()), nil)
	}
	return diverged, err
}

// sendableLog is the history that followers see. It includes the batches that the leader is still flushing, so a
// follower that is ahead of the leader's flushed end has not diverged.
type sendableLog struct{ *engine.Log }

func (l sendableLog) EpochEnd(e batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	return engine.ReplicaOf(l.Log).EpochEnd(e)
}

// ReadForFollower reads batches for a follower in a leader epoch, including those that the leader is still flushing.
// Errors: ErrNotLeader, those of engine.Replica.Read, and Err once there is nothing left to send.
func (l Leader) ReadForFollower(epoch batch.Epoch, from batch.Offset, maxBytes int) (engine.Span, error) {
	if r := l.Role(); !r.Leads() || r.Epoch != epoch {
		return engine.Span{}, ErrNotLeader
	}
	span, err := engine.ReplicaOf(l.log).Read(from, maxBytes)
	if span.Size() == 0 {
		err = cmp.Or(l.Err(), err)
	}
	return span, err
}

// Trim calls Partition.Trim and notifies the followers. Below min ISR it returns ErrNotEnoughReplicas, because a former
// ISR member that still has the records may be elected.
func (l Leader) Trim(to batch.Offset) error {
	if r := l.Role(); !r.HasMinISR() {
		return fmt.Errorf("%w: %d of %d", ErrNotEnoughReplicas, len(r.ISR), r.effectiveMinISR())
	}
	if err := l.Partition.Trim(to); err != nil {
		return err
	}
	l.announceLogStart()
	return nil
}

// announceLogStart wakes the waiting followers if the log start offset has changed.
func (l Leader) announceLogStart() {
	start := l.Start()
	var feed []*Reader
	l.mu.Lock()
	if start != l.announcedStart {
		l.announcedStart, feed = start, l.waiters.followers.take(maxOffset)
	}
	l.mu.Unlock()
	for _, r := range feed {
		r.markReady(l.Partition)
	}
}

// LowWatermark calls Core.LowWatermark.
func (l Leader) LowWatermark(eligible EligibleFunc) batch.Offset {
	start := l.Start()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.LowWatermark(start, eligible)
}

// RemovalReason returns why this leader proposed to remove a follower from the current ISR.
func (l Leader) RemovalReason(broker int32) RemovalReason {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.core.followers[broker]; f != nil {
		return f.removal
	}
	return NotRemoved
}

// FollowerReached reports whether a follower has acknowledged the log up to end.
func (l Leader) FollowerReached(broker int32, end batch.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.core.followers[broker]
	return f != nil && f.end != batch.NoOffset && f.end >= end
}

// Await queues the partition on a follower's Reader as soon as there are records to send at or after from.
func (l Leader) Await(r *Reader, from batch.Offset) {
	l.mu.Lock()
	waits := l.err == nil && l.core.role.Leads() && max(l.sendable, l.core.flushed) <= from
	if waits {
		l.waiters.followers[r] = from
	}
	l.mu.Unlock()
	if !waits {
		r.markReady(l.Partition)
	}
}
