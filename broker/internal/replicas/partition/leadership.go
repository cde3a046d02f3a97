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
func (l Leadership) Epoch() batch.Epoch { return l.epoch }

// Ended reports whether this broker no longer leads in this epoch.
func (l Leadership) Ended() bool {
	r := l.Role()
	return r.Epoch != l.epoch || !r.Leads()
}

// AwaitEnd blocks until the leadership ends, the partition fails or closes, or ctx ends.
func (l Leadership) AwaitEnd(ctx context.Context) {
	r := NewReader()
	defer l.CancelAwait(r)
	for l.Await(r, RoleChangeOnly) && !l.Ended() {
		select {
		case <-r.C:
		case <-ctx.Done():
			return
		}
	}
}

// Append is Partition.Append, but returns ErrNotLeader once the leadership has ended.
func (l Leadership) Append(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	r := l.Role()
	if r.Epoch != l.epoch {
		return engine.Appended{}, ErrNotLeader
	}
	return l.append(r, b, own, w, AppendOptions{All: true})
}

// AwaitSettled waits until the high watermark covers every record that was ever acknowledged. Errors: ErrNotLeader if the
// leadership ends first, the context's.
func (l Leadership) AwaitSettled(ctx context.Context) error {
	f := NewFuture()
	l.mu.Lock()
	switch {
	case l.err != nil:
		f.Done(l.err)
	case l.core.role.Epoch != l.epoch || !l.core.role.Leads():
		f.Done(ErrNotLeader)
	case l.core.Settled():
		f.Done(nil)
	default:
		l.waiters.committed.add(pendingAppend{l.core.start, f})
	}
	l.mu.Unlock()
	return f.Wait(ctx)
}

// Settled reports whether AwaitSettled would succeed at once.
func (l Leadership) Settled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err == nil && l.core.role.Epoch == l.epoch && l.core.Settled()
}

// AwaitReadable is AwaitSettled that also returns if the partition is below min ISR (Core.Readable). Replay may then give
// records that were never acknowledged, and that a later leader may lack.
func (l Leadership) AwaitReadable(ctx context.Context) error {
	r := NewReader()
	defer l.CancelAwait(r)
	for {
		if readable, err := l.readable(r); readable || err != nil {
			return err
		}
		select {
		case <-r.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for replication: %w", context.Cause(ctx))
		}
	}
}

// readable returns Core.Readable. If that is false, it registers r to be woken by the next commit, flush or role
// change.
func (l Leadership) readable(r *Reader) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.err != nil:
		return false, l.err
	case l.core.role.Epoch != l.epoch || !l.core.role.Leads():
		return false, ErrNotLeader
	case l.core.Readable():
		return true, nil
	}
	l.waiters.readers[r] = l.core.high
	l.waiters.followers[r] = l.core.flushed
	return false, nil
}

// Replay is Partition.Replay up to Core.ReplayEnd. Call it after AwaitSettled or AwaitReadable.
func (l Leadership) Replay(f func(batch.Batch) error) error {
	l.mu.Lock()
	end := l.core.ReplayEnd()
	l.mu.Unlock()
	return l.replay(end, f)
}
