// Package timerqueue runs the timers of many keys on one goroutine. The group and transaction coordinators use it for
// the deadlines of their state machines.
package timerqueue

import (
	"container/heap"
	"context"
	"sync"
	"time"
)

// maxSleep bounds one sleep of Run, so that a deadline without a monotonic reading follows wall-clock changes.
const maxSleep = time.Hour

// Queue holds at most one deadline per key. It is safe for concurrent use, and its lock is a leaf: a caller that
// orders the updates of a key with its own lock may hold that lock around Set and Cancel.
type Queue[K comparable] struct {
	wake chan struct{} // signaled when Run may have to wake up sooner

	mu    sync.Mutex
	byKey map[K]*timer[K]
	heap  timerHeap[K]
}

// New returns an empty Queue. Its timers fire only while Run is running.
func New[K comparable]() *Queue[K] {
	return &Queue[K]{wake: make(chan struct{}, 1), byKey: map[K]*timer[K]{}}
}

// Set schedules key for the given time, replacing any previous deadline.
func (q *Queue[K]) Set(key K, at time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := q.byKey[key]
	earlier := t == nil || at.Before(t.at)
	if t == nil {
		t = &timer[K]{key: key, at: at}
		q.byKey[key] = t
		heap.Push(&q.heap, t)
	} else {
		t.at = at
		heap.Fix(&q.heap, t.index)
	}
	if earlier && t.index == 0 {
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
}

// Cancel removes the deadline of key, if it has one.
func (q *Queue[K]) Cancel(key K) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t := q.byKey[key]; t != nil {
		q.remove(t)
	}
}

// Len returns the number of scheduled keys.
func (q *Queue[K]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.heap)
}

// Run calls fire for each key whose deadline has passed, earliest first, until ctx ends. It removes the key first, so
// fire may schedule it again. A Set or Cancel that races with the deadline does not stop that call, so fire must
// tolerate a key that is no longer due. At most one Run may be active.
func (q *Queue[K]) Run(ctx context.Context, fire func(K)) {
	sleep := time.NewTimer(maxSleep)
	defer sleep.Stop()
	for ctx.Err() == nil {
		due, wait := q.popDue(time.Now())
		if due != nil {
			fire(due.key)
			continue
		}
		sleep.Reset(wait)
		select {
		case <-sleep.C:
		case <-q.wake:
		case <-ctx.Done():
		}
	}
}

// popDue removes and returns the earliest timer if it is due. Otherwise it returns how long to sleep.
func (q *Queue[K]) popDue(now time.Time) (due *timer[K], wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.heap) == 0 {
		return nil, maxSleep
	}
	t := q.heap[0]
	if t.at.After(now) {
		return nil, min(t.at.Sub(now), maxSleep)
	}
	q.remove(t)
	return t, 0
}

func (q *Queue[K]) remove(t *timer[K]) {
	heap.Remove(&q.heap, t.index)
	delete(q.byKey, t.key)
}

type timer[K any] struct {
	key   K
	at    time.Time
	index int // in the heap
}

// timerHeap implements heap.Interface, earliest deadline first.
type timerHeap[K any] []*timer[K]

func (h timerHeap[K]) Len() int           { return len(h) }
func (h timerHeap[K]) Less(i, j int) bool { return h[i].at.Before(h[j].at) }

func (h timerHeap[K]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *timerHeap[K]) Push(x any) {
	t := x.(*timer[K])
	t.index = len(*h)
	*h = append(*h, t)
}

func (h *timerHeap[K]) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return t
}
