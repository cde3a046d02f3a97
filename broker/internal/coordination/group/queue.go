package group

import (
	"slices"
	"sync"
)

// queue runs completion callbacks one at a time in insertion order: each runs once it is done and all earlier ones have
// run. A callback must not block or take a lock that is held around add.
type queue struct {
	mu      sync.Mutex
	items   []*queueItem
	running bool // a goroutine is running callbacks and will pick up those that complete meanwhile
}

// queueItem is one callback in a queue. It implements partition.Waiter.
type queueItem struct {
	q    *queue
	f    func(err error)
	done bool
	err  error
}

// add appends f.
func (q *queue) add(f func(err error)) *queueItem {
	t := &queueItem{q: q, f: f}
	q.mu.Lock()
	q.items = append(q.items, t)
	q.mu.Unlock()
	return t
}

// Done completes the item; f runs with err once all earlier items have run. Only the first call has an effect.
func (t *queueItem) Done(err error) {
	q := t.q
	q.mu.Lock()
	if !t.done {
		t.done, t.err = true, err
	}
	if q.running {
		q.mu.Unlock()
		return
	}
	q.running = true
	for len(q.items) > 0 && q.items[0].done {
		next := q.items[0]
		q.items[0] = nil
		q.items = q.items[1:]
		q.mu.Unlock()
		next.f(next.err)
		q.mu.Lock()
	}
	if len(q.items) == 0 {
		q.items = nil
	}
	q.running = false
	q.mu.Unlock()
}

// remove drops an item whose callback is no longer needed, if it is done and waits only for earlier items.
func (q *queue) remove(t *queueItem) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.done {
		q.items = slices.DeleteFunc(q.items, func(other *queueItem) bool { return other == t })
	}
}

// empty reports whether no callback is waiting.
func (q *queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

// failAll completes every outstanding item with err.
func (q *queue) failAll(err error) {
	q.mu.Lock()
	waiting := slices.Clone(q.items)
	q.mu.Unlock()
	for _, t := range waiting {
		t.Done(err)
	}
}
