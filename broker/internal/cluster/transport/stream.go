package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

const (
	maxQueued        = 4096 // messages of a Stream; it drops further ones
	reconnectBackoff = 50 * time.Millisecond
	writeTimeout     = 5 * time.Second // for one message

	// exitProbes is how often a Stream redials after a broken connection, even with nothing to send. A process takes a
	// moment to exit, and its listener may accept one more connection.
	exitProbes = 10

	// heartbeatTimeout is the TCP user timeout of a Stream. TCP's backoff retransmits after 0.2, 0.6, 1.4 and 3 s, so
	// it would extend an outage to twice its length. A Stream abandons the connection instead, and redials eagerly.
	heartbeatTimeout = 200 * time.Millisecond

	// bulkBytes is the message size from which a Stream uses the ordinary userTimeout for a while: a snapshot fills the
	// queues of a slow link, and must survive the retransmissions that follow.
	bulkBytes = 64 << 10
)

// Stream sends one-way messages to one broker in order, and drops them while the broker is unreachable. It redials as
// soon as the connection breaks, and so learns within milliseconds that the broker's process has exited.
type Stream struct {
	dialer *Dialer
	target func() Target
	onExit func()
	out    chan *wire.PeerRequest
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// NewStream returns a Stream, which the caller must close. It calls target before each dial, and onExit, which must not
// block, when a dial is refused.
func NewStream(d *Dialer, target func() Target, onExit func()) *Stream {
	s := &Stream{dialer: d, target: target, onExit: onExit, out: make(chan *wire.PeerRequest, maxQueued)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.wg.Go(s.run)
	return s
}

// Close stops the Stream and drops the unsent messages.
func (s *Stream) Close() {
	s.cancel()
	s.wg.Wait()
}

// Send queues a message without blocking.
func (s *Stream) Send(m *wire.PeerRequest) {
	select {
	case s.out <- m:
	default:
	}
}

func (s *Stream) run() {
	probes := 0 // left; without any, the Stream dials only when it has a message
	for s.ctx.Err() == nil {
		var first *wire.PeerRequest
		if probes == 0 {
			select {
			case first = <-s.out:
			case <-s.ctx.Done():
				return
			}
		}
		probes = max(probes-1, 0)
		for {
			conn, err := s.connect()
			if errors.Is(err, ErrRefused) {
				probes = 0
			}
			if conn == nil {
				break
			}
			connected := time.Now()
			s.serve(conn, first)
			first = nil
			if time.Since(connected) < reconnectBackoff { // the peer rejects this broker, or is at its limit
				break
			}
			probes = exitProbes
		}
		_ = sleep.For(s.ctx, reconnectBackoff)
		for len(s.out) > 0 { // stale by now
			<-s.out
		}
	}
}

// connect returns nil, nil if the address is unknown. Errors: the Dialer's.
func (s *Stream) connect() (*Conn, error) {
	to := s.target()
	if to.Address == "" || s.ctx.Err() != nil {
		return nil, nil
	}
	conn, err := s.dialer.dial(s.ctx, to, eagerly(connectWith(sockets.Buffers{})))
	if errors.Is(err, ErrRefused) {
		s.onExit()
	}
	return conn, err
}

// serve sends messages until the connection ends.
func (s *Stream) serve(conn *Conn, first *wire.PeerRequest) {
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, conn.r)
		close(ended)
	}()
	stop := context.AfterFunc(s.ctx, conn.Close) // interrupts a large message
	defer func() {
		stop()
		conn.Close()
		<-ended
	}()
	setUserTimeout(conn.tcp, heartbeatTimeout)
	var bulkUntil time.Time
	for {
		m := first
		first = nil
		if m == nil {
			select {
			case m = <-s.out:
			case <-ended:
				return
			case <-s.ctx.Done():
				return
			}
		}
		if len(m.Body) >= bulkBytes {
			bulkUntil = time.Now().Add(userTimeout + transferTime(len(m.Body)))
			setUserTimeout(conn.tcp, userTimeout)
		} else if !bulkUntil.IsZero() && time.Now().After(bulkUntil) {
			bulkUntil = time.Time{}
			setUserTimeout(conn.tcp, heartbeatTimeout)
		}
		ctx, cancel := context.WithTimeout(s.ctx, writeTimeout)
		err := conn.Send(ctx, m, 0)
		cancel()
		if err != nil {
			return
		}
	}
}
