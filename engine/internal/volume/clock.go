package volume

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/internal/steady"
)

// times is the shell around a Volume's steady.Clock, which has all the rules. It only reads the machine's clocks, under a lock.
type times struct {
	now   func() time.Time
	begun time.Time // monotonic start time
	lags  chan struct{}

	mu    lock.Mutex
	clock *steady.Clock

	// trustedMs is the last Unix millisecond in which the clock's stamp was the wall clock. It is written under mu.
	trustedMs atomic.Int64
}

// Elapsed is the time since New by the monotonic clock, never 0.
func (t *times) Elapsed() time.Duration { return max(time.Since(t.begun), 1) }

func (t *times) reading() steady.Reading { return steady.Reading{Wall: t.now(), Elapsed: t.Elapsed()} }

// unlock releases mu, and passes on the clock's request to be saved.
func (t *times) unlock() {
	unsaved := t.clock.TakeUnsaved()
	t.mu.Unlock()
	if unsaved {
		select {
		case t.lags <- struct{}{}:
		default:
		}
	}
}

// ClockLags is signaled when the wall clock has fallen behind, so that the caller saves the state at once.
func (t *times) ClockLags() <-chan struct{} { return t.lags }

// LimitedTime returns steady.Times.Limited.
func (t *times) LimitedTime() time.Time { return t.read().Limited }

// SteadyTime returns steady.Times.Steady.
func (t *times) SteadyTime() time.Time { return t.read().Steady }

// LatestTime returns steady.Times.Latest.
func (t *times) LatestTime() time.Time { return t.read().Latest }

// WallTime converts a result of Elapsed to a time, ignoring any jump of the wall clock since the start.
func (t *times) WallTime(elapsed time.Duration) time.Time { return t.read().Started.Add(elapsed) }

// read calls steady.Clock.Read.
func (t *times) read() steady.Times {
	t.mu.Lock()
	defer t.unlock()
	return t.clock.Read(t.reading())
}

// Stamp calls steady.Clock.Stamp. Every produced batch needs a stamp, so while the wall clock is right, only the first call in each
// millisecond takes the lock.
func (t *times) Stamp() time.Time {
	if now := t.now(); now.UnixMilli() == t.trustedMs.Load() {
		return now
	}
	t.mu.Lock()
	defer t.unlock()
	r := t.reading()
	stamp := t.clock.Stamp(r)
	if stamp.Equal(r.Wall) {
		t.trustedMs.Store(stamp.UnixMilli())
	} else {
		t.trustedMs.Store(0)
	}
	return stamp
}

// Redate calls steady.Clock.Redate.
func (t *times) Redate(stamp time.Time) time.Time {
	t.mu.Lock()
	defer t.unlock()
	return t.clock.Redate(stamp)
}

// RedateFile calls steady.Clock.RedateFile.
func (t *times) RedateFile(modified time.Time) time.Time {
	t.mu.Lock()
	defer t.unlock()
	return t.clock.RedateFile(modified)
}

// Clock calls steady.Clock.State.
func (t *times) Clock() (s steady.State, jump time.Duration) {
	t.mu.Lock()
	defer t.unlock()
	return t.clock.State(t.reading())
}

// ResumeClock calls steady.Clock.Resume.
func (t *times) ResumeClock(s steady.State) {
	t.mu.Lock()
	defer t.unlock()
	t.clock.Resume(t.reading(), s)
}

// ConfirmTime calls steady.Clock.Confirm.
func (t *times) ConfirmTime(reached time.Time) {
	t.mu.Lock()
	defer t.unlock()
	t.clock.Confirm(t.reading(), reached)
}

// LimitTime calls steady.Clock.Limit.
func (t *times) LimitTime(limit time.Time) {
	t.mu.Lock()
	defer t.unlock()
	t.clock.Limit(t.reading(), limit)
}

// ObserveClocks calls steady.Clock.Observe.
func (t *times) ObserveClocks(others []steady.Peer, brokers int) steady.Observation {
	t.mu.Lock()
	defer t.unlock()
	t.trustedMs.Store(0)
	return t.clock.Observe(t.reading(), others, brokers)
}

// MajorityTime calls steady.Clock.Agreed.
func (t *times) MajorityTime() time.Time {
	t.mu.Lock()
	defer t.unlock()
	return t.clock.Agreed(t.reading())
}
