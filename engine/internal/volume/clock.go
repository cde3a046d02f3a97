package volume

import "time"

// times holds a Volume's clocks.
type times struct {
	now   func() time.Time
	begun time.Time // monotonic start time
	clock steadyClock
	lags  chan struct{}

	// Guarded by clock.mu.
	started time.Time // LatestTime at the start
	limit   time.Time // the latest possible start time, by other clocks; zero if unknown
	agreed  time.Time // the start time by the clocks of a majority; zero if unknown
}

// Stamp returns the wall clock, or the majority's time if that differs.
func (t *times) Stamp() time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	wall, _ := t.estimate()
	t.clock.backdating = t.clock.by < 0
	return wall
}

// Redate returns a timestamp as it would be if the clock had not been behind.
func (t *times) Redate(stamp time.Time) time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.clock.redate(stamp)
}

// RedateFile returns the latest time at which a file with a modification time can have been written. The wall clock dates
// files even while Stamp does not follow it.
func (t *times) RedateFile(modified time.Time) time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	if lag := t.clock.lag; modified.Sub(lag.At) <= maxJumpWait { // the saved state trails a crash
		return modified.Add(lag.By)
	}
	return modified
}

// LimitedTime is Stamp, up to the limit of LimitTime.
func (t *times) LimitedTime() time.Time {
	wall, _ := t.both()
	return wall
}

// SteadyTime returns the time by which data expires: the earlier of LimitedTime and the time without the jumps that are
// not accepted yet. So data that is recent by either is kept.
func (t *times) SteadyTime() time.Time { return earlier(t.both()) }

// LatestTime is the later of those two times. The engine's own deadlines count from it, so that they do not come
// closer when a jump is accepted or a clock is corrected.
func (t *times) LatestTime() time.Time { return later(t.both()) }

func (t *times) both() (wall, jumpless time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.read()
}

// read returns LimitedTime, and the time without the jumps. The caller holds clock.mu.
func (t *times) read() (wall, jumpless time.Time) {
	wall, jumpless = t.estimate()
	if !t.limit.IsZero() {
		wall = earlier(wall, t.limit.Add(t.clock.mono))
	}
	return wall, jumpless
}

// estimate returns Stamp, and the time without its jumps. The caller holds clock.mu.
func (t *times) estimate() (wall, jumpless time.Time) {
	own, elapsed := t.now(), t.Elapsed()
	wall = own
	if agreed := t.agreed.Add(elapsed); !t.agreed.IsZero() && own.Sub(agreed).Abs() > t.clock.maxJump {
		wall = agreed
	}
	jumpless = t.clock.read(wall, elapsed)
	if t.clock.noteLag(own, later(wall, jumpless)) {
		select {
		case t.lags <- struct{}{}:
		default:
		}
	}
	return wall, jumpless
}

// ClockLags is signaled when the wall clock has fallen behind, so that the caller saves the state at once.
func (t *times) ClockLags() <-chan struct{} { return t.lags }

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
	t.limit = t.startBy(limit)
}

// SetMajorityTime sets the time of a majority of the clocks, which advances with the monotonic clock. The zero time unsets it.
func (t *times) SetMajorityTime(now time.Time) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.agreed = t.startBy(now)
}

// MajorityTime returns the time of SetMajorityTime, or zero.
func (t *times) MajorityTime() time.Time {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	if t.agreed.IsZero() {
		return time.Time{}
	}
	return t.agreed.Add(t.Elapsed())
}

// startBy returns the start time by a clock that shows now, or zero for zero.
func (t *times) startBy(now time.Time) time.Time {
	if now.IsZero() {
		return time.Time{}
	}
	return now.Round(0).Add(-t.Elapsed())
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
