package topics

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// progress tracks how much of the cluster metadata this broker has applied to its topics.
type progress struct {
	mu      sync.Mutex
	applied uint64        // the metadata index that all topics reflect
	changed chan struct{} // closed when applied grows or any topic changes
}

// advance wakes the waiters. applied is the index that all topics now reflect, or 0 if only some topics changed.
func (p *progress) advance(applied uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied = max(p.applied, applied)
	close(p.changed)
	p.changed = make(chan struct{})
}

// reached reports whether all topics reflect the metadata up to index.
func (p *progress) reached(index uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.applied >= index
}

// next returns a channel that is closed at the next change.
func (p *progress) next() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

// Await waits until this broker's topics reflect the metadata up to index, which is always 0 on a standalone broker.
// Errors: the context's.
func (c *Catalog) Await(ctx context.Context, index uint64) error {
	return c.Until(ctx, func() bool { return c.progress.reached(index) })
}

// applyTimeout limits how long a request waits for this broker to apply its change, which a full disk can delay.
// Clients time out after 30 seconds.
const applyTimeout = 15 * time.Second

// awaitApplied is Await for a change that the caller has just made. Errors: ErrNotApplied, also if ctx ends first.
func (c *Catalog) awaitApplied(ctx context.Context, index uint64) error {
	limited, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := c.Await(limited, index); err != nil {
		return fmt.Errorf("%w: %w", ErrNotApplied, err)
	}
	return nil
}

// Until evaluates f after each change to the topics, until it is true. Errors: the context's.
func (c *Catalog) Until(ctx context.Context, f func() bool) error {
	for {
		newer := c.progress.next()
		if f() {
			return nil
		}
		select {
		case <-newer:
		case <-ctx.Done():
			return fmt.Errorf("topics: %w", context.Cause(ctx))
		}
	}
}
