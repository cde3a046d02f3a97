package topics

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/engine"
)

// maxParallel limits how many logs of a topic are opened or deleted concurrently, so that other topics are not starved.
// They share one fsync of the data directory. A log that bypasses the commit log, or changes its durability, waits for
// a checkpoint instead. That is shared too, but its cost grows with the number of logs, so more of them wait together.
const (
	atOnce             = 64
	atOnceCheckpointed = 1024
)

// parallelism returns how many logs with these options are opened concurrently.
func side(o *engine.LogOptions) int {
	if o.Durability != engine.Fsync {
		return atOnceCheckpointed
	}
	return atOnce
}

// forEach calls f for 0 to n-1, with at most limit calls running concurrently. After an error it starts no more calls,
// and returns the first error.
func each(n, side int, f func(i int) error) error {
	var begun atomic.Int64
	var failed atomic.Pointer[error]
	var wg sync.WaitGroup
	for range min(n, side) {
		wg.Go(func() {
			for failed.Load() == nil {
				i := int(begun.Add(1)) - 1
				if i >= n {
					return
				}
				if err := f(i); err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

// nameLocks locks the names of topics that are being created, grown or deleted. Names that collide in metrics share a
// lock.
type names struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed on release
}

// acquire locks a topic name until release is called.
func (n *names) hold(ctx context.Context, topic string) (release func(), err error) {
	key := metricName(topic)
	for {
		n.mu.Lock()
		over := n.held[key]
		if over == nil {
			over = make(chan struct{})
			n.held[key] = over
			n.mu.Unlock()
			return func() {
				n.mu.Lock()
				delete(n.held, key)
				n.mu.Unlock()
				close(over)
			}, nil
		}
		n.mu.Unlock()
		select {
		case <-over:
		case <-ctx.Done():
			return nil, fmt.Errorf("topic %s is being created or deleted: %w", topic, context.Cause(ctx))
		}
	}
}
