package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/wire"
)

// Every request is counted as started and ended, whatever its outcome.
func TestEveryRequestIsCounted(t *testing.T) {
	f := newFixture(t)
	ok := frameOf(4, &wire.HeartbeatRequest{GroupID: "none"})
	if _, responded := f.do(t.Context(), ok); !responded {
		t.Fatal("closed")
	}
	if got, want := f.Requests.Of(wire.KeyHeartbeat), (metrics.Counts{Total: 1, Ended: 1, Errors: 1}); got != want {
		t.Errorf("error response: %+v, want %+v", got, want)
	}
	if _, responded := f.do(t.Context(), ok[:len(ok)-3]); responded {
		t.Fatal("a truncated request got a response")
	}
	if got, want := f.Requests.Of(wire.KeyHeartbeat), (metrics.Counts{Total: 2, Ended: 2, Errors: 1}); got != want ||
		f.Requests.Malformed.Load() != 1 {
		t.Errorf("malformed: %+v, want %+v; %d malformed", got, want, f.Requests.Malformed.Load())
	}
	if _, responded := f.do(t.Context(), frameOf(9, &wire.ProduceRequest{Acks: 0})); !responded { // no response and no error
		t.Fatal("closed")
	}
	if got, want := f.Requests.Of(wire.KeyProduce), (metrics.Counts{Total: 1, Ended: 1}); got != want {
		t.Errorf("no response: %+v, want %+v", got, want)
	}
	if _, responded := f.do(t.Context(), []byte{0x7f, 0xff, 0, 0}); responded {
		t.Fatal("an unknown key got a response")
	}
	if n := f.Requests.Malformed.Load(); n != 2 {
		t.Errorf("%d are malformed, want 2", n)
	}
}

// broken is a Pending that fails with err, or panics if err is nil.
type broken struct{ err error }

func (b broken) Ready() bool { return true }

func (b broken) Finish(context.Context, *listen.Out) error {
	if b.err == nil {
		panic("a bug")
	}
	return b.err
}

// A disconnect or a panic in Finish also ends the request.
func TestFailedResponsesAreCounted(t *testing.T) {
	f := newFixture(t)
	finish := func(p listen.Pending) (panicked bool) {
		defer func() { panicked = recover() != nil }()
		f.Requests.Begin(wire.KeyFetch, 12)
		m, err := f.measure(wire.KeyFetch, time.Now(), p, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Finish(t.Context(), &listen.Out{}); err == nil {
			t.Error("the error was lost")
		}
		return false
	}
	if finish(broken{errors.New("the client is gone")}) || !finish(broken{}) {
		t.Error("want a panic only without an error")
	}
	if got, want := f.Requests.Of(wire.KeyFetch), (metrics.Counts{Total: 2, Ended: 2}); got != want || f.Requests.Unanswered.Load() != 1 {
		t.Errorf("%+v, want %+v; %d unanswered", got, want, f.Requests.Unanswered.Load())
	}
}

// A handler's panic leaves no request counted as in flight.
func TestHandlersThatPanicAreCounted(t *testing.T) {
	f := newFixture(t)
	f.Groups = nil // a bug
	func() {
		defer func() {
			if recover() == nil {
				t.Error("it did not panic")
			}
		}()
		f.do(t.Context(), frameOf(4, &wire.HeartbeatRequest{GroupID: "g"}))
	}()
	if got, want := f.Requests.Of(wire.KeyHeartbeat), (metrics.Counts{Total: 1, Ended: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// The wrapper is pooled.
func TestMeasuringAllocatesNothing(t *testing.T) {
	s := New(Options{})
	var p listen.Pending = broken{errors.New("the client is gone")}
	ctx, o := t.Context(), &listen.Out{}
	if n := testing.AllocsPerRun(200, func() {
		s.Requests.Begin(wire.KeyFetch, 12)
		m, _ := s.measure(wire.KeyFetch, time.Now(), p, nil)
		_ = m.Finish(ctx, o)
	}); n >= 1 { // the collector may empty the pool
		t.Errorf("%v allocations", n)
	}
}
