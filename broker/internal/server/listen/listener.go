package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/internal/sleep"
)

// Listener is one configured listener. All listeners of a Server share its limits, memory budget and counters.
type Listener struct {
	Socket   net.Listener // owned by the Server after Serve
	Name     string       // as configured
	Protocol string       // the security.protocol that clients need, for log messages
	// TLS is nil for plaintext. It is called for each connection, so a reloaded certificate applies at once.
	TLS            func() *tls.Config
	AllowPlaintext bool // with TLS, also accept plaintext connections
	// TrustedIssuers lists the issuers of trusted client certificates, for log messages. It may be nil.
	TrustedIssuers func() []string
	User           func(*tls.ConnectionState) (string, error) // maps a client certificate to a user; may be nil
	// NewSession is required. It is called in the connection's own goroutine, after the handshake.
	NewSession func(Peer) Session
	Reserve    int // connection slots that other listeners leave free for this one
	// SendsAlerts is set if the clients are brokers, which send a TLS alert when they reject the certificate.
	SendsAlerts bool
	// RequiresAuth makes connections count as unauthenticated, until their Session (a Restricter) says otherwise.
	RequiresAuth bool
}

// Peer describes the client of a connection. It is immutable.
type Peer struct {
	Remote   net.Addr
	Listener string               // the listener's name
	TLS      *tls.ConnectionState // nil: plaintext
	User     string               // from the client certificate; empty if there is none or it is not used
	UID      int                  // of the client process on a Unix socket; otherwise -1
	Close    func()               // closes the connection immediately; idempotent and safe for concurrent use
	Ready    func()               // signals that an Inliner may be ready; safe for concurrent use, never waits for the client
	Work     *Work                // the work that the Session has yet to charge; the Session may add to it
}

// setUp performs the TLS handshake, if any, and creates the session.
func (c *conn) setUp() (err error) {
	peer := Peer{Remote: sockets.ClientAddr(c.listener.Socket, c.nc), Listener: c.listener.Name, UID: -1,
		Close: c.close, Ready: c.ready, Work: &c.work}
	if u, ok := c.nc.(*net.UnixConn); ok {
		if peer.UID, err = peerUID(u); err != nil {
			return err
		}
	}

	secured := c.listener.TLS != nil
	if secured && c.listener.AllowPlaintext {
		if secured, err = c.peekTLS(); err != nil {
			return err
		}
	}
	if secured {
		if peer.TLS, err = c.handshake(); err != nil {
			return err
		}
		if c.listener.User != nil {
			if peer.User, err = c.listener.User(peer.TLS); err != nil {
				return err
			}
		}
	}

	c.session = c.listener.NewSession(peer)

	c.send, err = newSender(c.stream, &c.s.Sent, c.s.o.WriteTimeout)
	if err != nil {
		return err
	}
	c.send.scratch = &c.s.scratch
	c.send.tlsSocket = c.tlsSocket
	c.send.work = &c.work
	if c.send.raw != nil {
		c.send.raw = newTimedSocket(c.send.raw, &c.work)
	}
	return nil
}

// peerUID returns the user ID of the process at the other end of a Unix socket.
func peerUID(u *net.UnixConn) (uid int, err error) {
	raw, err := u.SyscallConn()
	if err != nil {
		return -1, fmt.Errorf("unix socket: %w", err)
	}
	controlErr := raw.Control(func(fd uintptr) { uid, err = socketUID(int(fd)) })
	if err := errors.Join(controlErr, err); err != nil {
		return -1, fmt.Errorf("get Unix socket peer credentials: %w", err)
	}
	return uid, nil
}

// acceptor is a Listener with its runtime state.
type acceptor struct {
	Listener
	conns                        int // guarded by Server.mu
	handshakes, failedHandshakes atomic.Int64
	lastSilentClose              atomic.Int64 // when errSilentClose was last reported, in Unix nanoseconds
}

// reserved returns how many slots are kept free for listeners other than d. Callers hold mu.
func (s *Server) reserved(d *acceptor) (n int) {
	for _, other := range s.listeners {
		if other != d {
			n += max(other.Reserve-other.conns, 0)
		}
	}
	return n
}

// accept accepts connections until the listener is closed. It backs off after transient errors, such as running out of
// file descriptors.
func (s *Server) accept(d *acceptor) {
	const minWait, maxWait = 5 * time.Millisecond, time.Second
	wait := minWait
	for {
		c, err := d.Socket.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.warnings.warn("accept "+d.Name, "cannot accept a connection; retrying", "listener", d.Name, "err", err, "wait", wait)
			if sleep.For(s.ctx, wait) != nil {
				return
			}
			wait = backoff.Next(wait, minWait, maxWait)
			continue
		}
		wait = minWait
		s.Accepted.Add(1)
		s.admit(d, c)
	}
}

// admit starts serving a connection once its rate allows, or closes it if a limit is reached.
func (s *Server) admit(d *acceptor, nc net.Conn) {
	c := newConn(s, d, nc)
	s.initSocket(c)

	delay, err := s.throttle(c)
	switch {
	case err != nil:
		s.refuse(c, err)
	case delay > 0:
		s.wg.Go(func() {
			s.delay(c, delay)
			s.start(c)
		})
	default:
		s.start(c)
	}
}

func (s *Server) start(c *conn) {
	if err := s.register(c); err != nil {
		s.refuse(c, err)
		return
	}
	s.wg.Go(func() {
		defer s.unregister(c)
		c.run()
	})
}

func (s *Server) refuse(c *conn, err error) {
	s.reportRefusal(c, "connection refused", err)
	if errors.Is(err, ErrShutdown) {
		c.socket.resetOnClose() // See ErrReset.
	}
	_ = c.nc.Close() // Nothing was sent or read, so an error loses nothing.
}

// reportRefusal counts and reports a connection that a limit closes.
func (s *Server) reportRefusal(c *conn, what string, err error) {
	s.Refused.Add(1)
	// Log lines are limited by kind. The kind omits the counts after the colon, which keep changing.
	kind, _, _ := strings.Cut(err.Error(), ":")
	s.warnings.warn(what+c.ip+kind, what, "remote", c.nc.RemoteAddr(), "err", err)
	c.onRefused(err)
}

func (s *Server) register(c *conn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return ErrShutdown
	}
	if err := s.enforceLimits(c); err != nil {
		return err
	}

	// The context is created only now, because s.ctx would retain that of a refused connection.
	c.ctx, c.cancel = context.WithCancelCause(s.ctx)
	s.conns[c] = struct{}{}
	s.perIP.Add(c.ip, 1)
	c.active.Store(s.Received.Load())
	c.listener.conns++
	c.unauthenticated = c.listener.RequiresAuth
	if c.unauthenticated {
		s.unauthenticated.Add(c.ip, 1)
	}
	return nil
}

func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(c)
	if c.unauthenticated {
		s.unauthenticated.Add(c.ip, -1)
	}
}

// remove frees c's slot, unless it has been displaced already. Callers hold mu.
func (s *Server) remove(c *conn) {
	if _, ok := s.conns[c]; ok {
		delete(s.conns, c)
		c.listener.conns--
		s.perIP.Add(c.ip, -1)
	}
}
