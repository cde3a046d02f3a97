package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/tools/testenv"
)

// TestCallsEndWhenPeerIsFenced hangs the controller. When it is fenced, pending calls go to the next controller or
// fail, whatever their deadline.
func TestCallsEndWhenPeerIsFenced(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	startAll(nodes...)
	defer stopAll(nodes...)
	allVote(nodes)
	old := activeController(nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == old })
	asker := others[0]
	asker.until("the controller is there", fenced(old.id, false))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	old.ignores.Store(true)
	var wg sync.WaitGroup
	wg.Go(func() {
		if _, _, err := asker.c.Peers.ProducerIDs(ctx); err != nil {
			t.Errorf("producer ids: %v", err)
		}
	})
	wg.Go(func() {
		if _, again, err := asker.c.Peers.Forward(ctx, rpc.Caller{}, []byte("create")); err != nil || !again {
			t.Errorf("a request for the controller: asked again: %v, %v", again, err)
		}
	})
	wg.Go(func() {
		if _, err := asker.c.Peers.Proxy(ctx, old.id, rpc.Caller{}, []byte("write")); !errors.Is(err,
			transport.ErrNoResponse) || ctx.Err() != nil {
			t.Errorf("a request for that broker: %v, and the caller says %v", err, ctx.Err())
		}
	})
	testenv.Eventually(t, "it has all three", func() bool { return old.ignored.Load() >= 3 })
	if err := old.c.Peers.Quorum().TransferLeader(ctx, others[1].c.Peers.Member); err != nil {
		t.Error(err)
	}
	old.hangs.Store(true)
	next := activeController(others)
	testenv.Eventually(t, "it is fenced", func() bool {
		next.c.Controller.Exited(old.id) // instead of waiting for the session timeout
		return fenced(old.id, true)(asker.store.Image())
	})
	wg.Wait()
}

// A client with acks=0 never repeats a request, so its broker does, but only while the request is certainly unsent.
func TestAnUnsentRequestIsProxiedAgain(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	startAll(nodes...)
	defer stopAll(nodes...)
	allVote(nodes)
	controller := activeController(nodes)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == controller })
	asker, target := others[0], others[1]
	asker.until("the target is there", fenced(target.id, false))
	proxy := func() ([]byte, error) {
		return asker.c.Peers.ProxyUnacknowledged(t.Context(), target.id, rpc.Caller{Principal: "User:a"}, []byte("write"))
	}

	target.unready.Store(true)
	var wg sync.WaitGroup
	wg.Go(func() {
		if got, err := proxy(); err != nil || string(got) != "User:a: write" {
			t.Errorf("after failed connections: got %q, %v", got, err)
		}
	})
	testenv.Eventually(t, "three connections have failed", func() bool { return target.ignored.Load() >= 3 })
	target.unready.Store(false)
	wg.Wait()

	target.loses.Store(true)
	if got, err := proxy(); !errors.Is(err, transport.ErrNoResponse) {
		t.Errorf("a request that may have arrived was sent again: got %q, %v", got, err)
	}
}
