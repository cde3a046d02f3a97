package setup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleContextExpiresWithoutProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		begun, shown := time.Now(), 0
		ctx, cancel := NewIdleContext(t.Context(), 10*time.Second, func(string, time.Duration) { shown++ })
		defer cancel()
		for i := range 6 {
			time.Sleep(9 * time.Second)
			ctx.Progress(i, 6, "steps")
		}
		if ctx.Err() != nil || shown != 6 {
			t.Errorf("while progressing: %v, shown %d times", ctx.Err(), shown)
		}
		<-ctx.Done()
		if took := time.Since(begun); took != 64*time.Second || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Errorf("it ended after %s with %v: want 10s after the last step, by its deadline", took, ctx.Err())
		}
		ctx.Progress(6, 6, "steps")
		if ctx.Err() == nil {
			t.Error("an expired context was revived")
		}
	})
}
