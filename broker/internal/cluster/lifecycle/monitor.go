package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
)

// link is the result of greeting another broker.
type link struct {
	broker   int32 // meta.NoBroker for a bootstrap server, while no broker is registered
	voter    bool
	fenced   bool // or not registered
	address  string
	greeting rpc.Greeting
	err      error
}

// silent reports whether the broker may be running although it is unreachable.
func (k link) silent() bool { return k.err != nil && !errors.Is(k.err, transport.ErrRefused) }

func (k link) String() string {
	if k.broker == meta.NoBroker {
		return fmt.Sprintf("%s (%s)", k.address, describe(k.err))
	}
	return fmt.Sprintf("broker %d at %s (%s)", k.broker, k.address, describe(k.err))
}

// describe says why a broker did not respond. It omits the ephemeral port, so that a repeated failure is logged once.
func describe(err error) string {
	var network *net.OpError
	switch {
	case !errors.As(err, &network) || network.Err == nil:
		return err.Error()
	case network.Op == "remote error": // a TLS alert
		return fmt.Sprintf("it rejects this broker's certificate, and its log says why: %v", network.Err)
	}
	return network.Err.Error()
}

// monitorLinks greets the other brokers a few times per session timeout. Raft's heartbeats cover only the links of the
// controller, and say nothing about why there is no controller.
func (l *Lifecycle) monitorLinks(ctx context.Context) {
	var waitingSince time.Time // zero while there is a controller
	outages := outages{}
	for sleep.For(ctx, min(max(l.o.Session/6, peers.RetryBackoff), time.Second)) == nil {
		controlled := l.controlled()
		links := l.checkLinks(ctx, !controlled)
		if ctx.Err() != nil {
			return
		}
		l.updateIsolation(links)
		l.compareClocks(links)
		if !controlled { // these failures are no evidence of a single cut link
			clear(outages)
		}
		l.reportCutLinks(ctx, outages.update(links, time.Now(), l.o.Session))
		if !controlled {
			waitingSince = cmp.Or(waitingSince, time.Now())
			reason, unreachable := waitReason(links, ownState{address: l.peers.Address, registered: l.registered.Load(),
				cutOff: l.peers.CutOff(), stalled: l.o.Flushing != nil && l.o.Flushing() > l.o.Session})
			l.setWaiting(waitingSince, reason, unreachable...)
		} else if !waitingSince.IsZero() {
			if l.waiting.Load().logged {
				l.o.Logger.Info("the cluster has a controller", "broker", l.peers.ControllerID())
			}
			l.setWaiting(waitingSince, "")
			waitingSince = time.Time{}
		}
	}
}

// checkLinks greets the unfenced brokers, or all of them.
func (l *Lifecycle) checkLinks(ctx context.Context, all bool) (links []link) {
	voters := l.peers.Quorum().State().Voters
	brokers := slices.DeleteFunc(l.peers.Others(), func(b *meta.Broker) bool { return b.Fenced && !all })
	var addresses []string
	for _, b := range brokers {
		to := l.peers.Target(transport.MemberOf(b.Directory))
		links = append(links, link{broker: b.ID, voter: slices.Contains(voters, to.Member), address: to.Address})
		addresses = append(addresses, to.Address)
	}
	if len(brokers) == 0 && all {
		addresses = l.o.Servers
		for _, a := range addresses {
			links = append(links, link{broker: meta.NoBroker, address: a})
		}
	}
	greetings, errs := l.peers.GreetAll(ctx, addresses)
	registered := l.o.Store.Image().Registered // a broker may have been fenced while its greeting timed out
	for i := range links {
		b := registered[links[i].broker]
		links[i].fenced = b == nil || b.Fenced
		links[i].greeting, links[i].err = greetings[i], errs[i]
		if g := greetings[i]; errs[i] == nil && i < len(brokers) && g.Directory != brokers[i].Directory {
			links[i].err = fmt.Errorf("%w: broker %d", transport.ErrWrongBroker, g.Node)
		}
	}
	return links
}

// outages holds when each unreachable broker first failed to respond.
type outages map[int32]time.Time

// update takes a round of greetings, and returns the unfenced brokers that have failed all of them for the timeout. A
// pause of this process fails one round at most, which is never enough.
func (o outages) update(links []link, now time.Time, timeout time.Duration) (unreachable []int32) {
	before := maps.Clone(o)
	clear(o)
	for _, k := range links {
		if k.err == nil || k.fenced {
			continue
		}
		if o[k.broker] = cmp.Or(before[k.broker], now); now.Sub(o[k.broker]) >= timeout {
			unreachable = append(unreachable, k.broker)
		}
	}
	return unreachable
}

