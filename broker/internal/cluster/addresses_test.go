package cluster

import (
	"errors"
	"net"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// TestSwappedAddresses restarts a cluster with two brokers on each other's address, so the metadata names the wrong ones.
func TestSwappedAddresses(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes := newNodes(t, 3)
	for _, n := range nodes {
		n.tune = shortTimeouts
	}
	startAll(nodes...)
	allVote(nodes)
	stopAll(nodes...)
	nodes[1].at, nodes[2].at = nodes[2].at, nodes[1].at
	startAll(nodes[0], nodes[2]) // their controller dials broker 2's old address, and reaches broker 3
	nodes[1].start()
	for _, n := range nodes {
		nodes[0].until("every broker is unfenced at its new address", func(i *meta.Image) bool {
			b := i.Registered[n.id]
			return !b.Fenced && transport.TargetOf(b).Address == n.at
		})
	}
	stopAll(nodes...)
}

// TestConnectionsFollowIdentity checks that a connection fails if it reaches another broker, and is closed when its
// broker registers again, although the old process has broken no connection.
func TestConnectionsFollowIdentity(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	startAll(nodes...)
	defer stopAll(nodes...)
	c, other := nodes[0].c, nodes[1]
	if _, err := c.o.Dialer.Dial(t.Context(), transport.Target{Address: other.at, Member: c.Peers.Member}); !errors.Is(err, transport.ErrWrongBroker) {
		t.Errorf("dialing broker 1 at the address of broker 2: %v", err)
	}
	conn, err := c.o.Dialer.Dial(t.Context(), transport.Target{Address: other.at, Member: other.c.Peers.Member})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := nodes[0].store.Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) {
		b := *i.Registered[other.id]
		b.Incarnation = meta.NewUUID()
		return c.o.Policy.Register(i, b, false)
	}); err != nil {
		t.Fatal(err)
	}
	if err := conn.Receive(0, new(wire.PeerResponse), 0); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the connection to the old incarnation: %v", err)
	}
}
