package listen

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener of in-memory connections, so that a server can run on testing/synctest's fake clock.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error {
	close(p.closed)
	return nil
}

func (p pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipes"} }

// piped serves one client in a synctest bubble, and shuts down when talk returns.
func piped(t *testing.T, o Options, talk func(f *fake, c *client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f, p := newFake(t), pipes{make(chan net.Conn), make(chan struct{})}
		s := Serve([]Listener{{Socket: p, NewSession: func(Peer) Session { return f }}}, o)
		here, there := net.Pipe()
		p.conns <- there
		talk(f, &client{here, t})
		here.Close()
		if err := s.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestIdleTimeDoesNotCountWhileWaiting(t *testing.T) {
	piped(t, Options{IdleTimeout: time.Minute}, func(f *fake, c *client) {
		time.Sleep(time.Minute - 1)
		c.send("w")
		time.Sleep(time.Hour)
		close(f.gate)
		if got := c.recv(); got != "w" {
			t.Errorf("%q", got)
		}
		began := time.Now()
		c.wantClosed()
		if time.Since(began) > time.Minute {
			t.Errorf("an idle connection was closed after %v", time.Since(began))
		}
	})
}

// Muting is capped at the idle timeout.
func TestMuteEnds(t *testing.T) {
	piped(t, Options{IdleTimeout: time.Minute}, func(_ *fake, c *client) {
		began := time.Now()
		c.send("hour")
		if got := c.recv(); got != "hour" {
			t.Errorf("%q", got)
		}
		c.send("after all")
		if got := c.recv(); got != "after all" || time.Since(began) != time.Minute {
			t.Errorf("%q after %v", got, time.Since(began))
		}
	})
}
