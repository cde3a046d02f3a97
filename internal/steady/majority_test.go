package steady

import (
	"testing"
	"time"
)

func TestMajorityTime(t *testing.T) {
	for _, x := range []struct {
		clocks  []int64
		brokers int
		want    int64
	}{
		{[]int64{900, 10, 11}, 3, 11},        // one is ahead
		{[]int64{10, 11, 1}, 3, 10},          // one is behind, and holds back nothing
		{[]int64{900, 10}, 3, 10},            // two disagree, and the third is down
		{[]int64{900, 901, 10, 11}, 4, 11},   // half are ahead
		{[]int64{900, 901, 10}, 5, 10},       // most that respond are ahead, but not most of the cluster
		{[]int64{900, 10}, 5, 10},            // too few respond
		{[]int64{900, 901, 902, 10}, 5, 900}, // the majority decides
	} {
		var clocks []Peer
		for _, s := range x.clocks {
			clocks = append(clocks, Peer{Now: time.Unix(s, 0)})
		}
		if got := majorityClock(clocks, x.brokers).Now.Unix(); got != x.want {
			t.Errorf("%v of %d brokers: %d, want %d", x.clocks, x.brokers, got, x.want)
		}
	}
}

// limitAfter returns the limit that an observation sets, if it sets one.
func limitAfter(c *Clock, own time.Time, others []Peer, brokers int) (limit time.Time, set bool) {
	c.Limit(Reading{}, time.Time{})
	c.Observe(Reading{Wall: own}, others, brokers)
	return c.majority.limit, !c.majority.limit.IsZero()
}

// The limit that a comparison leaves holds back a jump that comes before the next one.
func TestClockIsAlwaysLimited(t *testing.T) {
	now := time.Unix(1e9, 0)
	c := New(Reading{Wall: now}, MaxSkew)
	for _, x := range []struct {
		name        string
		own, others time.Duration // ahead of now
		limit       time.Duration
		ahead       bool
	}{
		{"all agree", 0, 0, MaxSkew, false},
		{"a tolerated skew", time.Second, 0, time.Second + MaxSkew, false},
		{"a small jump", 50 * time.Minute, 0, 0, true},
		{"the clock returns", 0, 0, MaxSkew, false},
		{"a jump back does not lower the limit", -time.Hour, 0, MaxSkew, false},
		{"all clocks are corrected", time.Hour, time.Hour, time.Hour + MaxSkew, false},
	} {
		other := Peer{Now: now.Add(x.others), Skew: x.others - x.own}
		limit, set := limitAfter(c, now.Add(x.own), []Peer{other, other}, 3)
		if !set || limit.Sub(now) != x.limit || (c.majority.ahead > 0) != x.ahead {
			t.Errorf("%s: limit %v, set %t, ahead %t", x.name, limit.Sub(now), set, c.majority.ahead > 0)
		}
	}
}

// The first broker of a cluster has a limit before it meets the others.
func TestClockWithoutPeers(t *testing.T) {
	now := time.Unix(1e9, 0)
	c := New(Reading{Wall: now}, MaxSkew)
	for _, x := range []struct {
		name    string
		own     time.Duration
		brokers int
		set     bool
	}{
		{"the first reading", 0, 3, true},
		{"a jump that nobody confirms", time.Hour, 3, false},
		{"the only broker's clock jumps ahead", time.Hour, 1, true},
		{"and back", 0, 1, false},
	} {
		if limit, set := limitAfter(c, now.Add(x.own), nil, x.brokers); set != x.set || set && limit.Sub(now) != x.own+MaxSkew {
			t.Errorf("%s: limit %v, set %t", x.name, limit.Sub(now), set)
		}
	}
}

