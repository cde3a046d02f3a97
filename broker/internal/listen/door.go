package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Door is one listener. All doors of a Server share its limits, its memory budget and its counters.
type Door struct {
	Listener   net.Listener                               // the Server's from Serve on
	Name       string                                     // as the settings call it
	Protocol   string                                     // the security.protocol that its clients need, for the log
	TLS        func() *tls.Config                         // nil: in the clear. Asked for each connection, so that a new certificate counts from the next one on
	Plain      bool                                       // with TLS: who comes without it gets in, too
	Trusts     func() []string                            // who signs the certificates that clients may show, for the log; nil: nobody
	User       func(*tls.ConnectionState) (string, error) // who a client is by its certificate; nil: that says nothing
	NewSession func(Peer) Session                         // required; called in the connection's own goroutine, after the handshake
	Reserve    int                                        // connections that other doors leave free for this one
	Alerts     bool                                       // its clients say so if they refuse the certificate, as brokers do: who just hangs up has another reason
	Strangers  bool                                       // its clients are strangers until their Session, a Doorkeeper, says otherwise
}

// Peer is who is at the other end of a connection. It does not change.
type Peer struct {
	Remote   net.Addr
	Listener string               // the Door's name
	TLS      *tls.ConnectionState // nil: in the clear
	User     string               // who it is by its certificate; "": it has shown none, or that does not count
	UID      int                  // who runs the client, at a unix socket; else -1
	Close    func()               // ends the connection at once. Any goroutine may call it, often
	Ready    func()               // tells the connection that an Inliner may have become ready. Any goroutine may call it, often; it never waits for the client
}

// greet does what comes before the first request: the handshake, and the session of whoever it was.
func (c *conn) greet() (err error) {
	peer := Peer{Remote: c.nc.RemoteAddr(), Listener: c.door.Name, UID: -1, Close: c.close, Ready: c.ready}
	if u, ok := c.nc.(*net.UnixConn); ok {
		if peer.UID, err = userOf(u); err != nil {
			return err
		}
	}
	secured := c.door.TLS != nil
	if secured && c.door.Plain {
		if secured, err = c.speaksTLS(); err != nil {
			return err
		}
	}
	if secured {
		if peer.TLS, err = c.shakeHands(); err != nil {
			return err
		}
		if c.door.User != nil {
			if peer.User, err = c.door.User(peer.TLS); err != nil {
				return err
			}
		}
	}
	c.session = c.door.NewSession(peer)
	if c.send, err = newSender(c.stream, &c.s.Sent, c.s.o.WriteTimeout); err == nil {
		c.send.scratch = &c.s.scratch
		c.send.gather = c.gather
	}
	return err
}

// userOf asks the kernel who is at the other end of a unix socket.
func userOf(u *net.UnixConn) (uid int, err error) {
	raw, err := u.SyscallConn()
	if err != nil {
		return -1, fmt.Errorf("unix socket: %w", err)
	}
	var cred *unix.Ucred
	if err := errors.Join(raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}), err); err != nil {
		return -1, fmt.Errorf("who is at the unix socket: %w", err)
	}
	return int(cred.Uid), nil
}

// door is a Door that is open.
type door struct {
	Door
	conns          int          // Server.mu
	shaken, failed atomic.Int64 // handshakes
	silent         atomic.Int64 // when errSilent was told last, in Unix nanoseconds
}

// reserved is how many connections are kept free for other doors than d. Callers hold mu.
func (s *Server) reserved(d *door) (n int) {
	for _, other := range s.doors {
		if other != d {
			n += max(other.Reserve-other.conns, 0)
		}
	}
	return n
}

// accept takes connections until the listener is closed. An error that passes (no file descriptors left, as a rule) is
// waited out rather than spun on.
func (s *Server) accept(d *door) {
	const least, most = 5 * time.Millisecond, time.Second
	wait := least
	for {
		c, err := d.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.lines.warn("accept "+d.Name, "cannot accept a connection; waiting", "listener", d.Name, "err", err, "wait", wait)
			if !sleep(s.ctx, wait) {
				return
			}
			wait = min(2*wait, most)
			continue
		}
		wait = least
		s.Accepted.Add(1)
		s.admit(d, c)
	}
}

// sleep waits; false when ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// admit starts a connection, or closes it where a limit is reached.
func (s *Server) admit(d *door, nc net.Conn) {
	c := newConn(s, d, nc)
	if err := s.register(c); err != nil {
		s.Refused.Add(1)
		s.lines.warn("refuse "+c.ip+err.Error(), "connection refused", "remote", nc.RemoteAddr(), "err", err)
		_ = nc.Close() // nothing was sent or read
		return
	}
	s.wg.Go(func() {
		defer s.unregister(c)
		s.delay(c)
		c.run()
	})
}

func (s *Server) register(c *conn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return ErrShutdown
	}
	if err := s.within(c); err != nil {
		return err
	}
	c.ctx, c.cancel = context.WithCancelCause(s.ctx) // not before: s.ctx would keep that of a connection that is refused
	s.conns[c] = struct{}{}
	s.perIP[c.ip]++
	c.door.conns++
	if c.stranger = c.door.Strangers; c.stranger {
		s.strangers++
	}
	return nil
}

func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	c.door.conns--
	if c.stranger {
		s.strangers--
	}
	if s.perIP[c.ip]--; s.perIP[c.ip] == 0 {
		delete(s.perIP, c.ip)
	}
}
