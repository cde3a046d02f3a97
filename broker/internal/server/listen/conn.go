package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// conn is one connection: a reader goroutine (run) and a writer goroutine, which run waits for.
type conn struct {
	s         *Server
	listener  *acceptor
	nc        net.Conn                            // the socket, for deadlines and closing
	stream    net.Conn                            // the socket, or the TLS connection over it; set by setUp
	tlsSocket *tlsSocket                          // nil: no TLS
	secured   atomic.Pointer[tls.ConnectionState] // nil until a TLS handshake has succeeded
	ip        string                              // empty unless TCP
	session   Session                             // set by setUp
	send      *sender                             // set by setUp
	ctx       context.Context                     // set by register
	cancel    context.CancelCauseFunc
	queue     chan Pending // pending responses in request order; closed by the reader
	waiting   atomic.Int32 // requests in flight
	queued    atomic.Int32 // responses handed to the writer and not yet sent
	stopped   atomic.Bool  // draining: read no more, send the pending responses
	active    atomic.Int64 // the value of Server.Received at its last request; orders connections by idleness
	timeout   sockets.ReadDeadline
	work      Work
	socket    socketState
	traffic   traffic
	closing   bool // a final response was sent, so close gracefully; owned by the reader

	mu          sync.Mutex // guards the next three, and the sender while an inline response is written
	inline      Inliner    // the only pending response, unless the writer has it
	inlineOut   Out
	inlineTimer *time.Timer // calls endInlineWait; nil unless it runs

	unauthenticated bool      // counted in Server.unauthenticated; owned by the reader
	authDeadline    time.Time // zero: none; owned by the reader
}

func newConn(s *Server, d *acceptor, nc net.Conn) *conn {
	c := &conn{s: s, listener: d, nc: nc, stream: nc, queue: make(chan Pending, s.o.InFlight), timeout: sockets.ReadDeadline{Conn: nc}}
	c.socket.tcp, _ = nc.(*net.TCPConn)
	if tcp, ok := sockets.ClientAddr(d.Socket, nc).(*net.TCPAddr); ok {
		c.ip = tcp.IP.String()
		if tcp.Zone != "" {
			c.ip += "%" + tcp.Zone
		}
	}
	return c
}

// ErrClientGone is the cause of a connection's context once the client has disconnected.
var ErrClientGone = errors.New("the client closed the connection")

// ErrReset, returned by a Session, resets the connection without a log line. Clients retry after a reset. An orderly
// close is not safe between the handshake and the next response: franz-go takes it for a SASL misconfiguration, and fails
// its records. So the server also resets a connection that it drains at that stage.
var ErrReset = fmt.Errorf("the connection is reset: %w", net.ErrClosed)

// run serves the connection until it is closed. Its goroutine becomes the reader.
func (c *conn) run() {
	if err := c.guard(c.setUp); err != nil {
		c.report("connection closed before its first request", err)
		if c.stopped.Load() {
			c.socket.resetOnClose() // See ErrReset.
		}
		c.close()
		return
	}

	written := make(chan struct{})
	go func() {
		defer close(written)
		c.write()
	}()
	c.finish(c.guard(c.read), written)
}

// finish closes the connection after its reader has ended with err. It waits for the writer, which closes written. It is
// separate from run, because the runtime shrinks the stack of an idle reader only if its frames take about 1 KiB at most.
func (c *conn) finish(err error, written <-chan struct{}) {
	// If the session or a drain has stopped the reader, the pending responses are still sent. Otherwise, cancelling the
	// context ends their waits.
	if errors.Is(err, errSessionEnded) {
		err = nil
	} else if !c.stopped.Load() || err != nil {
		c.report("connection closed", err)
		c.cancel(ErrClientGone)
	}

	// The writer finishes every pending response, including an inline one, before it exits.
	c.endInlineWait()
	close(c.queue)
	<-written

	_ = c.guard(func() error {
		c.end(err)
		return nil
	})
}

// end tells the session that the connection has ended with err, and closes the socket.
func (c *conn) end(err error) {
	// Even after a panic, the socket is closed before the pages that it may refer to return to their lenders.
	defer c.send.loans.endAllBut(0)
	defer c.close()

	c.send.allowOrderlyClose()
	if e, ok := c.session.(Ender); ok {
		e.End()
	}

	if errors.Is(err, ErrReset) || (c.stopped.Load() && c.traffic.kind() == Handshake) {
		c.socket.resetOnClose()
	} else if c.stopped.Load() || c.closing {
		c.linger()
		// The client may have acknowledged the remaining lent pages meanwhile.
		c.send.allowOrderlyClose()
	} else {
		c.closeNotify()
	}
}

