package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// TestBootstrapAndFailover bootstraps a cluster from three empty disks, kills the controller, and restarts it.
func TestBootstrapAndFailover(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	startAll(nodes...)
	for _, n := range nodes {
		for id := range int32(3) {
			n.until("all three are there", fenced(id+1, false))
		}
		if n.store.Image().ClusterID != nodes[0].store.Image().ClusterID {
			t.Fatalf("node %d is in a cluster of its own", n.id)
		}
	}
	allVote(nodes)
	old := activeController(nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == old })
	for _, lost := range []bool{false, true, false} { // whether the connection is lost before the response
		old.loses.Store(lost)
		if got, again, err := others[0].c.Peers.Forward(t.Context(), rpc.Caller{Principal: "User:a"},
			[]byte("ask")); err != nil || string(got) != "User:a: ask" || again != lost {
			t.Errorf("%q, asked again: %v, %v", got, again, err)
		}
	}
	old.loses.Store(true)
	if got, err := others[0].c.Peers.Proxy(t.Context(), old.id, rpc.Caller{}, []byte("write")); !errors.Is(err, transport.ErrNoResponse) {
		t.Errorf("%q, %v: a proxied request was retried", got, err)
	}
	lo, hi, err := others[0].c.Peers.ProducerIDs(t.Context())
	if again, _, err2 := others[1].c.Peers.ProducerIDs(t.Context()); err != nil || err2 != nil || again != hi || hi <= lo {
		t.Errorf("producer ids [%d, %d), then from %d; %v, %v", lo, hi, again, err, err2)
	}
	secret, err := others[0].c.Peers.LoginSecret(t.Context())
	if again, err2 := others[1].c.Peers.LoginSecret(t.Context()); err != nil || err2 != nil || again != secret || secret == (meta.UUID{}) {
		t.Errorf("login secrets %v and %v; %v, %v", secret, again, err, err2)
	}
	user := func(name string) []meta.ScramUpsert {
		return []meta.ScramUpsert{{User: name, Mechanism: meta.ScramSHA256, Iterations: meta.MinIterations,
			Salt: []byte("\xff"), SaltedPassword: []byte("p")}}
	}
	made, err := others[0].c.Peers.FirstUsers(t.Context(), user("ann"))
	if again, err2 := others[1].c.Peers.FirstUsers(t.Context(), user("bob")); !made || again || err != nil || err2 != nil {
		t.Errorf("first users: %v, then %v; %v, %v", made, again, err, err2)
	}
	if i := others[1].store.Image(); !i.HasUser("ann") || i.HasUser("bob") || i.Scram.Get(meta.ScramKey{User: "ann",
		Mechanism: meta.ScramSHA256}).Salt != "\xff" {
		t.Errorf("users: %v", i.Scram)
	}
	began := time.Now()
	old.stop()
	others[0].until("a new controller has fenced the old one", fenced(old.id, true))
	t.Logf("noticed after %v", time.Since(began).Round(time.Millisecond))
	old.start()
	others[0].until("it is back", fenced(old.id, false))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := others[1].c.Lifecycle.Shutdown(ctx, func() {}); err != nil {
		t.Error(err)
	}
	old.until("one leaves", func(i *meta.Image) bool { return i.Registered[others[1].id].ShuttingDown })
	stopAll(nodes...)
}

// TestNewClusterWaitsForItsServers has the third of three empty brokers stall between the greetings and its registration.
func TestNewClusterWaitsForItsServers(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	late, ends := nodes[2], make(chan error, 2)
	late.begin()
	for _, n := range nodes[:2] {
		n.begin()
		go func() { ends <- n.c.Open(t.Context()) }()
	}
	if bootstrap, err := late.c.Lifecycle.ShouldBootstrap(t.Context()); bootstrap || err != nil {
		t.Fatalf("the third broker bootstraps: %t, %v", bootstrap, err)
	}
	for _, n := range nodes[:2] {
		testenv.Eventually(t, "it names the missing broker", func() bool {
			return strings.Contains(n.c.Lifecycle.Waiting(), "broker 3 at "+late.at+" has not joined")
		})
	}
	if len(ends) > 0 {
		t.Fatalf("a broker did not wait: %v", <-ends)
	}
	if err := errors.Join(late.c.Open(t.Context()), <-ends, <-ends); err != nil {
		t.Error(err)
	}
	stopAll(nodes...)
}

