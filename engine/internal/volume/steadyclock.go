package volume

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
)

// A jump is accepted after it has persisted for a minute per second of its size, or for a day. So a clock that is far
// off leaves time to correct it, and a short restart does not delay retention for long. The wait is calendar time: later
// jumps and downtime count toward it, but no jump toward its own.
const (
	jumpWaitFactor = 60
	maxJumpWait    = 24 * time.Hour
)

func jumpWait(jump time.Duration) time.Duration {
	return min(jump.Abs(), maxJumpWait/jumpWaitFactor) * jumpWaitFactor
}

// steadyClock keeps a jump of the wall clock from deleting data. Downtime is a jump too, because nothing tells it from a
// clock that is wrong at the start.
type steadyClock struct {
	maxJump time.Duration // a smaller one is trusted

	mu   lock.Mutex
	wall time.Time     // the time without the jumps that are not accepted, at the last reading
	mono time.Duration // the monotonic time of that reading
	by   time.Duration // the sum of those jumps; 0 without one
	// The oldest jump is accepted first, and later ones wait after it. If each one restarted the wait, a machine that is
	// off every night would accept none.
	oldest time.Duration // its size
	due    time.Duration // the monotonic time at which it is accepted, if no other follows

	backdating  bool         // it has dated something during the current jump back
	corrections []Correction // the newest last
	lag         Correction   // see ClockState
}

// Correction is a jump back that was undone. What the clock dated meanwhile, within maxJumpWait of At, is younger than it
// seems.
type Correction struct {
	At time.Time // the wrong time
	By time.Duration
}

const maxCorrections = 8

// read returns the time without the jumps that are not accepted. wall must have no monotonic reading; mono is any
// monotonic clock.
func (c *steadyClock) read(wall time.Time, mono time.Duration) time.Time {
	if c.wall.IsZero() {
		c.wall, c.mono = wall, mono
	}
	before, shown := c.by, c.wall.Add(c.by)
	c.wall, c.mono = c.wall.Add(mono-c.mono), mono
	c.by = wall.Sub(c.wall)
	if undone := min(c.by, 0) - before; c.backdating && undone > c.maxJump {
		kept := c.corrections[max(len(c.corrections)+1-maxCorrections, 0):]
		c.corrections = append(slices.Clip(kept), Correction{shown, undone})
	}
	c.oldest = min(max(c.oldest, min(c.by, 0)), max(c.by, 0)) // as far as the clock has not returned
	c.due = min(c.due, mono+jumpWait(c.oldest))
	if since := max(c.by-c.oldest, 0); since >= c.due-mono {
		c.wall, c.by, c.oldest = c.wall.Add(c.oldest), c.by-c.oldest, 0
	}
	switch {
	case c.by.Abs() <= c.maxJump:
		c.wall, c.by, c.oldest = wall, 0, 0
	case c.oldest.Abs() <= c.maxJump:
		c.oldest, c.due = c.by, mono+jumpWait(c.by)
	}
	c.backdating = c.backdating && c.by < 0
	return c.wall
}

// redate returns when a timestamp was really given, but not after the last reading.
func (c *steadyClock) redate(stamp time.Time) time.Time {
	at := stamp
	for _, x := range c.corrections {
		if at.Sub(x.At).Abs() <= maxJumpWait {
			at = at.Add(x.By)
		}
	}
	return later(stamp, earlier(at, c.wall))
}

// noteLag compares the wall clock, by which the kernel dates files, with the probable time. It reports whether the saved
// state would not cover a file that is written now.
func (c *steadyClock) noteLag(wall, probable time.Time) (grown bool) {
	by := probable.Sub(wall)
	if by <= c.maxJump {
		return false
	}
	grown = by-c.lag.By > c.maxJump || wall.Sub(c.lag.At) > maxJumpWait
	c.lag = Correction{later(c.lag.At, wall), max(c.lag.By, by)}
	return grown
}

// confirm takes a time that has certainly been reached, whatever the wall clock says. It accepts a forward jump up to
// there, and restarts the wait of a jump back that it contradicts. It follows a read.
func (c *steadyClock) confirm(reached time.Time) {
	if gain := reached.Sub(c.wall); gain > -c.maxJump {
		gain = max(gain, 0)
		c.wall, c.oldest = c.wall.Add(gain), max(c.oldest-gain, 0)
	}
}

func (c *steadyClock) state() ClockState {
	return ClockState{Time: c.wall, Jump: c.oldest, Wait: max(c.due-c.mono, 0), Corrections: c.corrections, Lag: c.lag}
}

// resume continues from the state of an earlier run, as if no time had passed since.
func (c *steadyClock) resume(s ClockState, mono time.Duration) {
	c.wall, c.mono, c.oldest, c.due = s.Time, mono, s.Jump, mono+s.Wait
	c.by, c.backdating, c.corrections, c.lag = s.Jump, s.Jump < 0, s.Corrections, s.Lag
}
