package dispatch

import (
	"context"
	"time"

	"github.com/streambus/streambus/internal/backoff"
)

// Backoff paces the attempts of one operation. The pause starts at Min, and doubles up to Max if that is larger.
type Backoff struct {
	Min, Max time.Duration
	last     time.Duration
}

// Wait pauses, but not beyond the end of ctx or the closing of wake, which may be nil. It reports whether ctx is alive.
func (b *Backoff) Wait(ctx context.Context, wake <-chan struct{}) bool {
	b.last = backoff.Next(b.last, b.Min, max(b.Min, b.Max))
	select {
	case <-time.After(b.last):
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
