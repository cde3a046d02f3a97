package partition

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Waiter waits for records to be committed. Done is called once, must not block, and must not call the Partition.
type Waiter interface {
	// Done says that the records are committed (nil), or never will be as far as this broker can say.
	Done(err error)
}

type waiting struct {
	until  batch.Offset
	waiter Waiter
}

// queue is who waits for an end to pass their records, by offset.
type queue []waiting

// add files a waiter: nearly always at the end, but two connections may come in the other order.
func (q *queue) add(w waiting) {
	i := len(*q)
	for i > 0 && (*q)[i-1].until > w.until {
		i--
	}
	*q = slices.Insert(*q, i, w)
}

// take cuts off the waiters at or below end.
func (q *queue) take(end batch.Offset) []waiting {
	n, _ := slices.BinarySearchFunc(*q, end+1, func(w waiting, o batch.Offset) int { return int(w.until - o) })
	if n == 0 {
		return nil
	}
	done := slices.Clone((*q)[:n])
	*q = slices.Delete(*q, 0, n)
	return done
}

// all takes every waiter.
func (q *queue) all() []waiting {
	all := *q
	*q = nil
	return all
}

// waiters are all who wait for a partition, which guards them by its lock.
type waiters struct {
	committed queue   // for all replicas
	alone     queue   // for this broker alone
	readers   readers // of what is committed
	followers readers // of what is sendable; on a follower, of what is flushed
}

// news is what some of them are to be told when the lock is released.
type news struct {
	done   []waiting // their records are there
	failed []waiting // theirs never will be, as far as can be said, because of err
	err    error
	wake   []*Reader
	feed   []*Reader // of followers
}

// after takes those whom the effects of a step concern.
func (w *waiters) after(fx Effects) (n news) {
	if fx.Fail {
		return w.all()
	}
	if fx.Resign { // first: what is committed in the same step is so in another epoch than theirs (P6)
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

// all takes everybody: nothing more will come.
func (w *waiters) all() news {
	return news{failed: append(w.committed.all(), w.alone.all()...), wake: w.readers.take(never), feed: w.followers.take(never)}
}

// tell tells them. The caller holds no lock.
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
