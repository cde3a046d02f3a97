// Package parallel overlaps blocking calls.
package parallel

import (
	"sync"
	"sync/atomic"
)

// Each calls f for each item, from at most limit goroutines, and returns the errors in the order of the items.
func Each[T any](items []T, limit int, f func(T) error) []error {
	var wg sync.WaitGroup
	var taken atomic.Int64
	errs := make([]error, len(items))
	for range min(len(items), limit) {
		wg.Go(func() {
			for i := taken.Add(1) - 1; i < int64(len(items)); i = taken.Add(1) - 1 {
				errs[i] = f(items[i])
			}
		})
	}
	wg.Wait()
	return errs
}
