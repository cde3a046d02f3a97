package partition

import (
	"context"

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