// lingerTime is how long a drained connection waits for the client to close.
const lingerTime = 500 * time.Millisecond

// linger half-closes the socket and discards further input. Closing with unread bytes would reset the connection, and
// the client could lose the last responses.
func (c *conn) linger() {
	c.closeNotify()
	tcp, ok := c.nc.(*net.TCPConn)
	if !ok || tcp.CloseWrite() != nil || c.s.ctx.Err() != nil {
		return
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.Copy(io.Discard, c.nc) // This ends at EOF, at the deadline, or when the socket is closed.
}

// closeNotify sends TLS close_notify, so that the client can tell a deliberate close from truncation.
func (c *conn) closeNotify() {
	// After the last response, only key updates can be unsent. A client that does not read those gets no close_notify either.
	if t, ok := c.stream.(*tls.Conn); ok && !c.tlsSocket.hasUnsent() {
		_ = c.tlsSocket.resumeWaiting() // There is nothing to send, so this cannot fail.
		_ = t.CloseWrite()              // This fails only if the client is gone.
	}
}

// close closes the connection immediately. It is idempotent and safe for concurrent use.
func (c *conn) close() {
	c.cancel(ErrClientGone)
	if !c.stopped.Load() {
		c.socket.discardUnsent()
	}
	_ = c.nc.Close() // The socket may be closed already.
}

// drain stops the reader after its current request.
func (c *conn) drain() {
	c.stopped.Store(true)
	// This wakes a blocked reader, which then sees stopped.
	c.timeout.Interrupt()
}

// guard recovers from a panic in f (L4).
func (c *conn) guard(f func() error) error { return c.s.guard(c.nc.RemoteAddr(), f) }

func (s *Server) guard(remote net.Addr, f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.Panics.Add(1)
			s.o.Logger.Error("BUG: panic while serving a connection; closing it", "remote", remote, "panic", p, "stack",
				string(debug.Stack()))
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return f()
}

// report logs why a connection ended, except for ordinary disconnects.
func (c *conn) report(what string, err error) {
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, ErrClientGone) || errors.Is(err, ErrShutdown) ||
		isReset(err) || c.ctx.Err() != nil {
		return
	}

	// Log lines are limited by kind. The kind omits the client's port, which changes with every connection.
	kind := what + c.listener.Name + c.ip + strings.ReplaceAll(err.Error(), c.nc.RemoteAddr().String(), "")
	c.s.warnings.warn(kind, what, "listener", c.listener.Name, "remote", c.nc.RemoteAddr(), "err", err)
	c.onRefused(err)
}

// onRefused calls Options.OnRefused for a connection that is about to be closed.
func (c *conn) onRefused(err error) {
	_ = c.guard(func() error {
		c.s.o.OnRefused(c.listener.Name, c.ip, err.Error())
		return nil
	})
}

// read serves requests until the client disconnects, violates the protocol, or the connection drains.
func (c *conn) read() error {
	in := newInput(c.stream, c.send.raw, &c.timeout)
	in.tlsSocket, in.work = c.tlsSocket, &c.work
	rr := requestReader{r: in, limit: c.s.o.MaxRequestBytes, budget: c.s.budget, timer: c, protocol: c.listener.Protocol}

	for dispatched := false; ; dispatched = true {
		// The previous request may have authenticated the client, or ended the session.
		if err := c.applyRestrictions(&rr); err != nil {
			return err
		}

		if err := c.awaitRequest(in); err != nil {
			// A TLS client that leaves before its first request may have rejected the certificate.
			if (errors.Is(err, io.EOF) || isReset(err)) && !dispatched && c.tlsSocket != nil {
				return c.listener.silentClose()
			}
			return err
		}
		if err := c.mute(); err != nil {
			return err
		}

		if c.stopped.Load() {
			return nil
		}

		// The size prefix holds no memory, so it may take as long as the idle timeout. The body has its own deadlines.
		c.deadline(c.s.o.IdleTimeout)
		buf, err := rr.next(c.ctx)
		if err != nil {
			return c.readError(err, !dispatched)
		}
		if err := c.dispatch(buf); err != nil {
			return err
		}
	}
}

