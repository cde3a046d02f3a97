package cluster

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// replaceFirst starts three nodes, stops the first, and gives it an empty disk and these bootstrap servers.
func replaceFirst(t *testing.T, servers func(first *node) []string) (nodes []*node, cluster meta.UUID) {
	nodes = newNodes(t, 3)
	for _, n := range nodes {
		n.tune = func(o *Options) { o.Election = time.Second } // a restarted quorum waits that long for its first election
	}
	startAll(nodes...)
	allVote(nodes)
	first := nodes[0]
	first.stop()
	nodes[1].until("the first is fenced", fenced(1, true))
	nodes[2].until("the first is fenced", fenced(1, true))
	first.disk, first.all = disk.NewMem(), servers(first)
	return nodes, nodes[1].store.Image().ClusterID
}

// An empty broker that knows no other rejoins the cluster that has a member at its address.
func TestEmptyBrokerRejoinsWithoutServers(t *testing.T) {
	t.Parallel()
	for name, servers := range map[string]func(*node) []string{
		"none":   func(*node) []string { return nil },
		"itself": func(n *node) []string { return []string{n.at} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, cluster := replaceFirst(t, servers)
			defer stopAll(nodes...)
			nodes[0].start()
			if i := nodes[0].store.Image(); i.ClusterID != cluster || len(i.Registered) != 3 {
				t.Errorf("it is in cluster %v of %d brokers, want %v of 3", i.ClusterID, len(i.Registered), cluster)
			}
		})
	}
}

// If the whole cluster is down, the empty broker bootstraps another. It stops when the old one returns, and stays stopped.
func TestNewcomerYieldsItsAddress(t *testing.T) {
	t.Parallel()
	nodes, cluster := replaceFirst(t, func(*node) []string { return nil })
	first, old := nodes[0], nodes[1:]
	stopAll(old...)
	first.start()
	if first.store.Image().ClusterID == cluster {
		t.Fatal("it found a cluster that is down")
	}
	startAll(old...) // although one of their bootstrap servers is in another cluster
	defer stopAll(nodes...)
	if err := <-first.c.Lifecycle.Evicted(); !errors.Is(err, lifecycle.ErrOtherCluster) {
		t.Errorf("evicted with %v", err)
	}
	first.stop()
	first.begin()
	if err := first.c.Open(t.Context()); !errors.Is(err, lifecycle.ErrOtherCluster) {
		t.Errorf("after a restart: %v", err)
	}
	for _, n := range old {
		if len(n.c.Lifecycle.Evicted()) > 0 {
			t.Errorf("node %d of the old cluster is evicted", n.id)
		}
	}
}

// A broker of an older release only checks the identity of the broker at a member's address.
func TestEmptyBrokerWaitsAfterAnonymousCall(t *testing.T) {
	t.Parallel()
	n := newNodes(t, 1)[0]
	n.begin()
	defer n.stop()
	if _, err := n.c.Handle(t.Context(), &wire.PeerRequest{Call: rpc.CallGreet, Body: rpc.Encode(rpc.Greeting{})}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := n.c.Open(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("Open: %v", err)
		}
	})
	testenv.Eventually(t, "it says why it waits", func() bool { return strings.Contains(n.c.Lifecycle.Waiting(), "may be replacing one") })
	cancel()
	wg.Wait()
}
