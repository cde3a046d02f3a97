package api

import (
	"errors"
	"net"
	"testing"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// A broker that is still starting closes connections with net.ErrClosed, which package listen does not log, and does
// not count their requests as malformed.
func TestStarting(t *testing.T) {
	f := newFixture(t)
	f.Server.Topics = nil
	frame := listen.NewFrame(frameOf(12, &wire.FetchRequest{}))
	defer frame.Release()
	if _, err := f.session.Serve(t.Context(), frame); !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
	if n := f.Requests.Malformed.Load(); n != 0 {
		t.Errorf("%d requests count as malformed", n)
	}
}