// readError returns the result of read after it has failed to read a request. first is set for the connection's first
// one.
func (c *conn) readError(err error, first bool) error {
	if c.stopped.Load() {
		return nil // A drain drops the partial request.
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return io.EOF // The client was probably killed, which is not worth a log line.
	}
	if errors.Is(err, errHTTP) && first {
		c.refuseHTTP()
	}
	return fmt.Errorf("read request: %w", err)
}

// awaitRequest waits for the first byte of a request. The idle timeout does not apply while a response is pending.
func (c *conn) awaitRequest(in *input) error {
	for {
		c.deadline(c.s.o.IdleTimeout)
		err := in.wait()
		switch {
		case err == nil || c.stopped.Load():
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded) && c.waiting.Load() > 0 && !c.authExpired():
			continue
		case errors.Is(err, os.ErrDeadlineExceeded):
			return io.EOF // An idle connection is closed silently, as in Kafka.
		}
		return err
	}
}

// mute waits while the session throttles the client; the next request stays in the socket. A disconnect goes unnoticed
// meanwhile, so the wait is capped at the idle timeout (L3).
func (c *conn) mute() error {
	m, ok := c.session.(Muter)
	if !ok {
		return nil
	}
	d := min(m.Muted(), c.s.o.IdleTimeout)
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.s.accepting.Done():
		c.drain() // Drain may not have reached this connection yet.
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	return nil
}

// deadline sets the read deadline, unless drain has set its own.
func (c *conn) deadline(d time.Duration) {
	at := time.Now().Add(d)
	if !c.authDeadline.IsZero() && c.authDeadline.Before(at) {
		at = c.authDeadline
	}
	c.timeout.Set(at)
}

func (c *conn) authExpired() bool {
	return !c.authDeadline.IsZero() && !time.Now().Before(c.authDeadline)
}

func (c *conn) armBody() { c.deadline(c.s.o.BodyTimeout) }

func (c *conn) mayStall(deadlines int) bool {
	return time.Duration(deadlines)*c.s.o.BodyTimeout < c.s.o.IdleTimeout && !c.stopped.Load() && !c.authExpired()
}

// dispatch passes one request to the session (api.session.Serve in the broker), and queues its response. The queue's
// capacity is the in-flight limit.
func (c *conn) dispatch(buf *RequestBuffer) error {
	defer buf.Release()
	c.active.Store(c.s.Received.Add(int64(len(buf.Body) + 4)))

	// The session may declare the request's kind. If it has not, the request is an ordinary one.
	buf.from = &c.traffic
	p, err := c.session.Serve(c.ctx, buf)
	buf.Declare(ordinary)
	if err != nil || p == nil {
		return err
	}
	c.enqueue(p)
	return nil
}

// write sends responses in order until the queue is closed and empty, or the socket fails.
func (c *conn) write() {
	if err := c.guard(c.writeAll); err != nil {
		c.report("connection closed: cannot send response", err)
		c.close()
	}

	// After a failure the reader may still be queueing responses, and each must be finished to release its resources.
	for p := range c.queue {
		_ = c.guard(func() error { return c.discard(p) })
		c.waiting.Add(-1)
	}
}

// discard finishes a response that will not be sent, to release its resources. The connection's context has ended.
func (c *conn) discard(p Pending) error {
	var o Out
	defer o.reset()
	return p.Finish(c.ctx, &o)
}

// coalesce is how many bytes of responses are collected before they are sent.
const coalesce = 64 << 10

// writeAll finishes the responses in order, and sends consecutive ready ones in one write.
func (c *conn) writeAll() error {
	var o Out
	defer o.reset()

	// A response counts as queued until it is sent, so that no inline response can overtake it.
	taken := int32(0)
	for p := range c.queue {
		taken++
		// The responses that are already built must not wait for this one.
		if o.pending() > 0 && !p.Ready() {
			if err := c.send.send(&o); err != nil {
				return err
			}
		}

		err := p.Finish(c.ctx, &o)
		c.waiting.Add(-1)
		if err != nil {
			return err
		}

		if len(c.queue) > 0 && o.pending() < coalesce {
			continue
		}
		if err := c.send.send(&o); err != nil {
			return err
		}
		c.queued.Add(-taken)
		taken = 0
	}
	return nil
}
