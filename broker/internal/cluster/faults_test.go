package cluster

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/tools/testenv"
)

// TestVotersSurviveARack starts the first three brokers in two racks. A vote must move to the third rack, and away from a
// voter that stays down.
func TestVotersSurviveARack(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes := newNodes(t, 4)
	for i, n := range nodes {
		n.all = n.all[:3]
		n.tune = func(o *Options) {
			shortTimeouts(o)
			o.Rack = "aabc"[i : i+1]
		}
	}
	startAll(nodes[:3]...)
	allVote(nodes[:3])
	nodes[3].start()
	votes := func(n *node) bool {
		s := nodes[2].c.Peers.Quorum().State()
		return !s.Joint && slices.Contains(s.Voters, n.c.Peers.Member)
	}
	testenv.Eventually(t, "racks b and c have a vote each", func() bool { return votes(nodes[2]) && votes(nodes[3]) })
	nodes[3].stop()
	testenv.Eventually(t, "the dead voter is replaced", func() bool { return votes(nodes[0]) && votes(nodes[1]) && votes(nodes[2]) })
	stopAll(nodes[:3]...)
}

// TestFlappingBrokerStaysFenced lets a broker's session expire twice. It must return at once the first time, and only
// after a hold the second time.
func TestFlappingBrokerStaysFenced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newController(t, idle{})
		session := c.o.Session
		run := func(d time.Duration, responds bool) (fenced bool) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(session / 10) {
				if responds {
					c.Controller.Contact(peers.Contact{Broker: 2, IsAck: true})
					state := rpc.BrokerState{Node: 2, Epoch: c.o.Store.Image().Registered[2].Epoch, Ready: true}
					if err := c.Peers.CallController(t.Context(), rpc.CallState, state, new(rpc.BrokerStatus)); err != nil {
						t.Fatal(err)
					}
				}
				c.Controller.ExpireSessions(t.Context(), 1)
			}
			return c.o.Store.Image().Registered[2].Fenced
		}
		for n, step := range []struct {
			d                time.Duration
			responds, fenced bool
		}{
			{session, true, false},
			{session * 9 / 10, false, false},
			{session, false, true},
			{session / 10, true, false},
			{2 * session, false, true},
			{session, true, true},
			{session * 12 / 10, true, false},
		} {
			if got := run(step.d, step.responds); got != step.fenced {
				t.Fatalf("step %d: fenced is %t", n, got)
			}
		}
	})
}

// TestCutLinkMovesLeadership makes one follower of the controller unable to dial the other. A broker that keeps losing
// its leadership in that way is reported as flapping.
func TestCutLinkMovesLeadership(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes := newNodes(t, 3)
	blackHole, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer blackHole.Close()
	for _, n := range nodes {
		n.tune = func(o *Options) {
			o.Session = 2 * time.Second // the election timeout stays long, so broker 1 stays the controller
			o.Election = 5 * time.Second
			if n.id == 2 {
				o.Dialer.Overrides = map[string]string{nodes[2].at: blackHole.Addr().String()}
			}
		}
		n.all = n.all[:1]
	}
	nodes[0].start()
	startAll(nodes[1:]...)
	defer stopAll(nodes...)
	for n := 0; !slices.Equal(nodes[0].c.Controller.FlappingLeaders(), []int32{3}); n++ {
		topic := meta.NewUUID()
		if err := nodes[0].store.Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) {
			return meta.NewTopic(topic, fmt.Sprint("t", n), nil, decisions.Assigned(i, 0, []int32{3, 2, 1})), nil
		}); err != nil {
			t.Fatal(err)
		}
		nodes[0].until("the broker that both reach leads", func(i *meta.Image) bool { return i.ByID.Get(topic).Replicas.At(0).Leader == 1 })
		if n == 0 && len(nodes[0].c.Controller.FlappingLeaders()) > 0 {
			t.Fatal("one loss of leadership counts as flapping")
		}
	}
}
