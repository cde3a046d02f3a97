package launch

import (
	"context"
	"errors"
	"sync"
)

// Together starts n brokers of this process concurrently, because a broker becomes ready only with a quorum. The first
// failure cancels the other starts, which would wait for it.
func Together(ctx context.Context, n int, start func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if errs[i] = start(ctx, i); errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
