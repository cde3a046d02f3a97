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
	nodes := startVoters(t, nil)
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

// proxyToUnready starts ProxyUnacknowledged between the two nodes that are not the controller. It returns when three
// connections to the target have failed. result waits for the call, which must end by itself within the timeout.
func proxyToUnready(t *testing.T, timeout time.Duration) (controller, asker, target *node, result func() ([]byte, error)) {
	nodes := startVoters(t, nil)
	controller = activeController(nodes)
	asker, target = nodes[controller.id%3], nodes[(controller.id+1)%3]
	asker.until("the target is there", fenced(target.id, false))

	target.unready.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	call := sync.OnceValues(func() ([]byte, error) { return asker.proxyUnacknowledged(ctx, target) })
	go call()
	result = func() ([]byte, error) {
		response, err := call()
		if ctx.Err() != nil {
			t.Errorf("only its context ended the call: %v", err)
		}
		return response, err
	}
	testenv.Eventually(t, "three connections have failed", func() bool { return target.ignored.Load() >= 3 })
	return controller, asker, target, result
}

func (n *node) proxyUnacknowledged(ctx context.Context, target *node) ([]byte, error) {
	return n.c.Peers.ProxyUnacknowledged(ctx, target.id, rpc.Caller{Principal: "User:a"}, []byte("write"))
}

// A client with acks=0 never repeats a request, so its broker does, but only while the request is certainly unsent.
func TestAnUnsentRequestIsProxiedAgain(t *testing.T) {
	t.Parallel()
	_, asker, target, result := proxyToUnready(t, 2*time.Minute)
	target.unready.Store(false)
	if got, err := result(); err != nil || string(got) != "User:a: write" {
		t.Errorf("after failed connections: got %q, %v", got, err)
	}

	target.loses.Store(true)
	if got, err := asker.proxyUnacknowledged(t.Context(), target); !errors.Is(err, transport.ErrNoResponse) {
		t.Errorf("a request that may have arrived was sent again: got %q, %v", got, err)
	}
}

func TestAnUnsentRequestIsNotProxiedAgainToAFencedBroker(t *testing.T) {
	t.Parallel()
	// This timeout comes before the limit on the attempts, so only the fence can end them earlier.
	controller, asker, target, result := proxyToUnready(t, 25*time.Second)
	target.stop()
	target.begin() // it listens again, but does not register
	testenv.Eventually(t, "it is fenced", func() bool {
		controller.c.Controller.Exited(target.id) // instead of waiting for the session timeout
		return fenced(target.id, true)(asker.store.Image())
	})
	if got, err := result(); err == nil {
		t.Errorf("got %q", got)
	}
}

func TestTheAttemptsToProxyAnUnsentRequestEnd(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("it takes half a minute; set TEST_NIGHTLY=1")
	}
	t.Parallel()
	_, asker, target, result := proxyToUnready(t, 2*time.Minute)
	if got, err := result(); err == nil || !fenced(target.id, false)(asker.store.Image()) {
		t.Errorf("got %q, %v; want an error for a broker that is not fenced", got, err)
	}
}
