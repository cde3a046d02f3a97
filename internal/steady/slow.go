package steady

import (
	"slices"
	"time"
)

// SlowPeriod is a time during which the wall clock was behind. What that clock has dated is younger than it seems.
type SlowPeriod struct {
	At time.Time     // the last wrong reading
	By time.Duration // the most by which it was behind
	// Stamped means that Clock.Stamp has followed the slow clock, which has since been corrected. Otherwise only files are known to
	// be misdated: the kernel dates them by the wall clock, whatever the majority says.
	Stamped bool
}

const maxStampedPeriods = 8

// slowPeriods is all that a Clock remembers of being behind: the newest stamped periods in order, and then one that sums up the
// others. It is never modified in place, so a State can share it.
type slowPeriods []SlowPeriod

// split returns the stamped periods and the summary, which may be zero.
func (s slowPeriods) split() (stamped slowPeriods, rest SlowPeriod) {
	if n := len(s); n > 0 && !s[n-1].Stamped {
		return s[:n-1], s[n-1]
	}
	return s, rest
}

// with returns the list with another period.
func (s slowPeriods) with(p SlowPeriod) slowPeriods {
	stamped, rest := s.split()
	if p.Stamped {
		return slices.Concat(stamped[max(len(stamped)+1-maxStampedPeriods, 0):], slowPeriods{p}, s[len(stamped):])
	}
	return append(slices.Clip(stamped), SlowPeriod{At: later(rest.At, p.At), By: max(rest.By, p.By)})
}

// redateStamp returns when a timestamp was really given. A period lasts at most maxJumpWait, because the jump is accepted then.
func (s slowPeriods) redateStamp(at time.Time) time.Time {
	for _, p := range s {
		if p.Stamped && at.Sub(p.At).Abs() <= maxJumpWait {
			at = at.Add(p.By)
		}
	}
	return at
}

// redateFile returns the latest time at which a file can have been written. A period may have lasted beyond its At, because the
// saved state trails a crash.
func (s slowPeriods) redateFile(modified time.Time) time.Time {
	var most time.Duration
	for _, p := range s {
		if modified.Sub(p.At) <= maxJumpWait {
			most = max(most, p.By)
		}
	}
	return modified.Add(most)
}