// With one peer the earlier clock is the majority's, but a broker's own jump back must not lower its limit.
func TestClockJumpsBackBesideOnePeer(t *testing.T) {
	now := time.Unix(1e9, 0)
	c := New(Reading{Wall: now}, MaxSkew)
	for _, x := range []struct {
		name       string
		own, other time.Duration // ahead of now
		set        bool
	}{
		{"both agree", 0, 0, true},
		{"its own clock jumps back", -48 * time.Hour, 0, false},
		{"and returns", 0, 0, true},
		{"both are corrected", -time.Hour, -time.Hour, true},
	} {
		other := Peer{Now: now.Add(x.other), Skew: x.other - x.own}
		if limit, set := limitAfter(c, now.Add(x.own), []Peer{other}, 2); set != x.set || set && limit.Sub(now) != x.own+MaxSkew {
			t.Errorf("%s: limit %v, set %t", x.name, limit.Sub(now), set)
		}
	}
}

// A time is confirmed only if the majority has reached it, and a peer trusts it.
func TestClockConfirmed(t *testing.T) {
	now := time.Unix(1e9, 0)
	stopped := now.Add(-2 * time.Hour)
	hourAgo, inAnHour := now.Add(-time.Hour), now.Add(time.Hour)
	for name, x := range map[string]struct{ own, other, steady, want time.Time }{
		"the peers have kept running": {now, now, now, now},
		"all have been down":          {now, now, hourAgo, hourAgo},
		"older peers":                 {now, now, time.Time{}, stopped},
		"its own clock is behind":     {hourAgo, now, now, now},
		"its own clock is ahead":      {inAnHour, now, now, stopped},
		"one peer is ahead":           {now, inAnHour, inAnHour, now},
	} {
		c := New(Reading{Wall: stopped}, MaxSkew)
		others := []Peer{{Now: x.other, Skew: x.other.Sub(x.own), Steady: x.steady}, {Now: now, Skew: now.Sub(x.own)}}
		c.Observe(Reading{Wall: x.own}, others, 3)
		if got := c.jumps.wall; !got.Equal(x.want) {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}

func TestAgreed(t *testing.T) {
	const none, wrong = time.Duration(1), 30 * 24 * time.Hour
	now := time.Unix(1_800_000_000, 0)
	at := func(off time.Duration) time.Time {
		if off == none {
			return time.Time{}
		}
		return now.Add(off)
	}
	type peer struct{ clock, agreed time.Duration }
	for name, x := range map[string]struct {
		own, last time.Duration
		others    []peer
		brokers   int
		want      time.Duration
	}{
		"ahead of the majority":          {wrong, none, []peer{{0, none}, {0, none}}, 3, 0},
		"behind it":                      {-wrong, -wrong, []peer{{0, none}, {0, none}}, 3, 0},
		"another is wrong":               {0, none, []peer{{-wrong, none}, {0, none}}, 3, 0},
		"and the third has stopped":      {0, 0, []peer{{-wrong, none}}, 3, 0},
		"behind, while the third is out": {-wrong, none, []peer{{0, 0}}, 3, 0},
		"a wrong peer knows the time":    {0, none, []peer{{wrong, 0}}, 3, 0},
		"no majority has ever agreed":    {0, none, []peer{{-wrong, none}}, 3, none},
		"so the later clock counts":      {-wrong, none, []peer{{0, none}}, 3, 0},
		"even if it is wrong":            {0, none, []peer{{wrong, none}}, 3, wrong},
		"but not after an agreement":     {0, 0, []peer{{wrong, none}}, 3, 0},
		"two of five":                    {0, none, []peer{{0, none}}, 5, none},
		"the only broker":                {wrong, 0, nil, 1, none},
	} {
		var others []Peer
		for _, p := range x.others {
			others = append(others, Peer{Now: at(p.clock), Skew: p.clock - x.own, Agreed: at(p.agreed)})
		}
		r := Reading{Wall: at(x.own)}
		c := New(r, MaxSkew)
		c.majority.agreed = at(x.last)
		c.Observe(r, others, x.brokers)
		if got := c.Agreed(r); !got.Equal(at(x.want)) {
			t.Errorf("%s: %v, want %v", name, got, at(x.want))
		}
	}
}
