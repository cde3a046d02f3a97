package script

import (
	"context"
	"time"

	"github.com/streambus/streambus/internal/cputime"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Stopwatch measures how long a script has run. Time that the process spends waiting for a busy machine does not count.
type Stopwatch struct {
	started time.Time
	cpu     time.Duration
}

// StartStopwatch returns a running stopwatch.
func StartStopwatch() Stopwatch { return Stopwatch{time.Now(), cputime.Used()} }

// elapsed returns the process's CPU time, or the real time if that is less, as with several busy threads.
func (w Stopwatch) elapsed() time.Duration { return min(time.Since(w.started), cputime.Used()-w.cpu) }

// WithLimit returns a context that ends with the cause ErrTimeout when the stopwatch reaches the limit.
func (w Stopwatch) WithLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for rest := limit - w.elapsed(); rest > 0; rest = limit - w.elapsed() {
			if pace.Sleep(ctx, max(rest, time.Millisecond)) != nil {
				return
			}
		}
		cancel(ErrTimeout)
	}()
	return ctx, func() { cancel(nil) }
}
