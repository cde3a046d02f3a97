package partition

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Term is a partition for as long as this broker leads it in one epoch: the log of a coordinator, who must write nothing more when another one
// may have begun, be it here.
type Term struct {
	*Partition
	epoch batch.Epoch
}

// Term gives the term that is going on; ok is false if this broker does not lead.
func (l Lead) Term() (t Term, ok bool) {
	r := l.Role()
	return Term{l.Partition, r.Epoch}, r.Leads()
}

// Epoch is the leader epoch.
func (t Term) Epoch() batch.Epoch { return t.epoch }

// Over says that the term has ended.
func (t Term) Over() bool {
	r := t.Role()
	return r.Epoch != t.epoch || !r.Leads()
}

// Ended returns when the term is over or nothing more can be written, or when ctx ends.
func (t Term) Ended(ctx context.Context) {
	r := NewReader()
	defer t.Forget(r)
	for t.Await(r, NoMore) && !t.Over() {
		select {
		case <-r.C: // there is another role
		case <-ctx.Done():
			return
		}
	}
}

// Append is Partition.Append, and ErrNotLeader when the term is over.
func (t Term) Append(b batch.Batch, own engine.Owner, w Waiter) (engine.Appended, error) {
	r := t.Role()
	if r.Epoch != t.epoch {
		return engine.Appended{}, ErrNotLeader
	}
	return t.append(r, b, own, w, true)
}

// Settle waits until all that was ever acknowledged is below the high watermark. Errors: ErrNotLeader when the term ends first, the context's.
func (t Term) Settle(ctx context.Context) error {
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
		t.waiters.committed.add(waiting{t.core.start, f})
	}
	t.mu.Unlock()
	return f.Wait(ctx)
}

// AwaitReadable is Settle that also returns if the partition is below min ISR (Core.Readable). Replay may then give
// records that were never acknowledged, and that a later leader may lack.
func (t Term) AwaitReadable(ctx context.Context) error {
	r := NewReader()
	defer t.Forget(r)
	for {
		if readable, err := t.readable(r); readable || err != nil {
			return err
		}
		select {
		case <-r.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for the replicas of a partition: %w", context.Cause(ctx))
		}
	}
}

// readable is Core.Readable. If that is false, the next commit, flush or role wakes r.
func (t Term) readable(r *Reader) (bool, error) {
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
func (t Term) Replay(f func(batch.Batch) error) error {
	t.mu.Lock()
	end := t.core.ReplayEnd()
	t.mu.Unlock()
	return t.replay(end, f)
}
