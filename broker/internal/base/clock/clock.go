// Package clock defines the one clock that the broker's components take. Timeouts do not use it, but the monotonic clock.
package clock

import "time"

// Clock is implemented by engine.Clock, which documents the rules.
type Clock interface {
	// Wall is this machine's time, against which credentials are validated.
	Wall() time.Time
	// Stamp dates whatever the broker writes. Clients' timestamps are validated against it.
	Stamp() time.Time
	// Age is the time that has certainly passed since a Stamp or a client's timestamp. It is only for deletion.
	Age(stamp time.Time) time.Duration
}

// Func is a Clock that trusts one reading.
type Func func() time.Time

// Wall implements Clock.
func (f Func) Wall() time.Time { return f() }

// Stamp implements Clock.
func (f Func) Stamp() time.Time { return f() }

// Age implements Clock.
func (f Func) Age(stamp time.Time) time.Duration { return f().Sub(stamp) }

// OrSystem returns c, or the system's clock if c is nil.
func OrSystem(c Clock) Clock {
	if c == nil {
		return Func(time.Now)
	}
	return c
}
