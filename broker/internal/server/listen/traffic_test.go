package listen

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// See ErrReset.
func TestDrainResetsUnusedConnections(t *testing.T) {
	for _, x := range []struct {
		requests []string
		want     error
	}{
		{nil, syscall.ECONNRESET},
		{[]string{"handshake", "handshake"}, syscall.ECONNRESET},
		{[]string{"produce"}, io.EOF},
		{[]string{"other", "handshake"}, io.EOF},
	} {
		s, _ := serveFake(t, newFake(t), Options{})
		c := connect(t, s)
		testenv.Eventually(t, "the connection is accepted", func() bool { return s.Conns() == 1 })
		for _, request := range x.requests {
			c.send(request)
			c.recv()
		}
		_ = s.Drain()
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, x.want) {
			t.Errorf("after %q, got %v, want %v", x.requests, err, x.want)
		}
	}
}
