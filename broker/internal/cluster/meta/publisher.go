package meta

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// publisher holds the latest Image and notifies watchers of each new one.
type publisher struct {
	image atomic.Pointer[Image]

	mu      sync.Mutex // held while an Image is published and the watchers are called
	watches map[*watch]struct{}
}

// Image returns the current metadata.
func (p *publisher) Image() *Image { return p.image.Load() }

// publish makes i the current Image.
func (p *publisher) publish(i *Image) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.image.Store(i)
	for w := range p.watches {
		w.f(i)
	}
}

type watch struct{ f func(*Image) }

// Watch calls f with the current Image and then with each later one, in order, until cancel is called. f must be quick,
// and must call neither cancel nor any Store method except Image.
func (p *publisher) Watch(f func(*Image)) (cancel func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &watch{f}
	p.watches[w] = struct{}{}
	f(p.Image())
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.watches, w)
	}
}

// Await waits until the Image includes the entry with this index. Errors: the context's.
func (p *publisher) Await(ctx context.Context, index uint64) error {
	return p.Until(ctx, func(i *Image) bool { return i.index >= index })
}

// check evaluates f on the latest Image, after all watchers have seen it.
func (p *publisher) check(f func(*Image) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return f(p.Image())
}

// Until waits until an Image satisfies f and all watchers have seen it. f must be quick. Errors: the context's.
func (p *publisher) Until(ctx context.Context, f func(*Image) bool) error {
	if p.check(f) {
		return nil
	}
	satisfied := make(chan struct{})
	var once sync.Once
	cancel := p.Watch(func(i *Image) {
		if f(i) {
			once.Do(func() { close(satisfied) })
		}
	})
	defer cancel()
	select {
	case <-satisfied:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
}
