package partition

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Leadership is a partition fenced to one leader epoch of this broker. Coordinators write through it, because they must
// stop writing once a successor may have started, even on the same broker.
type Leadership struct {
	*Partition
	epoch batch.Epoch
}

// Leadership returns the current leadership; ok is false if this broker is not the leader.
func (l Leader) Leadership() (t Leadership, ok bool) {
	r := l.Role()
	return Leadership{l.Partition, r.Epoch}, r.Leads()
}

// Epoch returns the leader epoch of this leadership.
func (t Leadership) Epoch() batch.Epoch { return t.epoch }

// Ended reports whether this broker no longer leads in this epoch.
func (t Leadership) Ended() bool {
	r := t.Role()
	return r.Epoch != t.epoch || !r.Leads()
}

// AwaitEnd blocks until the leadership ends, the partition fails or closes, or ctx ends.
func (t Leadership) AwaitEnd(ctx context.Context) {
	r := NewReader()
	defer t.CancelAwait(r)
	for t.Await(r, RoleChangeOnly) && !t.Ended() {
		select {
		case <-r.C: // the role changed
		case <-ctx.Done():
			return
		}
	}
}

// Append is Partition.Append, but returns ErrNotLeader once the leadership has ended.
func (t Leadership) Append(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	r := t.Role()
	if r.Epoch != t.epoch {
		return engine.Appended{}, ErrNotLeader
	}
	return t.append(r, b, own, w, true)
}

// Settle waits until the high watermark covers every record that was ever acknowledged. Errors: ErrNotLeader if the
// leadership ends first, the context's.
func (t Leadership) Settle(ctx context.Context) error {
	f := NewFuture()
	t.mu.Lock()
	switch {
	case t.err != nil:
		f.Done(t.err)
	case t.core.role.Epoch != t.epoch || !t.core.role.Leads():
		f.Done(ErrNotLeader)
	case t.core.Settled():
		f.Done(nil)
	default:
		t.waiters.committed.add(pendingAppend{t.core.start, f})
	}
	t.mu.Unlock()
	return f.Wait(ctx)
}

// AwaitReadable is Settle that also returns if the partition is below min ISR (Core.Readable). Replay may then give
// records that were never acknowledged, and that a later leader may lack.
func (t Leadership) AwaitReadable(ctx context.Context) error {
	r := NewReader()
	defer t.CancelAwait(r)
	for {
		if readable, err := t.readable(r); readable || err != nil {
			return err
		}
		select {
		case <-r.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for replication: %w", context.Cause(ctx))
		}
	}
}

// readable is Core.Readable. If that is false, the next commit, flush or role wakes r.
func (t Leadership) readable(r *Reader) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.err != nil:
		return false, t.err
	case t.core.role.Epoch != t.epoch || !t.core.role.Leads():
		return false, ErrNotLeader
	case t.core.Readable():
		return true, nil
	}
	t.waiters.readers[r], t.waiters.followers[r] = t.core.high, t.core.flushed
	return false, nil
}

// Replay is Partition.Replay up to Core.ReplayEnd. Call it after Settle or AwaitReadable.
func (t Leadership) Replay(f func(batch.Batch) error) error {
	t.mu.Lock()
	end := t.core.ReplayEnd()
	t.mu.Unlock()
	return t.replay(end, f)
}
