package api

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/wire"
)

// TestClientsLeaveRoomForBrokers: what clients want of the controller goes where the quorum's messages and the fetches of replicas go.
func TestClientsLeaveRoomForBrokers(t *testing.T) {
	f := newFixture(t)
	most := f.Limits.ForwardBytes
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	ask := func(bytes int) (listen.Pending, error) {
		frame := listen.NewFrame(make([]byte, bytes))
		defer frame.Release()
		return forward(&request{caller: f.session.(*session).caller, ctx: ctx, s: f.Server, frame: frame}, nil)
	}
	if _, err := ask(int(most) + 1); err == nil {
		t.Error("a request is passed on that takes all the room")
	}
	if !f.forwards.TryAcquire(most) {
		t.Fatal("something is on its way")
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
	waits(1) // there is no controller here to go to
	gone := errors.New("gone")
	cancel(gone)
	if err := p.Finish(ctx, new(listen.Out)); !errors.Is(err, gone) {
		t.Error(err)
	}
	waits(0)
	f.forwards.Release(most)
	if n := f.forwards.Free(); n != most {
		t.Errorf("%d bytes are free", n)
	}
}

// TestTheControllerAnswersInTime: it knows what became of a request, and the broker that has passed it on would only know that there was no answer.
func TestTheControllerAnswersInTime(t *testing.T) {
	_, err := withControllerTimeout(&request{ctx: t.Context()}, func(r *request) (listen.Pending, error) {
		if until, bound := r.ctx.Deadline(); !bound || time.Until(until) > forwardTimeout-2*time.Second {
			t.Errorf("it has until %v", until)
		}
		return nil, nil
	})
	if err != nil {
		t.Error(err)
	}
}

// TestBugsDoNotTravel: a request that meets a bug on the controller ends no broker, as it would end none where it came.
func TestBugsDoNotTravel(t *testing.T) {
	f := newFixture(t)
	f.Logger, f.Groups = slog.New(slog.DiscardHandler), nil // which is one, as is to have no Cluster
	if _, err := f.Forwarded(t.Context(), rpc.Caller{Super: true}, frameOf(4, &wire.HeartbeatRequest{GroupID: "g"})); err == nil {
		t.Error("it was answered")
	}
	if got := handlePeer(t.Context(), f.Server, &wire.PeerRequest{Call: 2}); got.ErrorCode != wire.CodeUnknownServerError {
		t.Errorf("%+v", got)
	}
	if n := f.Requests.Panics.Load(); n != 2 {
		t.Errorf("%d bugs are counted, so nobody is woken", n)
	}
}

// TestWhoLooksDoesNotWait: `streambus cluster` asks how far brokers and moves are when one of them lags.
func TestWhoLooksDoesNotWait(t *testing.T) {
	moving := &wire.ListPartitionReassignmentsResponse{Topics: make([]wire.ListPartitionReassignmentsResponseTopic, 1)}
	for answer, want := range map[wire.Message]bool{
		moving: false, &wire.DescribeQuorumResponse{}: false, &wire.ListPartitionReassignmentsResponse{}: true, &wire.DeleteACLsResponse{}: true,
	} {
		if needsPropagation(answer) != want {
			t.Errorf("%T%+[1]v waits for all brokers: %v", answer, !want)
		}
	}
}
