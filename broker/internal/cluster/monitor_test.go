package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/tools/testenv"
)

// TestLearnerMissesTheController hangs the only voter of two brokers. Raft does not tell the learner, which must notice
// by itself.
func TestLearnerMissesTheController(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes := newNodes(t, 2)
	for _, n := range nodes {
		n.tune = shortTimeouts
	}
	startAll(nodes...)
	votes := activeController(nodes)
	other := nodes[2-votes.id]
	testenv.Eventually(t, "it knows the controller", func() bool { return other.c.Peers.ControllerID() == votes.id })
	votes.hangs.Store(true)
	votes.c.Close()
	limit := time.After(time.Minute)
	for !strings.Contains(other.c.Lifecycle.Waiting(), "there is no controller") || !other.c.Lifecycle.Unreachable(votes.id) {
		select {
		case <-time.After(time.Millisecond):
		case <-limit:
			t.Fatalf("the controller is %d, and the wait reason %q", other.c.Peers.ControllerID(), other.c.Lifecycle.Waiting())
		}
	}
	votes.closeListener()
	// no ephemeral ports, which change each time
	for why := ""; !strings.Contains(why, "connection refused") || strings.Contains(why, "->"); why = other.c.Lifecycle.Waiting() {
		select {
		case <-time.After(time.Millisecond):
		case <-limit:
			t.Fatalf("it does not say why broker %d is silent: %q", votes.id, why)
		}
	}
	if id := other.c.Peers.ControllerID(); id != meta.NoBroker {
		t.Errorf("broker %d controls", id)
	}
	votes.stop()
	other.stop()
}

func TestGreetingMeasuresClockSkew(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	startAll(nodes...)
	defer stopAll(nodes...)
	for _, skew := range []time.Duration{0, time.Minute, -time.Minute} {
		nodes[1].skew.Store(int64(skew))
		var g rpc.Greeting
		testenv.Eventually(t, "broker 2 responds", func() bool {
			var err error
			g, err = nodes[0].c.Peers.Greet(t.Context(), transport.Target{Address: nodes[1].at})
			return err == nil
		})
		if (g.ClockSkew - skew).Abs() > 5*time.Second {
			t.Errorf("measured %v, want %v", g.ClockSkew, skew)
		}
	}
}