// reportCutLinks tells the controller which brokers this one cannot reach, for as long as that lasts and once more. The
// controller routes around a link if it reaches both ends itself.
func (l *Lifecycle) reportCutLinks(ctx context.Context, unreachable []int32) {
	if !l.controlled() || !l.ready.Load() {
		unreachable = nil
	}
	var before []int32
	if old := l.unreachable.Swap(&unreachable); old != nil {
		before = *old
	}
	if len(before)+len(unreachable) == 0 || !l.controlled() {
		return
	}
	if len(unreachable) == 0 {
		l.o.Logger.Info("no unfenced broker is unreachable any more", "were", before)
	} else if !slices.Equal(before, unreachable) {
		l.o.Logger.Warn("cannot reach brokers that the controller reaches; check the network, DNS and certificates between them",
			"brokers", unreachable)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, _ = l.Report(ctx) // the next round repeats it, or the report expires
}

// controlled reports whether this broker is registered and in contact with a controller.
func (l *Lifecycle) controlled() bool {
	return l.registered.Load() && l.peers.ControllerID() != meta.NoBroker
}

// warnAfterWaiting is how long a broker waits for others before it logs why.
const warnAfterWaiting = 2 * time.Second

// waitState is why this broker waits for others.
type waitState struct {
	reason      string
	unreachable []int32
	logged      bool
}

// Waiting says which brokers this one waits for and what it cannot do until then, or "" if it does not wait.
func (l *Lifecycle) Waiting() string {
	if l.controlled() {
		return l.reasonToAwaitServers()
	}
	if w := l.waiting.Load(); w != nil {
		return w.reason
	}
	return ""
}

// Unreachable reports whether a broker does not respond while there is no controller to fence it.
func (l *Lifecycle) Unreachable(id int32) bool {
	w := l.waiting.Load()
	return w != nil && slices.Contains(w.unreachable, id) && !l.controlled()
}

// setWaiting publishes the reason, and logs it once if the wait is long.
func (l *Lifecycle) setWaiting(since time.Time, reason string, unreachable ...int32) {
	w := waitState{reason: reason, unreachable: unreachable}
	if old := l.waiting.Load(); old != nil && old.reason == reason {
		w.logged = old.logged
	}
	if reason != "" && !w.logged && time.Since(since) > warnAfterWaiting {
		w.logged = true
		l.o.Logger.Warn("waiting for other brokers", "reason", reason)
	}
	l.waiting.Store(&w)
}

// ownState is what a broker without a controller knows about itself.
type ownState struct {
	address    string
	registered bool
	cutOff     bool // no controller has sent it a Raft message for a session timeout
	stalled    bool // a disk write has been outstanding for as long
}

// obstacle says what separates the broker from a controller that responds to its greetings.
func (s ownState) obstacle(controller string) string {
	switch {
	case s.stalled:
		return fmt.Sprintf("this broker's disk is stalled, so it cannot store the metadata of the controller at %s: "+
			"check dmesg and iostat -x 1", controller)
	case s.cutOff:
		return fmt.Sprintf("the controller at %s responds, but has sent no Raft message for a session timeout; if it "+
			"cannot reach this broker at %s, check that name, this broker's certificate, and the network between them",
			controller, s.address)
	case !s.registered:
		return fmt.Sprintf("this broker is registering with the controller at %s, and fetching its metadata", controller)
	}
	return fmt.Sprintf("this broker does not follow the controller at %s yet", controller)
}

// waitReason explains why a broker has no controller.
func waitReason(links []link, self ownState) (reason string, unreachable []int32) {
	var missing []string
	for _, k := range links {
		// Only a leader's own claim counts: a follower may name one that is gone.
		if g := k.greeting; k.err == nil && g.Leader != "" && g.Leader == g.Address && g.Leader != self.address {
			return self.obstacle(g.Leader), nil
		}
		if k.err == nil {
			continue
		}
		missing = append(missing, k.String())
		if k.broker != meta.NoBroker {
			unreachable = append(unreachable, k.broker)
		}
	}
	if len(missing) == 0 && self.stalled {
		return "there is no controller, and this broker cannot vote while its disk is stalled: check dmesg and iostat -x 1", nil
	}
	if len(missing) == 0 {
		return "the voters are electing a controller", nil
	}
	reason = "a majority of the quorum's voters must be up before any broker serves, so that none serves stale data"
	if self.registered {
		reason = "there is no controller, which needs a majority of the quorum's voters: metadata cannot change, and there is no failover"
	}
	return fmt.Sprintf("%s; no response from %s: start them, or check the network", reason, strings.Join(missing, ", ")), unreachable
}
