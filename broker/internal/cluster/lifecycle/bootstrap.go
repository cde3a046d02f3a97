package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/internal/sleep"
)

// ErrOtherCluster means that a bootstrap server belongs to another cluster, or to another history of this one.
var ErrOtherCluster = errors.New("another cluster")

// bootstrapBackoff is the longest pause between two rounds of greetings at startup.
const bootstrapBackoff = 4 * peers.RetryBackoff

// ShouldBootstrap reports whether this broker is to bootstrap the cluster rather than join it. If all brokers start with
// empty disks, the one with the lowest ID does, once all bootstrap servers have responded and have met the same brokers.
// That happens once in a cluster's life, so nothing is stored for it, and two replaced disks cannot bootstrap a new
// cluster while the third broker, which has the data, is down. A broker that has nobody to ask listens first.
func (l *Lifecycle) ShouldBootstrap(ctx context.Context) (bool, error) {
	if l.o.Store.Image().ClusterID != (meta.UUID{}) {
		return true, nil
	}
	since := time.Now()
	defer l.setWaiting(since, "")
	for delay := 2 * time.Millisecond; ; delay = backoff.Next(delay, 0, bootstrapBackoff) { // brokers often start together
		bootstrap, join, reason := l.meet(ctx)
		if g, _, _ := l.heard(); g != nil && !join {
			l.o.Logger.Warn("the data directory is empty, but a cluster has a member at this address; joining it",
				"cluster", g.Cluster, "through", g.Address)
			return false, nil
		}
		if bootstrap || join {
			return bootstrap, nil
		}
		l.setWaiting(since, "cannot bootstrap or join a cluster yet: "+reason)
		if sleep.For(ctx, delay) != nil {
			return false, fmt.Errorf("wait for a cluster: %w; %s", context.Cause(ctx), reason)
		}
	}
}

// meet greets the bootstrap servers. If it can decide neither to bootstrap nor to join, it gives the reason.
func (l *Lifecycle) meet(ctx context.Context) (bootstrap, join bool, reason string) {
	var greetings []rpc.Greeting
	var missing []string
	for _, address := range l.o.Servers {
		g, err := l.peers.Greet(ctx, transport.Target{Address: address})
		switch {
		case err != nil:
			missing = append(missing, fmt.Sprintf("%s (%s)", address, describe(err)))
		case g.Cluster != (meta.UUID{}):
			return false, true, ""
		default:
			greetings = append(greetings, g)
		}
	}
	if len(missing) > 0 {
		return false, false, "no response from " + strings.Join(missing, ", ") +
			"; remove a broker that will never start from controller.quorum.bootstrap.servers on all brokers"
	}
	own, node := l.o.Store.Member().Directory(), l.peers.Node
	met, lowest := make([]meta.UUID, len(greetings)), node
	for i, g := range greetings {
		met[i], lowest = g.Directory, min(lowest, g.Node)
		if g.Node == node && g.Directory != own {
			return false, false, fmt.Sprintf("two brokers have node.id %d: give each its own", g.Node)
		}
	}
	slices.SortFunc(met, func(a, b meta.UUID) int { return slices.Compare(a[:], b[:]) })
	met = slices.Compact(met)
	l.peers.SetServerDirectories(met)
	l.newServers.Store(&greetings)
	if !slices.ContainsFunc(met, func(d meta.UUID) bool { return d != own }) {
		_, suspect, _ := l.heard()
		reason = reasonToListen(suspect, time.Since(l.started))
		return reason == "", false, reason
	}
	if !slices.Contains(met, own) {
		return false, false, fmt.Sprintf("this broker (%s) is missing from its own controller.quorum.bootstrap.servers", l.peers.Address)
	}
	if lowest != node {
		return false, false, fmt.Sprintf("broker %d will bootstrap the cluster", lowest)
	}
	for _, g := range greetings {
		if g.Directory != own && !slices.Equal(g.ServerDirectories, met) {
			return false, false, fmt.Sprintf("broker %d has not met the same brokers yet; "+
				"controller.quorum.bootstrap.servers must be the same on all", g.Node)
		}
	}
	return true, false, ""
}

// AwaitBootstrapServers waits until the brokers with which this one has just formed a new cluster have registered. A topic
// that a client created earlier would get fewer replicas by default, and keep them. Errors: the context's.
func (l *Lifecycle) AwaitBootstrapServers(ctx context.Context) error {
	defer l.newServers.Store(nil)
	warning := time.AfterFunc(warnAfterWaiting, func() { l.o.Logger.Warn("waiting for other brokers", "reason", l.reasonToAwaitServers()) })
	defer warning.Stop()
	for delay := 2 * time.Millisecond; l.reasonToAwaitServers() != ""; delay = backoff.Next(delay, 0, bootstrapBackoff) {
		if sleep.For(ctx, delay) != nil {
			return fmt.Errorf("wait for a cluster: %w; %s", context.Cause(ctx), l.reasonToAwaitServers())
		}
	}
	return nil
}

// reasonToAwaitServers names a bootstrap server of a new cluster that has not registered, or returns "".
func (l *Lifecycle) reasonToAwaitServers() string {
	servers := l.newServers.Load()
	if servers == nil {
		return ""
	}
	for _, g := range *servers {
		if l.o.Store.Image().Registered[g.Node] == nil {
			return fmt.Sprintf("broker %d at %s has not joined the new cluster: start it; if you restart the others instead, "+
				"they continue without it, and new topics get fewer replicas", g.Node, g.Address)
		}
	}
	return ""
}

