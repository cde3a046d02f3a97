package volume

import "time"

// times holds a Volume's clocks.
type times struct {
	now   func() time.Time
	begun time.Time // monotonic start time
	clock steadyClock

	// Guarded by clock.mu.
	started time.Time // LatestTime at the start
	limit   time.Time // the latest possible start time, by other clocks; zero if unknown
}

// LimitedTime is the wall clock, up to the limit of LimitTime.
func (t *times) LimitedTime() time.Time {
	wall, _ := t.both()
	return wall
}

// SteadyTime returns the time by which data expires: the earlier of LimitedTime and the time without the jumps that are
// not accepted yet. So data that is recent by either is kept.
func (t *times) SteadyTime() time.Time { return earlier(t.both()) }

// LatestTime is the later of those two times. It dates whatever expires by SteadyTime, which thus does not age when a
// jump is accepted or a clock is corrected.
func (t *times) LatestTime() time.Time { return later(t.both()) }

func (t *times) both() (wall, jumpless time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.read()
}

// read returns LimitedTime, and the time without the jumps. The caller holds clock.mu.
func (t *times) read() (wall, jumpless time.Time) {
	wall, elapsed := t.now(), t.Elapsed()
	if jumpless = t.clock.read(wall, elapsed); !t.limit.IsZero() {
		wall = earlier(wall, t.limit.Add(elapsed))
	}
	return wall, jumpless
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Clock returns the state for ResumeClock, and the sum of the jumps that SteadyTime does not follow yet.
func (t *times) Clock() (s ClockState, jump time.Duration) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.read()
	return t.clock.state(), t.clock.by
}

// ResumeClock makes the time since an earlier run's state a jump.
func (t *times) ResumeClock(s ClockState) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	elapsed := t.Elapsed()
	t.clock.resume(s, elapsed)
	t.started = later(t.read()).Add(-elapsed)
}

// ConfirmTime advances the time without the jumps to one that has certainly been reached.
func (t *times) ConfirmTime(reached time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.read()
	t.clock.confirm(reached)
}

// LimitTime keeps LimitedTime from passing a time that advances with the monotonic clock. The zero time lifts the limit.
func (t *times) LimitTime(limit time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	if t.limit = limit.Round(0); !limit.IsZero() {
		t.limit = t.limit.Add(-t.Elapsed())
	}
}

// Elapsed is the time since New by the monotonic clock, never 0.
func (t *times) Elapsed() time.Duration { return max(time.Since(t.begun), 1) }

// WallTime converts a result of Elapsed to a time, ignoring any jump of the wall clock since the start. Only LatestTime
// holds it back, as when a clock that was ahead at the start is corrected.
func (t *times) WallTime(elapsed time.Duration) time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	latest := later(t.read())
	return earlier(t.started, latest.Add(t.clock.maxJump-t.clock.mono)).Add(elapsed)
}
