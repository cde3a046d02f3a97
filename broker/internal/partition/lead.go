package partition

import (
	"cmp"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Lead is a partition as its leader has it beside appends: for followers, for who leads next, and for transactions.
type Lead struct{ *Partition }

// Tick is to be called now and then where there are other brokers: followers that are behind leave the ISR by it, and the others hear what retention has
// let go.
func (l Lead) Tick(now time.Time, fit Fit) {
	l.step(Tick{now, fit}, nil)
	l.tellStart()
}

// Refused says that the controller does not want the ISR that it was asked for, or has not answered.
func (l Lead) Refused() { l.step(Refused{}, nil) }

// At takes in where a follower is, which may move the high watermark. Errors: those of Role.Meet.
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

// Trim is Partition.Trim, and tells the followers. With fewer in sync than the topic wants, somebody may lead again who left before, with all that was to
// go: ErrTooFew.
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

// tellStart has the followers that wait for more be told where the log begins, if that has changed.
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

// Low is Core.Low.
func (l Lead) Low(fit Fit) batch.Offset {
	start := l.Start()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.Low(start, fit)
}

// Removal says why this leader has proposed to remove a follower from the ISR of its current role.
func (l Lead) Removal(broker int32) Removal {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.core.followers[broker]; f != nil {
		return f.removal
	}
	return NotRemoved
}

// Has says whether the disk of a follower holds all below an offset, as far as it has said.
func (l Lead) Has(broker int32, end batch.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.core.followers[broker]
	return f != nil && f.end != batch.NoOffset && f.end >= end
}

// Await has a follower's Reader be given the partition when there is more to send than up to from; at once, where there is.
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
