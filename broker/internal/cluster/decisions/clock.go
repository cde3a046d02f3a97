package decisions

import (
	"slices"
	"time"
)

// MaxClockSkew is how far the brokers' clocks may differ.
const MaxClockSkew = 5 * time.Second

// PeerClock is another broker's clock, as its greeting gave it.
type PeerClock struct {
	Now    time.Time
	Skew   time.Duration // by how much it was ahead of this broker's at that moment
	Steady time.Time     // the time by which it expires data; zero if unknown
	Agreed time.Time     // its last result of Agreed, as of Now; zero without one
}

// Clock decides by which time a broker expires data: its own, unless that is ahead of the majority's. A clock that agrees
// with theirs gets a limit too, so that a jump has no effect before the next comparison.
type Clock struct {
	Ahead bool // the limit is the majority's time

	trusted time.Time // the last agreed time that set a limit
}

// Compare takes this broker's time, and the clocks of those other brokers that have responded. If set is true, limit
// replaces the limit on the time of expiry, and advances with the monotonic clock. conclusive reports that a majority has
// responded.
func (c *Clock) Compare(own time.Time, others []PeerClock, brokers int) (limit time.Time, set, conclusive bool) {
	clocks := []time.Time{own}
	for _, o := range others {
		clocks = append(clocks, o.Now)
	}
	limit, conclusive = majorityTime(clocks, brokers), len(clocks) > brokers/2
	behind := func(o PeerClock) bool { return o.Skew < -MaxClockSkew } // else this process has paused since
	later := func(o PeerClock) bool { return o.Now.Sub(limit) > MaxClockSkew }
	switch ahead := own.Sub(limit); {
	// Without peers, a broker trusts the clock that it starts with. The only broker of a cluster also follows it forward.
	case len(others) == 0 && (c.Ahead || !c.trusted.IsZero() && (brokers > 1 || own.Before(c.trusted))):
	case ahead > MaxClockSkew && slices.ContainsFunc(others, behind):
		c.Ahead = true
		return limit, true, conclusive
	// Its own clock has jumped back, and too few have responded to outvote it. A lower limit would suspend expiry, even
	// after the clock has returned, for as long as no peer responds.
	case !c.Ahead && limit.Before(c.trusted) && slices.ContainsFunc(others, later):
	case ahead <= MaxClockSkew && (!c.Ahead || conclusive):
		c.Ahead, c.trusted = false, limit.Add(max(ahead, 0))
		return c.trusted.Add(MaxClockSkew), true, conclusive
	}
	return time.Time{}, false, conclusive
}

// Confirmed returns the latest time that the majority has reached and that another broker already trusts, or the zero
// time. It follows a Compare of the same clocks that has set a limit.
func (c *Clock) Confirmed(others []PeerClock) (reached time.Time) {
	if c.Ahead {
		return time.Time{}
	}
	for _, o := range others {
		if o.Steady.After(reached) {
			reached = o.Steady
		}
	}
	if reached.After(c.trusted) {
		return c.trusted
	}
	return reached
}

// Agreed returns the time by which a broker dates what it writes: the one on which the clocks of a majority agree. Without such
// a majority, last stays, which was that time once; a broker without one takes it from another. If none has one, the latest clock
// counts, because data that is dated too early would expire early. Zero means its own clock.
func Agreed(own, last time.Time, others []PeerClock, brokers int) time.Time {
	if brokers <= 1 {
		return time.Time{}
	}
	skews := []time.Duration{0}
	for _, o := range others {
		skews = append(skews, o.Skew)
		if last.IsZero() && !o.Agreed.IsZero() {
			last = own.Add(o.Skew + o.Agreed.Sub(o.Now))
		}
	}
	slices.Sort(skews)
	median, latest := skews[len(skews)/2], slices.Max(skews)
	if agreeing := slices.DeleteFunc(skews, func(s time.Duration) bool { return (s - median).Abs() > MaxClockSkew }); len(agreeing) > brokers/2 {
		return own.Add(median)
	}
	if last.IsZero() && latest > MaxClockSkew {
		return own.Add(latest)
	}
	return last
}

// majorityTime returns the latest time that the clocks of a majority of the brokers have reached. If too few have
// responded, it is the earliest of theirs.
func majorityTime(clocks []time.Time, brokers int) time.Time {
	slices.SortFunc(clocks, func(a, b time.Time) int { return b.Compare(a) })
	return clocks[min(brokers/2, len(clocks)-1)]
}
