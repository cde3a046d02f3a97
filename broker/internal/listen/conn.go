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
)

// conn is one connection: a reader goroutine (run) and a writer goroutine, which run waits for.
type conn struct {
	s       *Server
	door    *door
	nc      net.Conn        // the socket: deadlines, and its end
	stream  net.Conn        // what is read and written: the socket, or TLS on it. Set by greet
	gather  *gather         // nil: no TLS
	ip      string          // "": not from the network
	session Session         // from greet on
	send    *sender         // from greet on
	ctx     context.Context // from register on
	cancel  context.CancelCauseFunc
	queue   chan Pending // begun and not answered, in order; closed by the reader
	waiting atomic.Int32 // requests begun and not answered
	queued  atomic.Int32 // responses given to the writer and not sent
	stopped atomic.Bool  // read no more, answer what is begun
	timeout readDeadline
	parting bool // a last word was said: close gently. The reader's

	mu        sync.Mutex // guards the next two, and the sender while an inline response is written
	inline    Inliner    // the only request that is not answered, if the writer does not have it
	inlineOut Out

	stranger bool      // counts as one (bounds.go). The reader's
	until    time.Time // when its time is up; zero: never. The reader's
}

func newConn(s *Server, d *door, nc net.Conn) *conn {
	c := &conn{s: s, door: d, nc: nc, stream: nc, queue: make(chan Pending, s.o.InFlight), timeout: readDeadline{conn: nc}}
	if tcp, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		c.ip = tcp.IP.String()
		if tcp.Zone != "" {
			c.ip += "%" + tcp.Zone
		}
	}
	return c
}

// ErrGone is why waits end when the client has closed the connection.
var ErrGone = errors.New("the client has closed the connection")

func (c *conn) run() {
	if err := c.guard(c.greet); err != nil {
		c.report("connection closed before its first request", err)
		c.close()
		return
	}
	written := make(chan struct{})
	go func() {
		defer close(written)
		c.write()
	}()
	err := c.guard(c.read)
	if errors.Is(err, errParted) {
		err = nil // what is begun is answered first
	} else if !c.stopped.Load() || err != nil {
		c.report("connection closed", err)
		c.cancel(ErrGone)
	}
	c.queueInline()
	close(c.queue)
	<-written
	if c.stopped.Load() || c.parting {
		c.linger()
	} else {
		c.closeNotify()
	}
	c.close()
}

// lingerTime is how long a drained connection waits for the client to hang up.
const lingerTime = 500 * time.Millisecond

