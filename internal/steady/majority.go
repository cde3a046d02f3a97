package steady

import (
	"slices"
	"time"
)

// MaxSkew is how far the brokers' clocks may differ.
const MaxSkew = 5 * time.Second

// Peer is another broker's clock, as its greeting gave it.
type Peer struct {
	Now    time.Time
	Skew   time.Duration // by how much it was ahead of this broker's at that moment
	Steady time.Time     // the time by which it expires data; zero if unknown
	Agreed time.Time     // its Clock.Agreed, as of Now; zero without one
}

// majority is what a Clock has learned from the other brokers. Each time is zero while it is unknown.
type majority struct {
	agreed  time.Time     // the start time by the clocks of a majority
	limit   time.Time     // the latest possible start time
	trusted time.Time     // the last time that set a limit while this clock was not ahead
	ahead   time.Duration // see Observation
}

// Observation is the result of Observe.
type Observation struct {
	Conclusive bool          // a majority has responded
	Ahead      time.Duration // by how much this clock is known to be ahead of the majority's; 0 within MaxSkew
}

// Observe takes the clocks of those other brokers that have responded, out of a number that includes this one. One of all the clocks
// stands for the majority. From that follow the time for stamps, the limit on the time of expiry, and how much downtime counts
// without a wait.
func (c *Clock) Observe(r Reading, others []Peer, brokers int) Observation {
	m, clocks := &c.majority, append([]Peer{{Now: r.Wall}}, others...)
	chosen, conclusive := majorityClock(clocks, brokers), len(clocks) > brokers/2
	m.agreed = r.startBy(agree(r.Wall, c.Agreed(r), chosen, clocks, brokers))

	// If no peer was behind when it responded, this process has only paused since.
	behind := func(o Peer) bool { return o.Skew < -MaxSkew }
	beyond := func(o Peer) bool { return o.Now.Sub(chosen.Now) > MaxSkew }
	switch ahead := r.Wall.Sub(chosen.Now); {
	case len(others) == 0 && (m.ahead > 0 || (!m.trusted.IsZero() && (brokers > 1 || r.Wall.Before(m.trusted)))):
		// Without peers, a broker trusts the clock that it starts with. The only broker of a cluster also follows it forward.
	case ahead > MaxSkew && slices.ContainsFunc(others, behind):
		m.ahead = ahead
		c.Limit(r, chosen.Now)
	case m.ahead == 0 && chosen.Now.Before(m.trusted) && slices.ContainsFunc(others, beyond):
		// Its own clock has jumped back, and too few have responded to outvote it. A lower limit would suspend expiry, even after the
		// clock has returned, for as long as no peer responds.
	case ahead <= MaxSkew && (m.ahead == 0 || conclusive):
		// A clock that agrees gets a limit too, so that a jump has no effect before the next comparison.
		m.ahead, m.trusted = 0, later(chosen.Now, r.Wall)
		c.Limit(r, m.trusted.Add(MaxSkew))
		// The peers' wall clocks alone would not confirm a time, because they often share one wrong source.
		accepted := slices.MaxFunc(clocks, func(a, b Peer) int { return a.Steady.Compare(b.Steady) })
		c.Confirm(r, earlier(accepted.Steady, m.trusted))
	}
	return Observation{conclusive, m.ahead}
}

// majorityClock returns the latest clock whose time a majority of the brokers have reached. If too few have responded, it is the
// earliest. It sorts the clocks.
func majorityClock(clocks []Peer, brokers int) Peer {
	slices.SortFunc(clocks, func(a, b Peer) int { return b.Now.Compare(a.Now) })
	return clocks[min(brokers/2, len(clocks)-1)]
}

// agree returns the time by which a broker dates what it writes: that of the chosen clock, if a majority agrees with it. Otherwise
// last stays, which was that time once; a broker without one takes it from another. If none has one, the latest clock counts,
// because data that is dated too early would expire early. Zero means its own clock.
func agree(own, last time.Time, chosen Peer, clocks []Peer, brokers int) time.Time {
	agreeing, latest := 0, time.Duration(0)
	for _, o := range clocks {
		latest = max(latest, o.Skew)
		if (o.Skew - chosen.Skew).Abs() <= MaxSkew {
			agreeing++
		}
		if last.IsZero() && !o.Agreed.IsZero() {
			last = own.Add(o.Skew + o.Agreed.Sub(o.Now))
		}
	}
	switch {
	case brokers <= 1:
		return time.Time{}
	case agreeing > brokers/2:
		return own.Add(chosen.Skew)
	case last.IsZero() && latest > MaxSkew:
		return own.Add(latest)
	}
	return last
}

// Agreed returns the time that the other brokers' clocks give for stamps, or zero.
func (c *Clock) Agreed(r Reading) time.Time {
	if c.majority.agreed.IsZero() {
		return time.Time{}
	}
	return c.majority.agreed.Add(r.Elapsed)
}

// Limit says that it is no later than limit now. The zero time lifts the limit.
func (c *Clock) Limit(r Reading, limit time.Time) { c.majority.limit = r.startBy(limit) }
