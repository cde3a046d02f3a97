// Package steady is the clock by which a broker dates and expires data, whatever its wall clock does. It is pure: the caller passes
// each Reading, so the engine and the simulator run the same code. Timeouts do not use it.
//
//	wall clock ─▶ Stamp ─▶ Limited ─┬─▶ Steady, the earlier: data expires by it
//	     majority ─┘ └─▶ no jumps ──┴─▶ Latest, the later: deadlines count from it
//
//	majority.go  the other brokers' clocks, which replace and limit this one
//	jumps.go     jumps and downtime, which count only after a wait
//	slow.go      the periods in which the wall clock was behind
//	state.go     what survives a restart
//
// The brokers' probes compare their clocks, the first time before a broker opens its partitions. If the clocks differ, a broker
// expires data by the latest time that a majority has reached, because suspending expiry would fill its disk. For the same reason,
// a returning broker counts its downtime at once, as far as both the majority and a peer's steady time have advanced.
package steady

import "time"

// Reading is what a machine's clocks show at one moment.
type Reading struct {
	Wall    time.Time     // without a monotonic reading
	Elapsed time.Duration // since the Clock's start, by the monotonic clock
}

// startBy returns the start time by a clock that shows now, or zero for zero. The Clock stores other machines' times in that form,
// so that they advance with the monotonic clock.
func (r Reading) startBy(now time.Time) time.Time {
	if now.IsZero() {
		return time.Time{}
	}
	return now.Round(0).Add(-r.Elapsed)
}

// Clock is not safe for concurrent use.
type Clock struct {
	jumps    jumps
	majority majority
	slow     slowPeriods

	started    time.Time // Times.Latest at the start
	backdating bool      // Stamp has dated something during the current jump back
	unsaved    bool      // see TakeUnsaved
}

// New returns a Clock that trusts its first reading, and later jumps of up to maxJump.
func New(r Reading, maxJump time.Duration) *Clock {
	c := &Clock{jumps: jumps{maxJump: maxJump}}
	c.Resume(r, State{Time: r.Wall})
	return c
}

// Resume continues from the state of an earlier run. The time since then is a jump.
func (c *Clock) Resume(r Reading, s State) {
	c.jumps = jumps{maxJump: c.jumps.maxJump, wall: s.Time, mono: r.Elapsed, by: s.Jump, oldest: s.Jump, due: r.Elapsed + s.Wait}
	c.backdating, c.slow = s.Jump < 0, s.Slow
	c.started = r.startBy(c.Read(r).Latest)
}

// State returns the state for Resume, and the sum of the jumps that are not accepted yet.
func (c *Clock) State(r Reading) (s State, jump time.Duration) {
	c.Read(r)
	j := &c.jumps
	return State{Time: j.wall, Jump: j.oldest, Wait: max(j.due-j.mono, 0), Slow: c.slow}, j.by
}

// TakeUnsaved reports once that the wall clock has fallen so far behind that the caller must save the State now. The saved one
// would not cover the files that are being written.
func (c *Clock) TakeUnsaved() (unsaved bool) {
	unsaved, c.unsaved = c.unsaved, false
	return unsaved
}

// Times are the times of one Reading.
type Times struct {
	// Limited is Clock.Stamp, up to the limit that the other clocks set.
	Limited time.Time
	// Steady is the earlier of Limited and the time without the jumps that are not accepted yet. Data expires by it, so data that is
	// recent by either is kept.
	Steady time.Time
	// Latest is the later of those two. Deadlines count from it, so that they do not come closer when a jump is accepted or a clock
	// is corrected.
	Latest time.Time
	// Started is the time of the start, ignoring any jump since. Only Latest holds it back, as when a clock that was ahead at the
	// start is corrected.
	Started time.Time

	stamp time.Time
}

// Read advances the clock.
func (c *Clock) Read(r Reading) Times {
	j, stamp := &c.jumps, r.Wall
	if agreed := c.Agreed(r); !agreed.IsZero() && r.Wall.Sub(agreed).Abs() > j.maxJump {
		stamp = agreed
	}
	expected := j.wall.Add(r.Elapsed - j.mono)
	if undone := min(stamp.Sub(expected), 0) - j.by; c.backdating && undone > j.maxJump {
		c.slow = c.slow.with(SlowPeriod{At: j.wall.Add(j.by), By: undone, Stamped: true})
	}
	jumpless := j.read(stamp, r.Elapsed)
	c.backdating = c.backdating && j.by < 0
	if probable := later(stamp, jumpless); probable.Sub(r.Wall) > j.maxJump {
		c.unsaved = c.unsaved || probable.Sub(c.slow.redateFile(r.Wall)) > j.maxJump
		c.slow = c.slow.with(SlowPeriod{At: r.Wall, By: probable.Sub(r.Wall)})
	}
	t := Times{stamp: stamp, Limited: stamp}
	if limit := c.majority.limit; !limit.IsZero() {
		t.Limited = earlier(stamp, limit.Add(r.Elapsed))
	}
	t.Steady, t.Latest = earlier(t.Limited, jumpless), later(t.Limited, jumpless)
	t.Started = earlier(c.started, t.Latest.Add(j.maxJump-r.Elapsed))
	return t
}

// Stamp returns the time with which to date data: the wall clock, or the majority's time if that differs.
func (c *Clock) Stamp(r Reading) time.Time {
	stamp := c.Read(r).stamp
	c.backdating = c.jumps.by < 0
	return stamp
}

// Confirm accepts a forward jump at once, up to a time that has certainly been reached.
func (c *Clock) Confirm(r Reading, reached time.Time) {
	c.Read(r)
	c.jumps.confirm(reached)
}

// Redate returns a timestamp as it would be if the clock had not been behind, but moves none beyond the last reading.
func (c *Clock) Redate(stamp time.Time) time.Time {
	return later(stamp, earlier(c.slow.redateStamp(stamp), c.jumps.wall))
}

// RedateFile returns the latest time at which a file with a modification time can have been written.
func (c *Clock) RedateFile(modified time.Time) time.Time { return c.slow.redateFile(modified) }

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
