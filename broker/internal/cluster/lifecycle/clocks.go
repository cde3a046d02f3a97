package lifecycle

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
)

const (
	auditInterval = 30 * time.Second
	maxClockSkew  = 5 * time.Second
)

// auditPeers compares the controller's clock and history with those of the other brokers.
func (l *Lifecycle) auditPeers(ctx context.Context) {
	skewed := skewedClocks{}
	for peers.Sleep(ctx, auditInterval) {
		if !l.o.Store.IsController() {
			continue
		}
		same, err := l.greetCluster(ctx)
		if err == nil && same != nil {
			err = checkSplitBrain(same)
		}
		if err != nil {
			l.o.Logger.Error("brokers disagree on cluster identity or quorum history", "err", err)
		}
		for _, g := range skewed.update(same) {
			l.o.Logger.Warn("clock skew between brokers; timestamps use the leader's clock, so synchronize them with NTP",
				"broker", g.Node, "ahead", g.ClockSkew.Round(time.Second))
		}
	}
}

// skewedClocks is the set of brokers whose clocks are known to be off.
type skewedClocks map[int32]bool

// update returns the greetings of the brokers that have newly entered the set.
func (s skewedClocks) update(greetings []rpc.Greeting) (added []rpc.Greeting) {
	for _, g := range greetings {
		skewed := g.ClockSkew.Abs() > maxClockSkew
		if skewed && !s[g.Node] {
			added = append(added, g)
		}
		s[g.Node] = skewed
	}
	return added
}

// majorityTime returns the latest time that the clocks of a majority of the brokers have reached. If too few have
// responded, it is the earliest of theirs.
func majorityTime(clocks []time.Time, brokers int) time.Time {
	slices.SortFunc(clocks, func(a, b time.Time) int { return b.Compare(a) })
	return clocks[min(brokers/2, len(clocks)-1)]
}

// CheckClock compares this broker's clock with those of the others. The broker must have registered, and must call it
// before it opens logs that expire. From then on, monitorLinks repeats the comparison.
func (l *Lifecycle) CheckClock(ctx context.Context) {
	if l.compareClocks(l.checkLinks(ctx, false)) {
		return
	}
	// After a restart of the whole cluster, the other voters may still be fenced, and slow.
	for begun := time.Now(); time.Since(begun) < l.o.Session; {
		links := l.checkLinks(ctx, true)
		if l.compareClocks(links) || !slices.ContainsFunc(links, link.silent) || !peers.Sleep(ctx, peers.RetryBackoff) {
			return
		}
	}
}

// compareClocks limits the time by which this broker expires data, for as long as its clock is ahead of the majority's.
// It reports whether a majority has responded.
func (l *Lifecycle) compareClocks(links []link) (conclusive bool) {
	own, brokers := l.peers.Greeting().Now, len(l.o.Store.Image().Registered)
	clocks := []time.Time{own}
	for _, k := range links {
		if g := k.greeting; k.err == nil && k.broker != meta.NoBroker && !g.Now.IsZero() {
			clocks = append(clocks, g.Now)
		}
	}
	if conclusive = len(clocks) > brokers/2; len(clocks) == 1 || l.o.LimitTime == nil {
		return conclusive
	}
	limit := majorityTime(clocks, brokers)
	behind := func(k link) bool { return k.greeting.ClockSkew < -maxClockSkew } // else this process has paused since
	l.clock.Lock()
	defer l.clock.Unlock()
	switch ahead := own.Sub(limit); {
	case ahead > maxClockSkew && slices.ContainsFunc(links, behind):
		if l.o.LimitTime(limit); !l.clockAhead {
			l.o.Logger.Warn("this broker's clock is ahead of the other brokers', so it expires data by theirs; synchronize them with NTP",
				"ahead", ahead.Round(time.Second))
		}
		l.clockAhead = true
	case ahead <= maxClockSkew && l.clockAhead && conclusive:
		l.clockAhead = false
		l.o.LimitTime(time.Time{})
		l.o.Logger.Info("this broker's clock is no longer ahead of the majority's")
	}
	return conclusive
}
