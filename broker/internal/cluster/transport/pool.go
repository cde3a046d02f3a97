package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/streambus/streambus/wire"
)

// maxIdle is the number of idle connections kept for each target. It covers the concurrent saves of share groups, two
// per coordinator, so that steady traffic does not redial.
const maxIdle = 16

// Pool reuses connections for occasional requests. It is safe for concurrent use.
type Pool struct {
	Dialer *Dialer

	mu     sync.Mutex
	idle   map[Target][]*Conn
	closed bool
}

// RoundTrip sends a request and decodes its response. It retries if a reused connection turns out to be broken, so the
// request may arrive twice. It does not retry when the Dialer drops the connection to a fenced broker.
func (p *Pool) RoundTrip(ctx context.Context, to Target, m wire.Message, version int16, response wire.Message) error {
	for {
		conn := p.get(to)
		if conn == nil {
			return p.roundTripOnce(ctx, to, m, version, response)
		}
		err := p.use(ctx, to, conn, m, version, response)
		if err == nil || ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return err
		}
	}
}

// roundTripOnce is RoundTrip on a new connection.
func (p *Pool) roundTripOnce(ctx context.Context, to Target, m wire.Message, version int16, response wire.Message) error {
	conn, err := p.Dialer.Dial(ctx, to)
	if err != nil {
		return err
	}
	return p.use(ctx, to, conn, m, version, response)
}

func (p *Pool) use(ctx context.Context, to Target, conn *Conn, m wire.Message, version int16, response wire.Message) error {
	if err := conn.RoundTrip(ctx, m, version, response); err != nil {
		conn.Close()
		return err
	}
	p.put(to, conn)
	return nil
}

// Call makes an idempotent call of package rpc. Errors: RemoteError, and those of the connection.
func (p *Pool) Call(ctx context.Context, to Target, call *wire.PeerRequest) ([]byte, error) {
	var response wire.PeerResponse
	return bodyOf(&response, p.RoundTrip(ctx, to, call, 0, &response))
}

// CallOnce is Call for a request that must not arrive twice. Only ErrNoResponse leaves its outcome unknown.
func (p *Pool) CallOnce(ctx context.Context, to Target, call *wire.PeerRequest) ([]byte, error) {
	var response wire.PeerResponse
	return bodyOf(&response, p.roundTripOnce(ctx, to, call, 0, &response))
}

func bodyOf(response *wire.PeerResponse, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	if response.ErrorCode != wire.CodeNone {
		r := &RemoteError{Code: response.ErrorCode}
		if response.ErrorMessage != nil {
			r.Text = *response.ErrorMessage
		}
		return nil, r
	}
	return response.Body, nil
}

// RemoteError is another broker's error response.
type RemoteError struct {
	Code wire.ErrorCode
	Text string
}

func (r *RemoteError) Error() string {
	return fmt.Sprintf("the other broker returned %v: %s", r.Code, r.Text)
}

// Reject returns the RemoteError that tells the calling broker about err.
func Reject(code wire.ErrorCode, err error) error { return &RemoteError{Code: code, Text: err.Error()} }

// HasCode reports whether err is a RemoteError with that code.
func HasCode(err error, code wire.ErrorCode) bool {
	var remote *RemoteError
	return errors.As(err, &remote) && remote.Code == code
}

// get returns an idle connection, or nil.
func (p *Pool) get(to Target) *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conns := p.idle[to]; len(conns) > 0; conns = p.idle[to] {
		conn := conns[len(conns)-1]
		p.idle[to] = conns[:len(conns)-1]
		if !conn.closed.Load() {
			return conn
		}
	}
	delete(p.idle, to)
	return nil
}

func (p *Pool) put(to Target, conn *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle[to]) >= maxIdle {
		conn.Close()
		return
	}
	if p.idle == nil {
		p.idle = map[Target][]*Conn{}
	}
	p.idle[to] = append(p.idle[to], conn)
}

// Close closes the idle connections.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, conns := range p.idle {
		for _, conn := range conns {
			conn.Close()
		}
	}
	p.idle = nil
}
