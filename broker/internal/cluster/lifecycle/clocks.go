package lifecycle

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/internal/steady"
)

const auditInterval = 30 * time.Second

// ExpiryClock is the clock by which this broker dates and expires data. engine.Engine implements it.
type ExpiryClock interface {
	SteadyTime() time.Time
	MajorityTime() time.Time
	ObserveClocks(others []steady.Peer, brokers int) steady.Observation
}

// auditPeers compares the controller's clock and history with those of the other brokers.
func (l *Lifecycle) auditPeers(ctx context.Context) {
	skewed := skewedClocks{}
	for sleep.For(ctx, auditInterval) == nil {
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
			l.o.Logger.Warn("clock skew between brokers; synchronize them with NTP",
				"broker", g.Node, "ahead", g.ClockSkew.Round(time.Second))
		}
	}
}

// skewedClocks is the set of brokers whose clocks are known to be off.
type skewedClocks map[int32]bool

// update returns the greetings of the brokers that have newly entered the set.
func (s skewedClocks) update(greetings []rpc.Greeting) (added []rpc.Greeting) {
	for _, g := range greetings {
		skewed := g.ClockSkew.Abs() > steady.MaxSkew
		if skewed && !s[g.Node] {
			added = append(added, g)
		}
		s[g.Node] = skewed
	}
	return added
}

// CheckClock compares this broker's clock with those of the others. The broker must have registered, and must call it
// before it opens logs that expire. From then on, monitorLinks repeats the comparison.
func (l *Lifecycle) CheckClock(ctx context.Context) {
	if l.compareClocks(append(l.greetJoining(ctx), l.checkLinks(ctx, false)...)) {
		return
	}
	// After a restart of the whole cluster, the other voters may still be fenced, and slow.
	for begun := time.Now(); time.Since(begun) < l.o.Session; {
		links := l.checkLinks(ctx, true)
		if l.compareClocks(links) || !slices.ContainsFunc(links, link.silent) || sleep.For(ctx, peers.RetryBackoff) != nil {
			return
		}
	}
}

// greetJoining greets the bootstrap servers if some cannot have registered yet, as in a new cluster. Their clocks count,
// because they will apply retention to what this broker dates.
func (l *Lifecycle) greetJoining(ctx context.Context) (links []link) {
	image := l.o.Store.Image()
	if len(image.Registered) >= len(l.o.Servers) {
		return nil
	}
	greetings, errs := l.peers.GreetAll(ctx, l.o.Servers)
	l.clockMu.Lock()
	defer l.clockMu.Unlock()
	for i, g := range greetings {
		if errs[i] == nil && g.Node != l.peers.Node && (g.Cluster == image.ClusterID || g.Cluster == meta.UUID{}) {
			links, l.joining[g.Node] = append(links, link{broker: g.Node, greeting: g}), true
		}
	}
	return links
}

// compareClocks makes this broker date data by the majority's time, and limits the time by which it expires data to about
// that. Below that limit, a time that another broker has accepted needs no wait, so a broker's downtime does not delay
// retention. It reports whether a majority has responded.
func (l *Lifecycle) compareClocks(links []link) (conclusive bool) {
	l.clockMu.Lock()
	defer l.clockMu.Unlock()
	clocks := map[int32]steady.Peer{} // a broker may have several addresses
	for _, k := range links {
		if g := k.greeting; k.err == nil && k.broker != meta.NoBroker && !g.Now.IsZero() {
			clocks[k.broker] = steady.Peer{Now: g.Now, Skew: g.ClockSkew, Steady: g.Steady, Agreed: g.Agreed}
			l.skews[k.broker] = g.ClockSkew
		}
	}
	registered := l.o.Store.Image().Registered
	maps.DeleteFunc(l.joining, func(id int32, _ bool) bool { return registered[id] != nil })
	seen := l.o.Expiry.ObserveClocks(slices.Collect(maps.Values(clocks)), len(registered)+len(l.joining))
	switch {
	case l.clockAhead && seen.Ahead == 0:
		l.o.Logger.Info("this broker's clock is no longer ahead of the majority's")
	case !l.clockAhead && seen.Ahead > 0:
		l.o.Logger.Warn("this broker's clock is ahead of the other brokers', so it dates and expires data by theirs; synchronize them with NTP",
			"ahead", seen.Ahead.Round(time.Second))
	}
	l.clockAhead = seen.Ahead > 0
	return seen.Conclusive
}

// clockSkews holds by how much each broker's clock was ahead of this one's when it last responded.
type clockSkews map[int32]time.Duration

// lead returns by how much this broker's clock is ahead of the slowest registered broker's, running or not.
func (s clockSkews) lead(registered map[int32]*meta.Broker) (most time.Duration) {
	for id := range registered {
		most = max(most, -s[id])
	}
	return most
}

// ClockLead returns by how much a deadline that another broker has set may pass too early by this broker's clock.
func (l *Lifecycle) ClockLead() time.Duration {
	l.clockMu.Lock()
	defer l.clockMu.Unlock()
	return l.skews.lead(l.o.Store.Image().Registered)
}
