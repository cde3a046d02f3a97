package volume

import (
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
)

// times holds a Volume's clocks.
type times struct {
	now   func() time.Time
	begun time.Time // monotonic start time
	clock steadyClock

	// Guarded by clock.mu.
	started time.Time // wall-clock start time
	limit   time.Time // the latest possible start time, by other clocks; zero if unknown
}

// SteadyTime returns the time used for retention. It follows the wall clock until that jumps by more than Options.MaxJump.
// Then, for a day or until the clock returns, it is the earlier of the wall time and the time without the jump, so data
// that is recent by either is kept.
func (t *times) SteadyTime() time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	elapsed := t.Elapsed()
	now := t.clock.trust(t.now(), elapsed)
	if limit := t.limit.Add(elapsed); !t.limit.IsZero() && limit.Before(now) {
		return limit
	}
	return now
}

// Jump returns the size of the jump that SteadyTime does not follow yet, or 0.
func (t *times) Jump() time.Duration {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.clock.by
}

// LimitTime keeps SteadyTime and WallTime from passing a time that advances with the monotonic clock. The zero time says
// that the wall clock is right again.
func (t *times) LimitTime(limit time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	switch elapsed := t.Elapsed(); {
	case !limit.IsZero():
		if t.limit = limit.Round(0).Add(-elapsed); t.limit.Before(t.started) {
			t.started = t.limit
		}
	case !t.limit.IsZero():
		t.limit, t.started = time.Time{}, t.clock.trust(t.now(), elapsed).Add(-elapsed)
	}
}

// Elapsed is the time since New by the monotonic clock, never 0.
func (t *times) Elapsed() time.Duration { return max(time.Since(t.begun), 1) }

// WallTime converts a result of Elapsed to a time, ignoring any jump of the wall clock since New.
func (t *times) WallTime(elapsed time.Duration) time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.started.Add(elapsed)
}

// steadyClock keeps a jump of the wall clock from deleting all data. It accepts a jump only after it has persisted for
// a day. It cannot detect a jump between two runs of the program.
type steadyClock struct {
	maxJump time.Duration // a smaller one is trusted

	mu    lock.Mutex
	wall  time.Time     // the last trusted wall time
	mono  time.Duration // the monotonic time at that moment
	by    time.Duration // size of the jump; 0 without one
	since time.Duration // monotonic time of the jump
}

const acceptJumpAfter = 24 * time.Hour

// trust returns the wall time or, during a suspect jump, the earlier of the two times. wall must have no monotonic
// reading; mono is any monotonic clock.
func (c *steadyClock) trust(wall time.Time, mono time.Duration) time.Time {
	if c.wall.IsZero() {
		c.wall, c.mono = wall, mono
	}
	steady := c.wall.Add(mono - c.mono)
	by := wall.Sub(steady)
	if by.Abs() > c.maxJump && (by-c.by).Abs() > c.maxJump {
		c.by, c.since = by, mono
	}
	if by.Abs() <= c.maxJump || mono-c.since >= acceptJumpAfter {
		c.wall, c.mono, c.by = wall, mono, 0
		return wall
	}
	if wall.Before(steady) {
		return wall
	}
	return steady
}