// TestRestoredDirectory starts a broker from a backup of its data directory. It must refuse, with advice.
func TestRestoredDirectory(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	startAll(nodes...)
	leads := activeController(nodes) // must stay the controller: a new one would not know what was lost
	n := nodes[leads.id%3]
	n.stop()
	backup := n.disk.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	n.start()
	at := leads.store.Image().Index()
	testenv.Eventually(t, "the controller knows that it has more than the backup", func() bool {
		_, all, _ := leads.quorum(t.Context())
		return slices.ContainsFunc(all, func(p quorum.Progress) bool { return p.Member == n.c.Peers.Member && p.Match >= at })
	})
	n.stop()
	n.disk = backup
	n.begin()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.c.Open(ctx); err != quorum.ErrLostEntries { // unwrapped, so that the advice stands alone
		t.Errorf("want exactly ErrLostEntries: %v", err)
	}
	stopAll(nodes...)
}

// TestCopiedDirectory starts a broker on a copy of a running broker's data directory, as in a botched move to a new
// machine.
func TestCopiedDirectory(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	startAll(nodes...)
	moved := newNodes(t, 1)[0]
	moved.id, moved.all, moved.disk = nodes[1].id, nodes[0].all, nodes[1].disk.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	nodes = append(nodes, moved)
	moved.begin()
	if err := moved.c.Open(t.Context()); !errors.Is(err, peers.ErrCopied) {
		t.Errorf("both run: %v", err)
	}
	moved.stop()
	old := nodes[1]
	old.stop()
	moved.disk = old.disk.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	moved.start()
	old.begin() // it does not know the copy's address, but the controller does, or has seen it lose entries
	if err := old.c.Open(t.Context()); err == nil {
		t.Error("the old one is back, and both run")
	}
	stopAll(nodes...)
}

// TestTwoLostDisks starts two of three brokers with empty disks while the third, which has the data, is down. If they
// bootstrapped a cluster, the third would have to follow them (NATS 2792).
func TestTwoLostDisks(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	away := nodes[2]
	if err := away.ln.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ends := make(chan error, 2)
	for _, n := range nodes[:2] {
		n.begin()
		go func() { ends <- n.c.Open(ctx) }()
	}
	for i, n := range nodes[:2] { // they have met each other, and wait only for the third
		for w := ""; !strings.Contains(w, away.at) || strings.Contains(w, nodes[1-i].at); w = n.c.Lifecycle.Waiting() {
			select {
			case err := <-ends:
				t.Fatalf("a broker did not wait: %v", err)
			case <-time.After(time.Millisecond):
			}
		}
	}
	cancel()
	for range 2 {
		if err := <-ends; !errors.Is(err, context.Canceled) {
			t.Errorf("it has opened: %v", err)
		}
	}
	for _, n := range nodes[:2] {
		if id := n.store.Image().ClusterID; id != (meta.UUID{}) {
			t.Errorf("node %d has bootstrapped cluster %v", n.id, id)
		}
		n.stop()
	}
}

// TestClientPortAsBootstrapServer: a broker that is given a client port says which port to use.
func TestClientPortAsBootstrapServer(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 64<<10))
			_ = c.Close()
		}
	})
	defer serving.Wait()
	defer ln.Close()
	n := newNodes(t, 1)[0]
	n.all = []string{ln.Addr().String()}
	n.begin()
	defer n.stop()
	ctx, cancel := context.WithCancel(t.Context())
	opened := make(chan error)
	go func() { opened <- n.c.Open(ctx) }()
	testenv.Eventually(t, "the broker names the setting",
		func() bool { return strings.Contains(n.c.Lifecycle.Waiting(), "inter.broker.listener.name") })
	cancel()
	if err := <-opened; !errors.Is(err, context.Canceled) {
		t.Errorf("Open: %v", err)
	}
}

// TestOtherClusterIsRejected: brokers of different clusters reject each other's calls.
func TestOtherClusterIsRejected(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	nodes[0].all, nodes[1].all = nil, nil
	startAll(nodes...)
	defer nodes[0].stop()
	defer nodes[1].stop()
	pool := transport.Pool{Dialer: &transport.Dialer{Timeout: longTimeout}}
	defer pool.Close()
	_, err := pool.Call(t.Context(), transport.Target{Address: nodes[1].at},
		&wire.PeerRequest{ClusterID: wire.UUID(nodes[0].store.Image().ClusterID), Call: rpc.CallProducerIDs})
	if r := (*transport.RemoteError)(nil); !errors.As(err, &r) || r.Code != wire.CodeInconsistentClusterID {
		t.Error(err)
	}
}
