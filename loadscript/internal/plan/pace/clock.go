package pace

import (
	"context"
	"time"

	"github.com/streambus/streambus/internal/sleep"
)

// Clock measures time since the start of a run.
type Clock interface {
	// Now returns the time since the start. It is monotonic.
	Now() time.Duration
	// Sleep waits for d. It returns ctx's error if ctx ends first.
	Sleep(ctx context.Context, d time.Duration) error
}

// Wall is the real monotonic clock, or the virtual one in a testing/synctest bubble.
type Wall struct{ start time.Time }

// NewWall starts a clock at zero now.
func NewWall() *Wall { return &Wall{start: time.Now()} }

// NewWallAt returns a clock whose zero is the given wall time. Later steps of the system clock do not affect it.
func NewWallAt(zero time.Time) *Wall {
	now := time.Now()
	return &Wall{start: now.Add(zero.Round(0).Sub(now.Round(0)))}
}

// Now implements Clock.
func (w *Wall) Now() time.Duration { return time.Since(w.start) }

// Unix converts a time on this clock to Unix nanoseconds, the form that records carry to other processes.
func (w *Wall) Unix(t time.Duration) int64 { return w.start.Add(t).UnixNano() }

// Restart returns a clock whose zero is now. Both clocks map an instant to the same Unix time, even if the system clock
// is stepped.
func (w *Wall) Restart() *Wall { return &Wall{start: w.start.Add(w.Now())} }

// Sleep implements Clock.
func (w *Wall) Sleep(ctx context.Context, d time.Duration) error { return Sleep(ctx, d) }

// Sleep waits for d. It returns ctx's error if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	if sleep.For(ctx, d) != nil {
		return ctx.Err() // callers tell a cancellation by that, and not by its cause
	}
	return nil
}