// reasonToListen says why a broker that knows no other must not bootstrap a cluster yet, or returns "".
func reasonToListen(suspect string, listened time.Duration) string {
	switch {
	case suspect != "":
		return suspect + ", so this broker may be replacing one: to join that cluster, list its brokers in " +
			"controller.quorum.bootstrap.servers; to bootstrap a new one, stop the caller and restart this broker"
	case listened < listenPeriod:
		return "controller.quorum.bootstrap.servers names no other broker, so this one listens for calls from an existing cluster first"
	}
	return ""
}

// chooseOneAdvice ends the errors about two clusters that should be one.
const chooseOneAdvice = "Choose one side, and restart the other side's brokers with empty data directories so that they join it. " +
	"To keep their topics, copy them with `streambus mirror` first"

// greetCluster returns this broker's greeting, followed by those of the reachable brokers of its cluster; nil if it has
// no cluster yet. It fails if a bootstrap server is in another cluster, since clients would alternate between the two,
// unless that server has yet to yield a member's address; and if a broker runs on a copy of this data directory.
// Errors: ErrOtherCluster, peers.ErrCopied.
func (l *Lifecycle) greetCluster(ctx context.Context) (same []rpc.Greeting, err error) {
	own := l.peers.Greeting()
	if own.Cluster == (meta.UUID{}) {
		return nil, nil
	}
	same = []rpc.Greeting{own}
	greetings, errs := l.peers.GreetAll(ctx, l.peers.Addresses())
	for i, g := range greetings {
		if errors.Is(errs[i], peers.ErrSuperseded) {
			return nil, errs[i]
		} else if errs[i] != nil {
			continue
		}
		if err := peers.CheckNotCopied(g, own.Directory, own.Address); err != nil {
			return nil, err
		}
		switch {
		case g.Directory == own.Directory:
		case g.Cluster == own.Cluster:
			same = append(same, g)
		case l.peers.IsMemberAddress(g.Address) && isNewcomer(g, own): // it is about to be evicted
			l.compareClusters(own, g)
		case g.Cluster != (meta.UUID{}) && i < len(l.o.Servers): // any broker may have an address from the metadata by now
			return nil, fmt.Errorf("%w: this broker's data belongs to cluster %v, but broker %d at %s is in cluster %v: "+
				"each has bootstrapped its own. %s", ErrOtherCluster, own.Cluster, g.Node, l.o.Servers[i], g.Cluster, chooseOneAdvice)
		}
	}
	return same, nil
}

// ChooseGeneration returns the quorum generation that this broker joins, and whether that had a leader recently. It waits while
// an older generation has just lost its leader and may elect another. Errors: ErrOtherCluster, peers.ErrCopied, the
// context's.
func (l *Lifecycle) ChooseGeneration(ctx context.Context) (generation uint64, hadLeader bool, err error) {
	since := time.Now()
	defer l.setWaiting(since, "")
	for {
		same, err := l.greetCluster(ctx)
		if err != nil || same == nil {
			return 0, false, err
		}
		generation, hadLeader, retry, err := chooseGeneration(same[0], same[1:])
		if !retry {
			return generation, hadLeader, err
		}
		l.setWaiting(since, "brokers that `streambus log repair --new-quorum` abandoned had a controller a moment ago; "+
			"this broker must not start if they elect another")
		if sleep.For(ctx, bootstrapBackoff) != nil {
			return 0, false, fmt.Errorf("wait for other brokers: %w; %w", context.Cause(ctx), err)
		}
	}
}

// chooseGeneration keeps a starting broker in its own generation if that has a leader: with one voter less the generation might
// end, and lose what it acknowledged. Otherwise the newest generation wins. retry means that the error may be transient.
// Errors: ErrOtherCluster.
func chooseGeneration(own rpc.Greeting, others []rpc.Greeting) (generation uint64, hadLeader, retry bool, err error) {
	if slices.ContainsFunc(others, func(g rpc.Greeting) bool { return g.HadLeader && g.QuorumGeneration == own.QuorumGeneration }) {
		return own.QuorumGeneration, true, false, nil
	}
	all := append([]rpc.Greeting{own}, others...)
	newest := newestGeneration(all)
	if err := checkSplitBrain(all); err != nil {
		leadsOlder := func(g rpc.Greeting) bool {
			return g.QuorumGeneration < newest.QuorumGeneration && g.Leader == g.Address
		}
		return 0, false, !slices.ContainsFunc(others, leadsOlder), err
	}
	return newest.QuorumGeneration, newest.HadLeader, false, nil
}

func newestGeneration(all []rpc.Greeting) rpc.Greeting {
	return slices.MaxFunc(all, func(a, b rpc.Greeting) int { return cmp.Compare(a.QuorumGeneration, b.QuorumGeneration) })
}

// checkSplitBrain fails if a cluster has two histories: an operator forced a new quorum (quorum.ForceNewQuorum), and enough of
// the abandoned voters came back to continue the old one. Errors: ErrOtherCluster.
func checkSplitBrain(all []rpc.Greeting) error {
	newest := newestGeneration(all)
	for _, g := range all {
		if g.HadLeader && g.QuorumGeneration < newest.QuorumGeneration {
			return fmt.Errorf("%w: broker %d at %s is in a quorum forced by `streambus log repair --new-quorum`, and broker %d "+
				"at %s is in the old quorum, which has continued. Each side has records that the other lacks. %s",
				ErrOtherCluster, newest.Node, newest.Address, g.Node, g.Address, chooseOneAdvice)
		}
	}
	return nil
}
