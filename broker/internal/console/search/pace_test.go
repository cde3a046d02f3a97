package search

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacer(t *testing.T) {
	for _, c := range []struct {
		name        string
		processors  int
		busy        bool
		work, pause time.Duration
	}{
		{"idle", 2, false, time.Millisecond, 0},
		{"within a slice", 2, true, paceSlice / 2, 0},
		{"two processors", 2, true, time.Millisecond, 3 * time.Millisecond},
		{"four processors", 4, true, time.Millisecond, time.Millisecond},
		{"many processors", 16, true, time.Millisecond, 0},
		{"after a slow read", 2, true, time.Second, maxPause},
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests uint64
			p := NewPacer(func() uint64 { return requests }, c.processors)
			pauseAfter := func(work time.Duration) time.Duration {
				time.Sleep(work)
				begin := time.Now()
				p.Yield()
				return time.Since(begin)
			}
			if c.busy {
				requests++
			}
			if got := pauseAfter(c.work); got != c.pause {
				t.Errorf("%s: paused for %v, want %v", c.name, got, c.pause)
			}
			if c.pause > 0 && pauseAfter(busyPeriod) != 0 {
				t.Errorf("%s: still pauses after the requests have stopped", c.name)
			}
		})
	}
}
