package partition

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Waiter waits until records may be acknowledged. Done is called once, must not block, and must not call the Partition.
type Waiter interface {
	// Done receives nil if the records are committed, or with acks=1 flushed. Otherwise it receives the reason why this
	// broker cannot acknowledge them.
	Done(err error)
}

// FlushWaiter is a Waiter that also wants to know when this broker has flushed its records.
type FlushWaiter interface {
	Waiter
	// Flushed is called at most once, and never after Done, which the flushes of the other replicas may cause first. The Partition's lock is held.
	Flushed()
}

func reportFlushed(w Waiter) {
	if f, ok := w.(FlushWaiter); ok {
		f.Flushed()
	}
}

type pendingAppend struct {
	until  batch.Offset
	waiter Waiter
}

// waitQueue holds pending appends, sorted by end offset.
type waitQueue []pendingAppend

// add inserts a waiter. That is nearly always at the end, but concurrent appends may arrive out of order.
func (q *waitQueue) add(w pendingAppend) {
	i := len(*q)
	for i > 0 && (*q)[i-1].until > w.until {
		i--
	}
	*q = slices.Insert(*q, i, w)
}

// count returns the number of waiters at or below end.
func (q waitQueue) count(end batch.Offset) int {
	n, _ := slices.BinarySearchFunc(q, end+1, func(w pendingAppend, o batch.Offset) int { return int(w.until - o) })
	return n
}

// reportFlushed notifies the waiters whose records end above from and at or below to, which a flush has just covered.
func (q waitQueue) reportFlushed(from, to batch.Offset) {
	for _, w := range q[q.count(from):q.count(to)] {
		reportFlushed(w.waiter)
	}
}

// take removes and returns the waiters at or below end.
func (q *waitQueue) take(end batch.Offset) []pendingAppend {
	n := q.count(end)
	if n == 0 {
		return nil
	}
	done := slices.Clone((*q)[:n])
	*q = slices.Delete(*q, 0, n)
	return done
}

// takeAll removes and returns all waiters.
func (q *waitQueue) takeAll() []pendingAppend {
	all := *q
	*q = nil
	return all
}

// waiters holds everything that waits on a partition. Partition.mu guards it.
type waiters struct {
	committed waitQueue // acks=all
	local     waitQueue // acks=1
	readers   readers   // wait for committed records
	followers readers   // wait for sendable records; on a follower, for flushed ones
}

// notifications are collected under the lock and delivered after it is released.
type notifications struct {
	done      []pendingAppend // complete with success
	failed    []pendingAppend // complete with err
	err       error
	wake      []*Reader
	followers []*Reader // followers' readers
}

// collect removes the waiters that the effects of a step complete.
func (w *waiters) collect(fx Effects) (n notifications) {
	if fx.Fail {
		return w.takeAll()
	}
	// Fail the old epoch's waiters first, because what the same step commits belongs to a later epoch than theirs (P6).
	if fx.Resign {
		n.failed = append(w.committed.takeAll(), w.local.takeAll()...)
		n.followers = w.followers.take(maxOffset)
	}
	if fx.Committed != batch.NoOffset {
		n.done = w.committed.take(fx.Committed)
		n.wake = w.readers.take(fx.Committed)
	}
	if fx.LocalAck != batch.NoOffset {
		n.done = append(n.done, w.local.take(fx.LocalAck)...)
	}
	if fx.Flushed != batch.NoOffset {
		n.followers = w.followers.take(fx.Flushed)
	}
	return n
}

// takeAll removes all waiters, to fail them.
func (w *waiters) takeAll() notifications {
	return notifications{failed: append(w.committed.takeAll(), w.local.takeAll()...), wake: w.readers.take(maxOffset),
		followers: w.followers.take(maxOffset)}
}

// deliver notifies the waiters. The caller must not hold a lock.
func (n *notifications) deliver(p *Partition) {
	// Queue the partition on the listing readers before any producer is acknowledged, so that a fetch that follows the
	// acknowledgement finds the partition.
	for _, r := range n.wake {
		if r.lists {
			r.markReady(p)
		}
	}

	complete(n.done, nil)
	complete(n.failed, n.err)

	for _, r := range n.wake {
		if !r.lists {
			r.Wake()
		}
	}
	for _, r := range n.followers {
		r.markReady(p)
	}
}

func complete(ws []pendingAppend, err error) {
	for _, w := range ws {
		w.waiter.Done(err)
	}
}
