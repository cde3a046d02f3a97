package memory

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Budget is a FIFO semaphore of bytes. It is safe for concurrent use.
type Budget struct {
	mu      sync.Mutex
	free    int64
	size    atomic.Int64 // changes only under mu
	waiting []*claim
	left    atomic.Int64 // a copy of free for reading without mu
}

type claim struct {
	bytes   int64
	granted chan struct{}
}

// NewBudget returns a budget of the given size.
func NewBudget(bytes int64) *Budget {
	b := new(Budget)
	b.Resize(bytes)
	return b
}

// Resize changes the capacity. Claims that were granted stay, even if they exceed it.
func (b *Budget) Resize(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addFree(bytes - b.size.Swap(bytes))
	b.grant()
}

// Acquire takes n bytes, waiting until they are free or ctx ends. A claim larger than the budget waits until all of it
// is free.
func (b *Budget) Acquire(ctx context.Context, n int64) error {
	return b.acquire(ctx, n, func() {}, nil, nil)
}

// acquire is Acquire that calls onQueued when it begins to wait, and onTick at every tick, without losing its place.
func (b *Budget) acquire(ctx context.Context, n int64, onQueued func(), ticks <-chan time.Time, onTick func()) error {
	c, ok := b.claim(n)
	if ok {
		return nil
	}
	for onQueued(); ; {
		select {
		case <-c.granted:
			return nil
		case <-ticks:
			onTick()
		case <-ctx.Done():
			if !b.withdraw(c) {
				b.Release(n) // granted in the same moment
			}
			return fmt.Errorf("wait for %d of %d bytes of memory: %w", n, b.Size(), context.Cause(ctx))
		}
	}
}

// shortfall is how many more bytes the waiting claims need than are free.
func (b *Budget) shortfall() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := -b.free
	for _, c := range b.waiting {
		n += c.bytes
	}
	return n
}

// TryAcquire takes n bytes if they are free and no claim is waiting.
func (b *Budget) TryAcquire(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) > 0 || n > b.free {
		return false
	}
	b.addFree(-n)
	return true
}

func (b *Budget) claim(n int64) (c *claim, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 && b.fits(n) {
		b.addFree(-n)
		return nil, true
	}
	c = &claim{bytes: n, granted: make(chan struct{})}
	b.waiting = append(b.waiting, c)
	return c, false
}

// addFree changes the free bytes. Callers hold mu.
func (b *Budget) addFree(n int64) {
	b.free += n
	b.left.Store(b.free)
}

// fits reports whether a claim can be granted. One larger than the budget fits when nothing is in use, or it would wait
// forever. Callers hold mu.
func (b *Budget) fits(n int64) bool { return n <= b.free || b.free == b.Size() }

func (b *Budget) withdraw(c *claim) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, w := range b.waiting {
		if w == c {
			b.waiting = append(b.waiting[:i], b.waiting[i+1:]...)
			b.grant()
			return true
		}
	}
	return false
}

// Release returns n bytes.
func (b *Budget) Release(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addFree(n)
	b.grant()
}

// grant serves the head of the queue. It never blocks. Callers hold mu.
func (b *Budget) grant() {
	for len(b.waiting) > 0 && b.fits(b.waiting[0].bytes) {
		b.addFree(-b.waiting[0].bytes)
		close(b.waiting[0].granted)
		b.waiting = b.waiting[1:]
	}
}

// NextClaim returns the bytes that the first waiting claim needs, or 0 if none waits.
func (b *Budget) NextClaim() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 {
		return 0
	}
	return b.waiting[0].bytes
}

// Free returns the unused bytes. It is negative while a claim larger than the budget is held.
func (b *Budget) Free() int64 { return b.left.Load() }

// Size returns the budget's capacity.
func (b *Budget) Size() int64 { return b.size.Load() }

// Usage is a snapshot of a budget.
type Usage struct {
	Used, Size int64 // bytes
	Waiting    int   // claims
}

// Usage returns the current usage.
func (b *Budget) Usage() Usage {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Usage{Used: b.Size() - b.free, Size: b.Size(), Waiting: len(b.waiting)}
}
