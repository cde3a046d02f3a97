package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
)

// A broker that has lost its disk may know nobody to ask for its cluster, so the cluster calls the broker: every member
// keeps greeting the addresses of fenced brokers, and says in the greeting that it has a member there.
const (
	// fencedGreetingInterval is the pause between two rounds of greetings to fenced brokers.
	fencedGreetingInterval = 500 * time.Millisecond
	// listenPeriod is how long a broker without peers waits for such a greeting. It spans two rounds that time out.
	listenPeriod = 3 * time.Second
	// otherClusterLogInterval is the shortest time between two log lines about other clusters.
	otherClusterLogInterval = time.Minute
)

// callers is what the calls of other brokers have revealed about their clusters.
type callers struct {
	mu      sync.Mutex
	member  *rpc.Greeting // from a cluster that has a member at this address, while this broker had no cluster
	suspect string        // describes a call that suggests such a cluster, but gave no address to join
	yielded error         // why this broker has given way to another cluster
	logged  loglimit.Interval
}

// Heard takes a greeting from another broker. It evicts this broker if its cluster has taken the address of an older one's
// member.
func (l *Lifecycle) Heard(g rpc.Greeting) {
	own := l.peers.Greeting()
	switch {
	case own.Cluster != (meta.UUID{}):
		l.compareClusters(own, g)
	case g.Cluster != (meta.UUID{}) && g.Member == own.Address:
		l.peers.SetInviter(g.Address)
		l.callers.mu.Lock()
		l.callers.member = &g
		l.callers.mu.Unlock()
	case g.Directory == (meta.UUID{}): // transport.Dialer verifies a member's identity, also in releases without Greeting.Member
		l.Suspect("a broker expects a member of its cluster at this address")
	}
}

// Suspect records a call which suggests that this address belongs to a member of an existing cluster. This broker then
// bootstraps no cluster alone.
func (l *Lifecycle) Suspect(call string) {
	l.callers.mu.Lock()
	defer l.callers.mu.Unlock()
	l.callers.suspect = call
}

// heard returns the fields of callers.
func (l *Lifecycle) heard() (member *rpc.Greeting, suspect string, yielded error) {
	l.callers.mu.Lock()
	defer l.callers.mu.Unlock()
	return l.callers.member, l.callers.suspect, l.callers.yielded
}

// isNewcomer reports whether a's cluster gives way to b's when they claim one address. A cluster that was bootstrapped
// by mistake has fewer brokers, or else a shorter metadata log. A release that does not count its brokers never yields.
func isNewcomer(a, b rpc.Greeting) bool {
	return a.Brokers > 0 && cmp.Or(cmp.Compare(a.Brokers, b.Brokers), cmp.Compare(a.Index, b.Index)) < 0
}

// compareClusters reports a broker of another cluster, and evicts this one if it is the newcomer at its own address.
func (l *Lifecycle) compareClusters(own, g rpc.Greeting) {
	if g.Cluster == (meta.UUID{}) || g.Cluster == own.Cluster {
		return
	}
	l.callers.mu.Lock()
	defer l.callers.mu.Unlock()
	if l.callers.logged.Due(time.Now(), otherClusterLogInterval) {
		l.o.Logger.Error("two clusters have met, and clients may write to either. "+chooseOneAdvice,
			"cluster", own.Cluster, "other_cluster", g.Cluster, "other_broker", g.Node, "other_address", g.Address)
	}
	// Until this broker has registered, its metadata may be an old snapshot with fewer brokers. The caller repeats.
	if g.Member != own.Address || !l.registered.Load() || !isNewcomer(own, g) {
		return
	}
	l.callers.yielded = fmt.Errorf("%w: this broker is in cluster %v, but its address %s belongs to a member of cluster %v, "+
		"whose clients would write here. To join that cluster, restart with an empty data directory and "+
		"controller.quorum.bootstrap.servers=%s; to keep this directory's topics, first start it at other addresses and copy "+
		"them with `streambus mirror`. If that cluster no longer needs the member, run `streambus cluster unregister` there",
		ErrOtherCluster, own.Cluster, own.Address, g.Cluster, g.Address)
	l.Evict(l.callers.yielded)
}

// greetFenced greets the addresses of fenced brokers, which monitorLinks skips.
func (l *Lifecycle) greetFenced(ctx context.Context) {
	for sleep.For(ctx, fencedGreetingInterval) == nil {
		var addresses []string
		for _, b := range l.peers.Others() {
			if b.Fenced {
				addresses = append(addresses, transport.TargetOf(b).Address)
			}
		}
		greetings, errs := l.peers.GreetAll(ctx, addresses)
		for i, g := range greetings {
			if errs[i] == nil {
				l.compareClusters(l.peers.Greeting(), g)
			}
		}
	}
}

// AwaitClaims keeps the only member of a cluster from serving until another cluster has had the time to claim its address.
// Otherwise a newcomer that is restarted after its eviction would accept writes for a moment each time. The broker must
// have registered. Errors: ErrOtherCluster, the context's.
func (l *Lifecycle) AwaitClaims(ctx context.Context) error {
	if len(l.peers.Others()) > 0 || len(l.o.Servers) > 1 {
		return nil
	}
	for {
		if _, _, yielded := l.heard(); yielded != nil || time.Since(l.started) >= listenPeriod {
			return yielded
		}
		if sleep.For(ctx, peers.RetryBackoff) != nil {
			return fmt.Errorf("listen for another cluster: %w", context.Cause(ctx))
		}
	}
}

// warnIfUnlisted warns if this broker has peers, but its bootstrap servers name none of them.
func (l *Lifecycle) warnIfUnlisted(ctx context.Context) {
	if slices.ContainsFunc(l.o.Servers, func(a string) bool { return a != l.peers.Address }) ||
		l.o.Store.Until(ctx, func(i *meta.Image) bool { return len(i.Registered) > 1 }) != nil {
		return
	}
	l.o.Logger.Warn("controller.quorum.bootstrap.servers names no other broker, so with an empty disk this broker finds its " +
		"cluster only if the others are running; list all brokers there")
}
