package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/tools/testenv"
)

// TestReplaced has a registration with another disk take the place of a broker that runs. That was a late one of a disk that is gone, and the broker comes
// back; or there is another broker, and it ends. Nobody can tell it, and it does not vote: nobody ever will, once it is no member any more.
func TestReplaced(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 4)
	for _, n := range nodes {
		n.tune = hurried
	}
	startAll(nodes...)
	defer stopAll(nodes...)
	var learner *node
	for ; learner == nil; time.Sleep(10 * time.Millisecond) {
		s, _, err := activeController(nodes).quorum(t.Context())
		if err != nil { // another one controls by now
			continue
		}
		if at := slices.IndexFunc(nodes, func(n *node) bool { return slices.Contains(s.Learners, n.c.Peers.Member) }); len(s.Voters) == 3 && at >= 0 {
			learner = nodes[at]
		}
	}
	mine := learner.store.Member().Directory()
	replace := func() {
		t.Helper()
		learner.deafen()
		other, life := meta.NewUUID(), meta.NewUUID()
		for there := true; there; time.Sleep(time.Millisecond) {
			n := activeController(nodes)
			_ = n.store.Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) { // again, if another one controls by now
				b := *i.Registered[learner.id]
				b.Directory, b.Incarnation = other, life
				return n.c.o.Rules.Register(i, b, false)
			})
			s, _, err := n.quorum(t.Context())
			there = err != nil || slices.Contains(s.Learners, learner.c.Peers.Member)
		}
		learner.hear()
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
			t.Fatal("it goes on")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// another starts three nodes that miss each other soon, and gives one that does not control them when all are there.
func another(t *testing.T, y lifecycle.Partitions) (nodes []*node, other *node) {
	nodes = newNodes(t, 3)
	for _, n := range nodes {
		n.tune = func(o *Options) {
			hurried(o)
			o.Partitions = y
		}
	}
	startAll(nodes...)
	t.Cleanup(func() { stopAll(nodes...) })
	allVote(nodes)
	other = nodes[activeController(nodes).id%3]
	for _, n := range nodes {
		n.until("all are there", fenced(other.id, false))
	}
	return nodes, other
}

// TestWhoHearsNothingIsMissed: the others cannot reach a broker that reaches them, as when its certificate or its name is wrong, or a firewall lets
// connections through one way only. It would lead by metadata that it does not get, and nobody could follow it.
func TestWhoHearsNothingIsMissed(t *testing.T) {
	t.Parallel()
	deposed := make(chan struct{}, 1)
	nodes, deaf := another(t, leadsNothing{deposed: deposed})
	deaf.hangs.Store(true)
	activeController(nodes).until("others lead", fenced(deaf.id, true))
	for range 10 {
		if fenced, err := deaf.c.Lifecycle.Report(t.Context()); !fenced || err != nil {
			t.Fatalf("it may lead again: fenced %t, %v", fenced, err)
		}
	}
	testenv.Eventually(t, "it says who does not reach it", func() bool {
		return strings.Contains(deaf.c.Lifecycle.Waiting(), "cannot reach this broker at "+deaf.at)
	})
	<-deposed // its clients look for others
	deaf.hangs.Store(false)
	activeController(nodes).until("it is back", fenced(deaf.id, false))
}

// TestWhoLosesLargePacketsIsMissed: heartbeats are small, and would come through where no record does.
func TestWhoLosesLargePacketsIsMissed(t *testing.T) {
	t.Parallel()
	nodes, far := another(t, leadsNothing{})
	far.narrow.Store(true)
	activeController(nodes).until("others lead", fenced(far.id, true))
	far.narrow.Store(false)
	far.hangUp()
	activeController(nodes).until("it is back", fenced(far.id, false))
}
