package api

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// Forwarded requests are bounded, because they share a path with the quorum and replication.
func TestForwardingIsBounded(t *testing.T) {
	f := newFixture(t)
	limit := f.Limits.ForwardBytes
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	ask := func(bytes int) (listen.Pending, error) {
		frame := listen.NewRequestBuffer(make([]byte, bytes))
		defer frame.Release()
		return forward(&request{caller: f.session.(*session).caller, ctx: ctx, s: f.Server, buffer: frame}, nil)
	}
	if _, err := ask(int(limit) + 1); err == nil {
		t.Error("a request larger than the forwarding budget was forwarded")
	}
	if !f.forwards.TryAcquire(limit) {
		t.Fatal("the forwarding budget is in use")
	}
	p, err := ask(1)
	if err != nil {
		t.Fatal(err)
	}
	waits := func(n int) {
		for f.forwards.Usage().Waiting != n {
			runtime.Gosched()
		}
	}
	waits(1) // it must not proceed: the fixture has no controller
	gone := errors.New("gone")
	cancel(gone)
	if err := p.Finish(ctx, new(listen.Out)); !errors.Is(err, gone) {
		t.Error(err)
	}
	waits(0)
	f.forwards.Release(limit)
	if n := f.forwards.Free(); n != limit {
		t.Errorf("%d bytes are free", n)
	}
}

// The controller times out first, because it knows the outcome and the forwarding broker does not.
func TestControllerTimesOutFirst(t *testing.T) {
	_, err := withControllerTimeout(&request{ctx: t.Context()}, func(r *request) (listen.Pending, error) {
		if until, bound := r.ctx.Deadline(); !bound || time.Until(until) > forwardTimeout-2*time.Second {
			t.Errorf("deadline: %v", until)
		}
		return nil, nil
	})
	if err != nil {
		t.Error(err)
	}
}

// A panic in a forwarded request does not crash the controller.
func TestForwardedPanicIsRecovered(t *testing.T) {
	f := newFixture(t)
	f.Logger, f.Groups = slog.New(slog.DiscardHandler), nil // causes a panic, as does the nil Cluster
	if _, err := f.Forwarded(t.Context(), rpc.Caller{Super: true}, frameOf(4, &wire.HeartbeatRequest{GroupID: "g"})); err == nil {
		t.Error("got a response")
	}
	if got := handlePeer(t.Context(), f.Server, &wire.PeerRequest{Call: 2}); got.ErrorCode != wire.CodeUnknownServerError {
		t.Errorf("%+v", got)
	}
	if n := f.Requests.Panics.Load(); n != 2 {
		t.Errorf("%d panics counted, want 2", n)
	}
}

// Progress reports do not wait for propagation, since `streambus cluster` is used when a broker lags.
func TestNeedsPropagation(t *testing.T) {
	moving := &wire.ListPartitionReassignmentsResponse{Topics: make([]wire.ListPartitionReassignmentsResponseTopic, 1)}
	for response, want := range map[wire.Message]bool{
		moving: false, &wire.DescribeQuorumResponse{}: false, &wire.ListPartitionReassignmentsResponse{}: true,
		&wire.DeleteACLsResponse{}: true,
	} {
		if table[response.Key()].forwarding.propagates(response) != want {
			t.Errorf("%T%+[1]v waits for all brokers: %v", response, !want)
		}
	}
}
