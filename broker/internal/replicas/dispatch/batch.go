package dispatch

import "sync"

// Batcher sends items to destinations of type K. An item leaves at once if its destination has a free call, and otherwise
// with all others that arrive meanwhile, so batches grow with the load and no timer is needed. Send always starts after
// the Add of each of its items. An idle Batcher has no goroutine and no queue.
//
// Set the exported fields before the first Add. A Batcher is safe for concurrent use, and the caller must close it.
type Batcher[K comparable, T any] struct {
	Send     func(to K, batch []T) // owns batch, and may call Add
	MaxCalls int                   // the limit of concurrent Send calls for one destination
	MaxSize  int                   // a batch ends with the item that reaches this size; 0 means no limit
	Size     func(T) int           // the size of an item; if nil, each item counts as 1

	mu     sync.Mutex
	queues map[K]*queue[T] // only destinations that have a sender
	closed bool
	wg     sync.WaitGroup
}

type queue[T any] struct {
	waiting []T
	senders int
}

// Add queues an item without blocking. After Close it does nothing, and returns false.
func (b *Batcher[K, T]) Add(to K, item T) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}

	q := b.queues[to]
	if q == nil {
		if b.queues == nil {
			b.queues = map[K]*queue[T]{}
		}
		q = new(queue[T])
		b.queues[to] = q
	}

	q.waiting = append(q.waiting, item)
	if q.senders < b.MaxCalls {
		q.senders++
		b.wg.Go(func() {
			for batch := b.take(to, q); len(batch) > 0; batch = b.take(to, q) {
				b.Send(to, batch)
			}
		})
	}
	return true
}

// take returns the next batch. If there is none, the sender must stop.
func (b *Batcher[K, T]) take(to K, q *queue[T]) (batch []T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for size := 0; n < len(q.waiting) && (b.MaxSize == 0 || size < b.MaxSize); n++ {
		if b.Size == nil {
			size++
		} else {
			size += b.Size(q.waiting[n])
		}
	}

	batch, q.waiting = q.waiting[:n:n], q.waiting[n:]
	if n == 0 {
		q.senders--
		if q.senders == 0 {
			delete(b.queues, to)
		}
	}
	return batch
}

// Close refuses further items, and returns when all earlier ones have been passed to Send and those calls have ended.
// The caller should first make Send fail quickly.
func (b *Batcher[K, T]) Close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.wg.Wait()
}