// linger says that no more is coming, and reads away what the client has sent meanwhile. To close with unread bytes would
// reset the connection, and the client could lose the last responses.
func (c *conn) linger() {
	c.closeNotify()
	tcp, ok := c.nc.(*net.TCPConn)
	if !ok || tcp.CloseWrite() != nil || c.s.ctx.Err() != nil {
		return
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.Copy(io.Discard, c.nc) // ends by EOF, the deadline, or close
}

// closeNotify tells a client with TLS that the end is meant, and no one on the way has cut the connection.
func (c *conn) closeNotify() {
	if t, ok := c.stream.(*tls.Conn); ok {
		_ = t.CloseWrite() // who is gone hears nothing
	}
}

// close ends the connection now. Any goroutine may call it, often.
func (c *conn) close() {
	c.cancel(ErrGone)
	_ = c.nc.Close() // a second close, or one after an error, has nothing to say
}

// drain makes the reader stop after the request that it is at.
func (c *conn) drain() {
	c.stopped.Store(true)
	c.timeout.interrupt() // wakes a blocked read; read sees stopped
}

// guard contains a panic (L4).
func (c *conn) guard(f func() error) error { return c.s.guard(c.nc.RemoteAddr(), f) }

func (s *Server) guard(remote net.Addr, f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.Panics.Add(1)
			s.o.Logger.Error("BUG: panic in a connection; it is closed, the broker goes on", "remote", remote, "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return f()
}

// report logs why a connection ended, but not the ways in which clients go every day.
func (c *conn) report(what string, err error) {
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, ErrGone) || errors.Is(err, ErrShutdown) ||
		isReset(err) || c.ctx.Err() != nil {
		return
	}
	kind := what + c.door.Name + c.ip + strings.ReplaceAll(err.Error(), c.nc.RemoteAddr().String(), "") // at whatever port it is this time
	c.s.lines.warn(kind, what, "listener", c.door.Name, "remote", c.nc.RemoteAddr(), "err", err)
}

// read begins requests until the client goes, breaks a rule, or the connection drains.
func (c *conn) read() error {
	in := newInput(c.stream, c.send.raw, &c.timeout)
	fr := frameReader{r: in, limit: c.s.o.MaxRequestBytes, room: c.s.room, arm: c.armBody, protocol: c.door.Protocol}
	for begun := false; ; begun = true {
		if err := c.bound(&fr); err != nil {
			return err
		}
		if err := c.first(in); err != nil {
			if (errors.Is(err, io.EOF) || isReset(err)) && !begun && c.gather != nil {
				return c.door.leftSilently()
			}
			return err
		}
		if err := c.mute(); err != nil {
			return err
		}
		if c.stopped.Load() {
			return nil
		}
		c.deadline(c.s.o.HeaderTimeout)
		f, err := fr.next(c.ctx)
		if err != nil {
			if c.stopped.Load() {
				return nil // half a request is no request
			}
			if errors.Is(err, io.ErrUnexpectedEOF) {
				return io.EOF // the client was killed, as a rule
			}
			if errors.Is(err, errHTTP) && !begun {
				c.refuseHTTP()
			}
			return fmt.Errorf("read a request: %w", err)
		}
		if err := c.begin(f); err != nil {
			return err
		}
	}
}

// first waits for the first byte of a request. Idle time does not count while an answer is being waited for.
func (c *conn) first(in *input) error {
	for {
		c.deadline(c.s.o.IdleTimeout)
		err := in.wait()
		switch {
		case err == nil || c.stopped.Load():
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded) && c.waiting.Load() > 0 && (c.until.IsZero() || time.Now().Before(c.until)):
			continue
		case errors.Is(err, os.ErrDeadlineExceeded):
			return io.EOF // an idle client is let go without a word, as in Kafka
		}
		return err
	}
}

// mute waits for as long as the session has the client held up. Its next request has begun to come meanwhile, and stays in the socket. A
// client that hangs up is not noticed before, so the wait has an end, whatever the session says (L3).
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
		c.drain() // which may have come by here already
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	return nil
}

// deadline sets the read deadline, unless drain has set its own.
func (c *conn) deadline(d time.Duration) {
	at := time.Now().Add(d)
	if !c.until.IsZero() && c.until.Before(at) {
		at = c.until
	}
	c.timeout.set(at)
}

func (c *conn) armBody(left int) {
	c.deadline(c.s.o.BodyTimeout + time.Duration(left>>17)*time.Second)
}

// begin hands one request to the session and queues what comes of it. The queue's size is the in-flight limit.
func (c *conn) begin(f *Frame) error {
	defer f.Release()
	c.s.Received.Add(int64(len(f.Body) + 4))
	p, err := c.session.Serve(c.ctx, f)
	if err != nil || p == nil {
		return err
	}
	c.enqueue(p)
	return nil
}

// write answers in order until the queue is closed and empty, or the socket fails.
func (c *conn) write() {
	if err := c.guard(c.writeAll); err != nil {
		c.report("connection closed: cannot answer", err)
		c.close()
	}
	for p := range c.queue { // the reader may be about to queue; nobody gets these any more
		_ = c.guard(func() error { return c.discard(p) })
		c.waiting.Add(-1)
	}
}

// discard finishes a response that nobody gets, so that it lets go of what it holds. The connection's context has ended.
func (c *conn) discard(p Pending) error {
	var o Out
	defer o.reset()
	return p.Finish(c.ctx, &o)
}

// coalesce is how many bytes of responses are collected before they are sent.
const coalesce = 64 << 10

func (c *conn) writeAll() error {
	var o Out
	defer o.reset()
	taken := int32(0) // responses that still count as queued
	for p := range c.queue {
		taken++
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
