package groupwatch

import (
	"testing"
	"time"
)

var first = Key{"orders", 0}

func everyTopic(string) bool { return true }

func TestMembersThatCommitInTurn(t *testing.T) {
	g := NewGroup("billing")
	for tick := range int64(300) { // Each of five members gets 100 records a second, and commits every 5 s.
		poll := map[Key]Offsets{}
		for member := range int64(5) {
			poll[Key{"orders", int32(member)}] = Offsets{Committed: 10 * max(tick-(tick+10*member)%50, 0), End: 10 * tick}
		}
		g.Observe(time.Duration(tick)*PollInterval, poll)
	}
	r := g.Result()
	if n := r.Progress.Between(10*time.Second, 20*time.Second); n != 5000 || r.ResolutionNs != int64(5*time.Second) || r.CatchUpNs != 0 {
		t.Errorf("%d records in 10 s: %+v", n, r.Consumer)
	}
}

func TestOffsetsThatAreNotConsumption(t *testing.T) {
	for name, c := range map[string]struct {
		before, after Offsets
		consumed, lag int64
	}{
		"a new group starts at the end": {Offsets{0, -1, 1000}, Offsets{0, 1005, 1010}, 5, 5},
		"a new group starts at 0":       {Offsets{0, -1, 1000}, Offsets{0, 20, 1000}, 20, 980},
		"retention":                     {Offsets{0, 10, 100}, Offsets{60, 10, 100}, 0, 40},
		"a reset":                       {Offsets{0, 90, 100}, Offsets{0, 0, 100}, 0, 100},
	} {
		g := NewGroup("billing")
		g.Observe(0, map[Key]Offsets{first: c.before})
		g.Observe(time.Second, map[Key]Offsets{first: c.after})
		if r := g.Result(); r.Consumed != c.consumed || r.LastLag != c.lag {
			t.Errorf("%s: %+v", name, r.Consumer)
		}
	}
}

func TestLongStallInBoundedMemory(t *testing.T) {
	const n = 2 * maxGaps // Each tick appends a record and a marker.
	g := NewGroup("billing")
	g.Observe(0, map[Key]Offsets{first: {}})
	for tick := int64(1); tick <= n; tick++ {
		g.Skip(first, 2*tick-1, 2*tick)
		g.Skip(first, 2*tick-1, 2*tick)
		g.Observe(time.Duration(tick)*time.Second, map[Key]Offsets{first: {End: 2 * tick}})
	}
	g.BeginDrain(everyTopic)
	var partitionLag int64
	lag, second := g.Sample(func(_ Key, lag int64, _ time.Duration) { partitionLag = lag })
	p := g.partitions[first]
	if lag != n || partitionLag != n || second.LagNs != int64(n*time.Second) || len(p.gaps) > maxGaps || len(p.arrivals) > maxArrivals {
		t.Errorf("lag %d and %d, %+v, %d gaps, %d arrivals", lag, partitionLag, second, len(p.gaps), len(p.arrivals))
	}
	// Another producer's later records do not prolong the drain, but the load's last record does.
	for i, want := range []int64{1, 0} {
		g.Observe((n+1)*time.Second, map[Key]Offsets{first: {Committed: 2*n - 2 + int64(i), End: 2*n + 7}})
		if r := g.Result(); r.Undrained != want || r.Consumed != n-want {
			t.Errorf("want %d undrained: %+v", want, r.Consumer)
		}
	}
}

func TestSlowPollIsNoBacklog(t *testing.T) {
	g := NewGroup("billing")
	g.Observe(0, map[Key]Offsets{first: {}})
	g.Observe(2*time.Second, map[Key]Offsets{first: {Committed: 100, End: 200}})
	if lag, second := g.Sample(func(Key, int64, time.Duration) {}); lag != 100 || second.Backlog != 0 {
		t.Errorf("lag %d, %+v", lag, second)
	}
}
