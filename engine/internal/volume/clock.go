package volume

import "time"

// times holds a Volume's clocks.
type times struct {
	now   func() time.Time
	begun time.Time // monotonic start time
	clock steadyClock

	// Guarded by clock.mu.
	started time.Time // wall-clock start time
	limit   time.Time // the latest possible start time, by other clocks; zero if unknown
}

// SteadyTime returns the time by which data expires. It follows the wall clock until that jumps by more than
// Options.MaxJump. Then, until the jump is accepted or the clock returns, it is the earlier of the wall time and the time
// without the jump, so data that is recent by either is kept.
func (t *times) SteadyTime() time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	earliest, _ := t.read()
	return earliest
}

// LatestTime is the later of those two times. It dates whatever expires by SteadyTime, which thus does not age when a
// jump is accepted.
func (t *times) LatestTime() time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	_, latest := t.read()
	return latest
}

// read returns SteadyTime and LatestTime. The caller holds clock.mu.
func (t *times) read() (earliest, latest time.Time) {
	elapsed := t.Elapsed()
	earliest, latest = t.clock.read(t.now(), elapsed)
	if t.limit.IsZero() {
		return earliest, latest
	}
	return earlier(earliest, t.limit.Add(elapsed)), earlier(latest, t.limit.Add(elapsed))
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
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
	t.clock.resume(s, t.Elapsed())
	_, latest := t.read()
	t.started = latest.Add(-t.clock.mono)
}

// ConfirmTime accepts a forward jump up to a time that another machine's SteadyTime has reached.
func (t *times) ConfirmTime(other time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.read()
	t.clock.confirm(other)
}

// LimitTime keeps SteadyTime, LatestTime and WallTime from passing a time that advances with the monotonic clock. The
// zero time says that the wall clock is right again.
func (t *times) LimitTime(limit time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	switch elapsed := t.Elapsed(); {
	case !limit.IsZero():
		t.limit = limit.Round(0).Add(-elapsed)
		t.started = earlier(t.started, t.limit)
	case !t.limit.IsZero():
		t.limit, t.started = time.Time{}, t.now().Add(-elapsed)
	}
}

// Elapsed is the time since New by the monotonic clock, never 0.
func (t *times) Elapsed() time.Duration { return max(time.Since(t.begun), 1) }

// WallTime converts a result of Elapsed to a time, ignoring any jump of the wall clock since New. Only a clock that was
// ahead at the start, and has returned, sets it back.
func (t *times) WallTime(elapsed time.Duration) time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	_, latest := t.read()
	return earlier(t.started, latest.Add(t.clock.maxJump-t.clock.mono)).Add(elapsed)
}
