package topics

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/engine"
)

// maxParallel limits how many logs of a topic are opened or deleted concurrently, so that other topics are not starved.
// They share one fsync of the data directory. A log that bypasses the commit log, or changes its durability, waits for
// a checkpoint instead. That is shared too, but its cost grows with the number of logs, so more of them wait together.
const (
	maxParallel             = 64
	maxParallelCheckpointed = 1024
)

// parallelism returns how many logs with these options are opened concurrently.
func parallelism(o *engine.LogOptions) int {
	if o.Durability != engine.Fsync {
		return maxParallelCheckpointed
	}
	return maxParallel
}

// forEach calls f for 0 to n-1, with at most limit calls running concurrently. After an error it starts no more calls,
// and returns the first error.
func forEach(n, limit int, f func(i int) error) error {
	g, failed := errgroup.WithContext(context.Background())
	g.SetLimit(limit)
	for i := 0; i < n && failed.Err() == nil; i++ {
		g.Go(func() error {
			// Another call may have failed while g.Go waited for a free slot.
			if failed.Err() != nil {
				return nil
			}
			return f(i)
		})
	}
	return g.Wait()
}
