package steady

import "time"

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

// jumps keeps a jump of the wall clock from deleting data. Downtime is a jump too, because nothing tells it from a
// clock that is wrong at the start.
type jumps struct {
	maxJump time.Duration // a smaller one is trusted

	wall time.Time     // the time without the jumps that are not accepted, at the last reading
	mono time.Duration // the monotonic time of that reading
	by   time.Duration // the sum of those jumps; 0 without one
	// The oldest jump is accepted first, and later ones wait after it. If each one restarted the wait, a machine that is
	// off every night would accept none.
	oldest time.Duration // its size
	due    time.Duration // the monotonic time at which it is accepted, if no other follows
}

// read returns the time without the jumps that are not accepted. wall must have no monotonic reading; mono is any
// monotonic clock.
func (c *jumps) read(wall time.Time, mono time.Duration) time.Time {
	if c.wall.IsZero() {
		c.wall, c.mono = wall, mono
	}
	c.wall, c.mono = c.wall.Add(mono-c.mono), mono
	c.by = wall.Sub(c.wall)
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
	return c.wall
}

// confirm takes a time that has certainly been reached, whatever the wall clock says. It accepts a forward jump up to
// there, and restarts the wait of a jump back that it contradicts. It follows a read.
func (c *jumps) confirm(reached time.Time) {
	if gain := reached.Sub(c.wall); gain > -c.maxJump {
		gain = max(gain, 0)
		c.wall, c.oldest = c.wall.Add(gain), max(c.oldest-gain, 0)
	}
}
