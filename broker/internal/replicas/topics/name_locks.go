package topics

import (
	"context"
	"fmt"
	"sync"
)

// nameLocks locks the names of topics that are being created, grown or deleted. Names that collide in metrics share a
// lock.
type nameLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed on release
}

// acquire locks a topic name until release is called.
func (n *nameLocks) acquire(ctx context.Context, topic string) (release func(), err error) {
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
