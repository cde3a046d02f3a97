package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/tools/testenv"
)

// TestReplaced registers another disk under the ID of a running learner. If that registration was a delayed one of a
// dead disk, the broker comes back; if it is a live broker, the old one stops. It must find that out itself, because it
// is no longer a member.
func TestReplaced(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes := newNodes(t, 4)
	for _, n := range nodes {
		n.tune = shortTimeouts
	}
	startAll(nodes...)
	defer stopAll(nodes...)
	var learner *node
	for ; learner == nil; time.Sleep(10 * time.Millisecond) {
		s, _, err := activeController(nodes).quorum(t.Context())
		if err != nil { // the controller has changed
			continue
		}
		if at := slices.IndexFunc(nodes,
			func(n *node) bool { return slices.Contains(s.Learners, n.c.Peers.Member) }); len(s.Voters) == 3 && at >= 0 {
			learner = nodes[at]
		}
	}
	mine := learner.store.Member().Directory()
	replace := func() {
		t.Helper()
		learner.closeListener()
		other, life := meta.NewUUID(), meta.NewUUID()
		for there := true; there; time.Sleep(time.Millisecond) {
			n := activeController(nodes)
			// retried if the controller has changed
			_ = n.store.Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) {
				b := *i.Registered[learner.id]
				b.Directory, b.Incarnation = other, life
				return n.c.o.Policy.Register(i, b, false)
			})
			s, _, err := n.quorum(t.Context())
			there = err != nil || slices.Contains(s.Learners, learner.c.Peers.Member)
		}
		learner.reopenListener()
	}
	replace()
	activeController(nodes).until("it is back", func(i *meta.Image) bool {
		b := i.Registered[learner.id]
		return b.Directory == mine && !b.Fenced
	})
	learner.until("it knows so", fenced(learner.id, false))

	replace()
	for until := time.After(time.Minute); ; activeController(nodes).c.Controller.Contact(peers.Contact{Broker: learner.id, IsAck: true}) {
		select {
		case err := <-learner.c.Lifecycle.Evicted():
			if !errors.Is(err, lifecycle.ErrReplaced) {
				t.Error(err)
			}
			t.Log(err)
			return
		case <-until:
			t.Fatal("the replaced broker keeps running")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// startThree starts three nodes with short timeouts, and returns one that is not the controller.
func startThree(t *testing.T, y lifecycle.Partitions) (nodes []*node, other *node) {
	nodes = startVoters(t, func(o *Options) {
		shortTimeouts(o)
		o.Partitions = y
	})
	other = nodes[activeController(nodes).id%3]
	for _, n := range nodes {
		n.until("all are there", fenced(other.id, false))
	}
	return nodes, other
}

// TestOneWayLinkFences: a broker can reach the others but they cannot reach it, because of a wrong certificate or name,
// or a one-way firewall. It must be fenced: it gets no metadata, and no follower can fetch from it.
func TestOneWayLinkFences(t *testing.T) {
	t.Parallel()
	deposed := make(chan struct{}, 1)
	nodes, deaf := startThree(t, leadsNothing{deposed: deposed})
	deaf.hangs.Store(true)
	activeController(nodes).until("it is fenced", fenced(deaf.id, true))
	testenv.Eventually(t, "it names the controller that cannot reach it", func() bool {
		return strings.Contains(deaf.c.Lifecycle.Waiting(), "cannot reach this broker at "+deaf.at)
	})
	staysFenced := func(when string) {
		for range 10 {
			if fenced, err := deaf.c.Lifecycle.Report(t.Context()); !fenced || err != nil {
				t.Fatalf("%s it was unfenced: fenced %t, %v", when, fenced, err)
			}
		}
	}
	staysFenced("at its own request")
	old := activeController(nodes)
	next := nodes[slices.IndexFunc(nodes, func(n *node) bool { return n != old && n != deaf })]
	testenv.Eventually(t, "the controller changes", func() bool {
		if !next.store.IsController() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_ = old.c.Peers.Quorum().TransferLeader(ctx, next.c.Peers.Member) // repeated until it succeeds
		}
		return next.store.IsController()
	})
	next.c.Controller.ExpireSessions(t.Context(), next.c.Peers.Quorum().State().Term) // starts the sessions of its term
	staysFenced("by a new controller")
	<-deposed // so that its clients look for other brokers
	deaf.hangs.Store(false)
	activeController(nodes).until("it is back", fenced(deaf.id, false))
}

// TestMTUBlackHoleFences: small heartbeats would pass a link that drops every record batch.
func TestMTUBlackHoleFences(t *testing.T) {
	t.Parallel()
	nodes, far := startThree(t, leadsNothing{})
	far.narrow.Store(true)
	activeController(nodes).until("it is fenced", fenced(far.id, true))
	far.narrow.Store(false)
	far.closeConns()
	activeController(nodes).until("it is back", fenced(far.id, false))
}
