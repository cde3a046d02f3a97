package listen

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// guarded is a session that authenticates its client on "hello" and closes on "bye".
type guarded struct {
	*fake
	restrictions Restrictions
}

func (g *guarded) Restrictions() Restrictions { return g.restrictions }

func (g *guarded) Serve(ctx context.Context, f *RequestBuffer) (Pending, error) {
	g.restrictions.Unauthenticated = g.restrictions.Unauthenticated && string(f.Body) != "hello"
	g.restrictions.Close = strings.HasSuffix(string(f.Body), "bye")
	return g.fake.Serve(ctx, f)
}

func serveGuarded(t *testing.T, f *fake, authTimeout time.Duration, o Options) *Server {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := Serve([]Listener{{Socket: ln, RequiresAuth: true, NewSession: func(Peer) Session {
		return &guarded{f, Restrictions{Unauthenticated: true, MaxBytes: 10, Deadline: time.Now().Add(authTimeout)}}
	}}}, o)
	t.Cleanup(func() { _ = s.Shutdown(t.Context()) })
	return s
}

func TestUnauthenticatedConnectionsAreRestricted(t *testing.T) {
	s := serveGuarded(t, newFake(t), time.Hour, Options{MaxConns: 5})
	large := strings.Repeat("x", 11)
	a, b := connect(t, s), connect(t, s)
	for _, c := range []*client{a, b} {
		c.send("x")
		if c.recv() != "x" {
			t.Error("not served")
		}
	}
	connect(t, s).wantClosed() // the cap is half of MaxConns
	a.send("hello")
	if a.recv() != "hello" {
		t.Error("not served")
	}
	a.send(large)
	if a.recv() != large {
		t.Error("an authenticated connection is still restricted")
	}
	if c := connect(t, s); true {
		c.send(large)
		c.wantClosed()
	}
	for b.Close(); s.Conns() > 1; { // the reader notices soon
		time.Sleep(time.Millisecond)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unauthenticated.Used() != 0 {
		t.Errorf("%d unauthenticated connections counted, want 0", s.unauthenticated.Used())
	}
}

// The deadline closes a connection that is silent, has sent part of a request, or waits for a response.
func TestAuthenticationDeadline(t *testing.T) {
	f := newFake(t)
	s := serveGuarded(t, f, 50*time.Millisecond, Options{})
	for _, sent := range []string{"", "\x00\x00", "\x00\x00\x00\x09half", string(binary.BigEndian.AppendUint32(nil, 1)) + "w"} {
		c := connect(t, s)
		if _, err := c.Write([]byte(sent)); err != nil {
			t.Fatal(err)
		}
		c.wantClosed()
	}
}

// Pending requests get their responses, later ones do not, and the connection closes gracefully.
func TestSessionClosesGracefully(t *testing.T) {
	f := newFake(t)
	s := serveGuarded(t, f, time.Hour, Options{})
	c := connect(t, s)
	c.send("w bye", "later")
	<-f.dispatched
	close(f.gate)
	if got := c.recv(); got != "w bye" {
		t.Errorf("%q", got)
	}
	c.wantClosed()
	if len(f.dispatched) > 0 {
		t.Errorf("request %q was served", <-f.dispatched)
	}
}

// Peer.Close closes a connection that is waiting for a response.
func TestPeerClose(t *testing.T) {
	var peer atomic.Pointer[Peer]
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := newFake(t)
	s := Serve([]Listener{{Socket: ln, NewSession: func(p Peer) Session { peer.Store(&p); return f }}}, Options{})
	t.Cleanup(func() { _ = s.Shutdown(t.Context()) })
	c := connect(t, s)
	c.send("w")
	<-f.dispatched
	peer.Load().Close()
	peer.Load().Close()
	c.wantClosed()
}
