package partition

import (
	"cmp"
	"context"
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

// RecordFetch takes a follower's position as its acknowledgement, which may advance the high watermark. If the
// follower's log diverges, it returns where, and records nothing. Errors: those of Role.ValidateFetch.
func (l Leader) RecordFetch(f Position, eligible EligibleFunc) (*Diverged, error) {
	r := l.Role()
	if diverged, err := r.ValidateFetch(l.log, f); diverged != nil || err != nil {
		return diverged, err
	}

	e := f.Fetched(r, l.log, eligible, time.Now())
	e.LeaderHeld = l.log.HeldEnd()
	l.step(e, nil)
	return nil, nil
}

// ReadForFollower reads batches for a follower in a leader epoch, including those that the leader is still flushing.
// Errors: ErrNotLeader, those of engine.Log.ReadAppended, and Err once there is nothing left to send.
func (l Leader) ReadForFollower(epoch batch.Epoch, from batch.Offset, maxBytes int) (engine.Span, error) {
	r := l.Role()
	if !r.Leads() || r.Epoch != epoch {
		return engine.Span{}, ErrNotLeader
	}

	span, err := l.log.ReadAppended(from, maxOffset, maxBytes)
	if span.Size() > 0 {
		return span, err
	}

	// There is no batch to send. A partition that has failed or is closed will never have one.
	err = cmp.Or(l.Err(), err)
	if err != nil {
		return span, err
	}

	// The log may end in a compacted range, which the follower can cross only with a placeholder.
	erased, _ := l.Erased()
	if b := r.FinalGap(l.log, erased, from, span.Next()); b != nil {
		return engine.MemorySpan(span.Next(), b), nil
	}
	return span, nil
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
		l.announcedStart = start
		feed = l.waiters.followers.take(maxOffset)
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

// RemovalReason calls Core.RemovalReason.
func (l Leader) RemovalReason(broker int32) RemovalReason {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.RemovalReason(broker)
}

// RemovalReason returns why the leader proposed to remove a follower from the current ISR.
func (c *Core) RemovalReason(broker int32) RemovalReason {
	if f := c.followers[broker]; f != nil {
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
	waits := l.err == nil && l.core.role.Leads() && max(l.sendable, l.core.held, l.core.flushed) <= from
	if waits {
		l.waiters.followers[r] = from
	}
	l.mu.Unlock()
	if !waits {
		r.markReady(l.Partition)
	}
}

// Settled reports whether the high watermark covers every record that was ever acknowledged. Just after a leader change
// it may not.
func (l Leader) Settled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.Settled()
}

// UnsettledSince reports whether this replica leads but is not Settled, and since when. It takes no lock.
func (l Leader) UnsettledSince() (since time.Time, unsettled bool) {
	if at := l.unsettledSince.Load(); at != nil {
		return *at, true
	}
	return time.Time{}, false
}

// publishSettled updates what UnsettledSince returns. The caller holds mu. It calls this after it publishes the high
// watermark and before it publishes a new role, so that a lock-free reader never takes an outdated high watermark for a
// settled one.
func (p *Partition) publishSettled() {
	unsettled := len(p.core.role.Replicas) > 1 && p.core.role.Leads() && !p.core.Settled()
	switch published := p.unsettledSince.Load() != nil; {
	case unsettled && !published:
		p.unsettledSince.Store(new(time.Now()))
	case !unsettled && published:
		p.unsettledSince.Store(nil)
	}
}

// AwaitSettled waits until Settled is true. Errors: ErrNotLeader, Err, the context's.
func (l Leader) AwaitSettled(ctx context.Context) error {
	return l.waitUntil(ctx, l.Settled, (*Role).Leads)
}

// waitUntil evaluates done after each commit until it is true. It fails with ErrNotLeader once valid rejects the role.
// Errors: those of AwaitSettled.
func (l Leader) waitUntil(ctx context.Context, done func() bool, valid func(*Role) bool) error {
	r := NewReader()
	defer l.CancelAwait(r)
	for !done() {
		if err := l.Err(); err != nil {
			return err
		}
		if !valid(l.Role()) {
			return ErrNotLeader
		}
		if !l.Partition.Await(r, l.HighWatermark()) {
			continue
		}
		select {
		case <-r.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for replication: %w", context.Cause(ctx))
		}
	}
	return nil
}

// stallThreshold is how long records may wait for replication before it is reported. It is longer than a leader change
// and shorter than a producer's request timeout.
const stallThreshold = 5 * time.Second

// stallDetector tracks how long the high watermark has not advanced.
type stallDetector struct {
	at    batch.Offset // the high watermark at the last check
	since time.Time
}

// StalledBy returns the replicas, possibly including this one, that have held back the high watermark for longer than
// stallThreshold, or nil. Call it periodically.
func (l Leader) StalledBy(now time.Time) []int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.core
	if !c.role.Leads() || c.failed || c.high >= c.end || c.high != l.stall.at || l.stall.since.IsZero() {
		l.stall = stallDetector{c.high, now}
		return nil
	}
	if now.Sub(l.stall.since) < stallThreshold {
		return nil
	}
	return c.replicasBehind()
}

// replicasBehind returns the replicas that are not known to have flushed the whole log.
func (c *Core) replicasBehind() (all []int32) {
	for _, b := range c.role.Replicas {
		end := c.flushed
		if b != c.role.Self {
			if f := c.followers[b]; f != nil {
				end = f.end
			} else {
				end = batch.NoOffset
			}
		}
		if end < c.end {
			all = append(all, b)
		}
	}
	return all
}
