// Package sleep provides a cancellable sleep.
package sleep

import (
	"context"
	"time"
)

// For waits for d, or until ctx ends. It returns the cause if ctx has ended by then.
func For(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}
