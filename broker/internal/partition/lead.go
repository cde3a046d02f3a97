package partition

import (
	"cmp"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Leader has the operations of a leader other than plain appends: replication, leadership transfer and transactions.
type Lead struct{ *Partition }

// Tick removes lagging followers from the ISR, and wakes followers after retention has advanced the log start offset.
// In a cluster, call it periodically.
func (l Lead) Tick(now time.Time, fit Fit) {
	l.step(Tick{now, fit}, nil)
	l.tellStart()
}

// ProposalFailed reports that the controller rejected the ISR proposal or did not respond.
func (l Lead) Refused() { l.step(Refused{}, nil) }

// RecordFetch records a follower's position, which may advance the high watermark. Errors: those of Role.ValidateFetch.
func (l Lead) At(f Position, fit Fit) (*Diverged, error) {
	r := l.Role()
	diverged, err := r.Meet(sendableLog{l.log}, f)
	if diverged == nil && err == nil {
		l.step(Fetched{Epoch: r.Epoch, Broker: f.Broker, Life: f.Life, End: f.End, Start: f.Start, Keeps: f.Start < l.Start(), Full: f.Full, Fit: fit, Now: time.Now()}, nil)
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
func (l Lead) ReadForFollower(epoch batch.Epoch, from batch.Offset, maxBytes int) (engine.Span, error) {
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
func (l Lead) Trim(to batch.Offset) error {
	if r := l.Role(); !r.Enough() {
		return fmt.Errorf("%w: %d of %d", ErrTooFew, len(r.ISR), r.least())
	}
	if err := l.Partition.Trim(to); err != nil {
		return err
	}
	l.tellStart()
	return nil
}

// announceLogStart wakes the waiting followers if the log start offset has changed.
func (l Lead) tellStart() {
	start := l.Start()
	var feed []*Reader
	l.mu.Lock()
	if start != l.toldStart {
		l.toldStart, feed = start, l.waiters.followers.take(never)
	}
	l.mu.Unlock()
	for _, r := range feed {
		r.feed(l.Partition)
	}
}

// LowWatermark calls Core.LowWatermark.
func (l Lead) Low(fit Fit) batch.Offset {
	start := l.Start()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.Low(start, fit)
}

// RemovalReason returns why this leader proposed to remove a follower from the current ISR.
func (l Lead) Removal(broker int32) Removal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.core.followers[broker]; f != nil {
		return f.removal
	}
	return NotRemoved
}

// FollowerReached reports whether a follower has acknowledged the log up to end.
func (l Lead) Has(broker int32, end batch.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.core.followers[broker]
	return f != nil && f.end != batch.NoOffset && f.end >= end
}

// Await queues the partition on a follower's Reader as soon as there are records to send at or after from.
func (l Lead) Await(r *Reader, from batch.Offset) {
	l.mu.Lock()
	waits := l.err == nil && l.core.role.Leads() && max(l.sendable, l.core.flushed) <= from
	if waits {
		l.waiters.followers[r] = from
	}
	l.mu.Unlock()
	if !waits {
		r.feed(l.Partition)
	}
}
