package meta

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// newest is the Image that counts by now, and who is told of each later one.
type newest struct {
	image atomic.Pointer[Image]

	watching sync.Mutex // held while an Image is published, and told
	watches  map[*watch]struct{}
}

// Image is the metadata as it is now.
func (n *newest) Image() *Image { return n.image.Load() }

// publish makes an Image the newest.
func (n *newest) publish(i *Image) {
	n.watching.Lock()
	defer n.watching.Unlock()
	n.image.Store(i)
	for w := range n.watches {
		w.f(i)
	}
}

type watch struct{ f func(*Image) }

// Watch has f called with the Image that there is, at once, and with each later one, in order, until cancel is called. f must be quick
// and must not call the Store, but for Image, nor cancel.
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

// Await returns when the Image is as new as an entry. Errors: the context's.
func (n *newest) Await(ctx context.Context, index uint64) error {
	return n.Until(ctx, func(i *Image) bool { return i.index >= index })
}

// told asks f of the newest Image, while none is being published.
func (n *newest) told(f func(*Image) bool) bool {
	n.watching.Lock()
	defer n.watching.Unlock()
	return f(n.Image())
}

// Until returns when an Image is as f wants it, and all who Watch have been told of it. f must be quick. Errors: the context's.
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
