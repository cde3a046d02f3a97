package engine

import (
	"time"

	"github.com/streambus/streambus/internal/steady"
)

// Clock gives the engine's users the time that the engine itself uses, which withstands jumps of the wall clock. Stamp dates
// what they write, and Age decides what they delete. The package comment explains the rules under "Time".
type Clock struct{ e *Engine }

// Clock returns the engine's clock.
func (e *Engine) Clock() Clock { return Clock{e} }

// Wall returns Options.Now.
func (c Clock) Wall() time.Time { return c.e.o.Now() }

// Stamp returns the wall clock, or the time of the cluster's majority if that differs by more than Options.MaxClockJump.
func (c Clock) Stamp() time.Time { return c.e.vol.Stamp() }

// Age returns the age of a timestamp by SteadyTime. If the timestamp was taken while the clock was behind, correcting the
// clock does not make it older.
func (c Clock) Age(stamp time.Time) time.Duration {
	return c.e.vol.SteadyTime().Sub(c.e.vol.Redate(stamp))
}

// Jump returns Stats.ClockJump.
func (c Clock) Jump() time.Duration {
	_, jump := c.e.vol.Clock()
	return jump
}

// SteadyTime returns the time by which data expires. It is Clock.Stamp, unless that has jumped by more than
// Options.MaxClockJump, in this run or since the last one. Then it is the earlier of the times with and without the jump,
// so data that is recent by either is kept. A jump is accepted a minute later for each of its seconds, or after a day.
func (e *Engine) SteadyTime() time.Time { return e.vol.SteadyTime() }

// ObserveClocks calls steady.Clock.Observe on the engine's clock.
func (e *Engine) ObserveClocks(others []steady.Peer, brokers int) steady.Observation {
	return e.vol.ObserveClocks(others, brokers)
}

// MajorityTime returns steady.Clock.Agreed.
func (e *Engine) MajorityTime() time.Time { return e.vol.MajorityTime() }

// LimitTime tells the engine that the current time is no later than limit, whatever the wall clock says. The limit advances
// with the monotonic clock, and bounds SteadyTime and the age of producers. The zero time lifts it.
func (e *Engine) LimitTime(limit time.Time) { e.vol.LimitTime(limit) }

// ConfirmTime tells the engine that other machines or an operator have confirmed that the current time is no earlier than
// reached. The engine accepts a forward jump at once up to that time.
func (e *Engine) ConfirmTime(reached time.Time) { e.vol.ConfirmTime(reached) }
