package group

import (
	"slices"
	"sync"
)

// queue runs completion callbacks one at a time in insertion order: each runs once it is done and all earlier ones have
// run. A callback must not block or take a lock that is held around add.
type queue struct {
	mu      sync.Mutex
	turns   []*turn
	calling bool // a goroutine is running callbacks and will pick up those that complete meanwhile
}

// queueItem is one callback in a queue. It implements partition.Waiter.
type turn struct {
	q    *queue
	f    func(err error)
	done bool
	err  error
}

// add appends f.
func (q *queue) add(f func(err error)) *turn {
	t := &turn{q: q, f: f}
	q.mu.Lock()
	q.turns = append(q.turns, t)
	q.mu.Unlock()
	return t
}

// Done completes the item; f runs with err once all earlier items have run. Only the first call has an effect.
func (t *turn) Done(err error) {
	q := t.q
	q.mu.Lock()
	if !t.done {
		t.done, t.err = true, err
	}
	if q.calling {
		q.mu.Unlock()
		return
	}
	q.calling = true
	for len(q.turns) > 0 && q.turns[0].done {
		next := q.turns[0]
		q.turns[0] = nil
		q.turns = q.turns[1:]
		q.mu.Unlock()
		next.f(next.err)
		q.mu.Lock()
	}
	if len(q.turns) == 0 {
		q.turns = nil
	}
	q.calling = false
	q.mu.Unlock()
}

// remove drops an item whose callback is no longer needed, if it is done and waits only for earlier items.
func (q *queue) forget(t *turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.done {
		q.turns = slices.DeleteFunc(q.turns, func(other *turn) bool { return other == t })
	}
}

// empty reports whether no callback is waiting.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.turns) == 0
}

// failAll completes every outstanding item with err.
func (q *queue) all(err error) {
	q.mu.Lock()
	waiting := slices.Clone(q.turns)
	q.mu.Unlock()
	for _, t := range waiting {
		t.Done(err)
	}
}
