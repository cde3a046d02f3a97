package partition

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Waiter waits for records to be committed. Done is called once, must not block, and must not call the Partition.
type Waiter interface {
	// Done receives nil if the records are committed, or the reason why this broker cannot acknowledge them.
	Done(err error)
}

type waiting struct {
	until  batch.Offset
	waiter Waiter
}

// waitQueue holds pending appends, sorted by end offset.
type queue []waiting

// add inserts a waiter. That is nearly always at the end, but concurrent appends may arrive out of order.
func (q *queue) add(w waiting) {
	i := len(*q)
	for i > 0 && (*q)[i-1].until > w.until {
		i--
	}
	*q = slices.Insert(*q, i, w)
}

// take removes and returns the waiters at or below end.
func (q *queue) take(end batch.Offset) []waiting {
	n, _ := slices.BinarySearchFunc(*q, end+1, func(w waiting, o batch.Offset) int { return int(w.until - o) })
	if n == 0 {
		return nil
	}
	done := slices.Clone((*q)[:n])
	*q = slices.Delete(*q, 0, n)
	return done
}

// takeAll removes and returns all waiters.
func (q *queue) all() []waiting {
	all := *q
	*q = nil
	return all
}

// waiters holds everything that waits on a partition. Partition.mu guards it.
type waiters struct {
	committed queue   // acks=all
	alone     queue   // acks=1
	readers   readers // wait for committed records
	followers readers // wait for sendable records; on a follower, for flushed ones
}

// notifications are collected under the lock and delivered after it is released.
type news struct {
	done   []waiting // complete with success
	failed []waiting // complete with err
	err    error
	wake   []*Reader
	feed   []*Reader // followers' readers
}

// collect removes the waiters that the effects of a step complete.
func (w *waiters) after(fx Effects) (n news) {
	if fx.Fail {
		return w.all()
	}
	if fx.Resign { // first, because what the same step commits belongs to a later epoch than theirs (P6)
		n.failed = append(w.committed.all(), w.alone.all()...)
		n.feed = w.followers.take(never)
	}
	if fx.Committed != batch.NoOffset {
		n.done = w.committed.take(fx.Committed)
		n.wake = w.readers.take(fx.Committed)
	}
	if fx.Alone != batch.NoOffset {
		n.done = append(n.done, w.alone.take(fx.Alone)...)
	}
	if fx.Flushed != batch.NoOffset {
		n.feed = w.followers.take(fx.Flushed)
	}
	return n
}

// takeAll removes all waiters, to fail them.
func (w *waiters) all() news {
	return news{failed: append(w.committed.all(), w.alone.all()...), wake: w.readers.take(never), feed: w.followers.take(never)}
}

// deliver notifies the waiters. The caller must not hold a lock.
func (n *news) tell(p *Partition) {
	tell(n.done, nil)
	tell(n.failed, n.err)
	for _, r := range n.wake {
		r.Wake()
	}
	for _, r := range n.feed {
		r.feed(p)
	}
}

func tell(ws []waiting, err error) {
	for _, w := range ws {
		w.waiter.Done(err)
	}
}
