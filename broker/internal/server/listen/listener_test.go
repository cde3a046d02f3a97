package listen

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
)

// Sessions learn their listener's name, and all listeners share one connection limit, except for reserved slots.
func TestListenersShareLimits(t *testing.T) {
	peers := make(chan Peer, 10)
	open := func(network, addr, name string, reserve int) Listener {
		ln, err := net.Listen(network, addr)
		if err != nil {
			t.Fatal(err)
		}
		return Listener{Socket: ln, Name: name, Reserve: reserve, NewSession: func(p Peer) Session {
			peers <- p
			return newFake(t)
		}}
	}
	path := filepath.Join(t.TempDir(), "s")
	listeners := []Listener{open("tcp", "127.0.0.1:0", "A", 0), open("tcp", "127.0.0.1:0", "B", 0), open("unix", path, "HERE", 1)}
	s := Serve(listeners, Options{MaxConns: 3, MaxConnsPerIP: 2, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { _ = s.Shutdown(t.Context()) })
	dial := func(d Listener) *client {
		t.Helper()
		a := d.Socket.Addr()
		nc, err := net.Dial(a.Network(), a.String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		return &client{nc, t}
	}
	for i, want := range []Peer{{Listener: "A", UID: -1}, {Listener: "B", UID: -1}} {
		c := dial(listeners[i])
		c.send("x")
		if c.recv() != "x" {
			t.Error("not served")
		}
		if p := <-peers; p.Remote.String() != c.LocalAddr().String() || p.Listener != want.Listener || p.UID != want.UID || p.TLS != nil {
			t.Errorf("want peer %v, got %+v", want, p)
		}
	}
	dial(listeners[0]).wantClosed() // the third slot is reserved
	c := dial(listeners[2])
	c.send("x")
	if c.recv() != "x" {
		t.Error("not served at the unix socket")
	}
	if p := <-peers; p.Listener != "HERE" || p.UID != os.Getuid() {
		t.Errorf("Unix socket peer: %+v", p)
	}
	dial(listeners[2]).wantClosed()
}
