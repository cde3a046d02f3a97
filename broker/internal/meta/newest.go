package meta

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// publisher holds the latest Image and notifies watchers of each new one.
type newest struct {
	image atomic.Pointer[Image]

	watching sync.Mutex // held while an Image is published and the watchers are called
	watches  map[*watch]struct{}
}

// Image returns the current metadata.
func (n *newest) Image() *Image { return n.image.Load() }

// publish makes i the current Image.
func (n *newest) publish(i *Image) {
	n.watching.Lock()
	defer n.watching.Unlock()
	n.image.Store(i)
	for w := range n.watches {
		w.f(i)
	}
}

type watch struct{ f func(*Image) }

// Watch calls f with the current Image and then with each later one, in order, until cancel is called. f must be quick,
// and must call neither cancel nor any Store method except Image.
func (n *newest) Watch(f func(*Image)) (cancel func()) {
	n.watching.Lock()
	defer n.watching.Unlock()
	w := &watch{f}
	n.watches[w] = struct{}{}
	f(n.Image())
	return func() {
		n.watching.Lock()
		defer n.watching.Unlock()
		delete(n.watches, w)
	}
}

// Await waits until the Image includes the entry with this index. Errors: the context's.
func (n *newest) Await(ctx context.Context, index uint64) error {
	return n.Until(ctx, func(i *Image) bool { return i.index >= index })
}

// check evaluates f on the latest Image, after all watchers have seen it.
func (n *newest) told(f func(*Image) bool) bool {
	n.watching.Lock()
	defer n.watching.Unlock()
	return f(n.Image())
}

// Until waits until an Image satisfies f and all watchers have seen it. f must be quick. Errors: the context's.
func (n *newest) Until(ctx context.Context, f func(*Image) bool) error {
	if n.told(f) {
		return nil
	}
	there := make(chan struct{})
	var once sync.Once
	cancel := n.Watch(func(i *Image) {
		if f(i) {
			once.Do(func() { close(there) })
		}
	})
	defer cancel()
	select {
	case <-there:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
}
