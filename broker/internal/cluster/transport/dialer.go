package transport

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire"
)

var (
	// ErrRefused means that the broker's host refused the connection, so its process has exited.
	ErrRefused = errors.New("the broker is not running")
	// ErrWrongBroker means that the address now leads to another broker.
	ErrWrongBroker = errors.New("another broker has this address")
)

// JumboBytes exceeds the size of any packet. A tunnel with a small MTU may drop large packets silently: heartbeats would
// pass while replication hangs. So greetings and some heartbeats are padded by this much, and such a link counts as down.
const JumboBytes = 9000

// Dialer opens connections to other brokers. It is safe for concurrent use and must not be copied.
type Dialer struct {
	TLS            func() *tls.Config // nil: plaintext
	AllowPlaintext bool               // fall back to plaintext if the peer does not speak TLS
	Timeout        time.Duration      // to connect and verify the peer
	ClientID       string
	Overrides      map[string]string // maps advertised addresses to the ones to dial

	mu    sync.Mutex
	conns map[*Conn]identity // the open connections to known brokers
}

// identity is what a peer said in its greeting, and how it authenticated.
type identity struct {
	member      quorum.Member
	incarnation meta.UUID            // zero for releases that do not send it
	tls         *tls.ConnectionState // nil: plaintext
}

// Dial connects to a broker. Errors: ErrRefused, ErrWrongBroker, and those of the network.
func (d *Dialer) Dial(ctx context.Context, to Target) (*Conn, error) {
	return d.DialWithBuffer(ctx, to, 0)
}

// DialWithBuffer is Dial with a receive buffer of a fixed size. With 0 or less, the kernel sizes it.
func (d *Dialer) DialWithBuffer(ctx context.Context, to Target, receiveBytes int) (*Conn, error) {
	return d.dial(ctx, to, connectWith(sockets.Buffers{Receive: receiveBytes}))
}

func (d *Dialer) dial(ctx context.Context, to Target, connect connector) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	address := cmp.Or(d.Overrides[to.Address], to.Address)
	tcp, err := connect(ctx, address)
	c := sockets.WithRawCalls(tcp)
	if err == nil && d.TLS != nil {
		if c, err = d.handshake(ctx, c, to.Address); err != nil && d.AllowPlaintext && isPlaintextPeer(err) {
			tcp, err = connect(ctx, address)
			c = sockets.WithRawCalls(tcp)
		}
	}
	if err != nil {
		return nil, err
	}
	conn := newConn(c, d.ClientID)
	conn.tcp, _ = tcp.(*net.TCPConn)
	conn.onClose = func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.conns, conn)
	}
	if to.Member == 0 {
		return conn, nil
	}
	if err := d.verify(ctx, conn, to); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// verify checks that conn leads to the target, and tracks it for disconnect.
func (d *Dialer) verify(ctx context.Context, conn *Conn, to Target) error {
	hello := append(rpc.Encode(rpc.Greeting{}), bytes.Repeat([]byte{' '}, JumboBytes)...)
	var response wire.PeerResponse
	var g rpc.Greeting
	body, err := bodyOf(&response, conn.RoundTrip(ctx, &wire.PeerRequest{Call: rpc.CallGreet, Body: hello}, 0, &response))
	if err == nil {
		err = rpc.Decode(body, &g)
	}
	if network := (*net.OpError)(nil); errors.As(err, &network) && network.Op == "remote error" {
		err = network // a TLS alert
	} else if err != nil {
		err = errors.New(cmp.Or(context.Cause(ctx), err).Error()) // not ErrNoResponse: the caller's request was never sent
	}
	if err != nil {
		return fmt.Errorf("greet the broker at %s: %w", to.Address, err)
	}
	if MemberOf(g.Directory) != to.Member {
		return fmt.Errorf("%w: %s leads to broker %d with data directory %v", ErrWrongBroker, to.Address, g.Node, g.Directory)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if conn.closed.Load() { // ctx ended with the response
		return fmt.Errorf("greet the broker at %s: %w", to.Address, context.Cause(ctx))
	}
	if d.conns == nil {
		d.conns = map[*Conn]identity{}
	}
	id := identity{member: to.Member, incarnation: g.Incarnation}
	if t, ok := conn.c.(*tls.Conn); ok {
		id.tls = new(t.ConnectionState())
	}
	d.conns[conn] = id
	return nil
}

// Watch closes the connections to a broker when it is fenced, and those to its earlier incarnations when it registers
// again. A broker that hangs or vanishes breaks no connection, so callers would wait for a timeout long after the
// failover. A broker in controlled shutdown still responds, and keeps its connections.
func (d *Dialer) Watch(store *meta.Store) {
	before := store.Image()
	store.Watch(func(i *meta.Image) {
		for id, old := range before.Registered {
			member := MemberOf(old.Directory)
			switch now := i.Registered[id]; {
			case now == nil: // unregistered; it may still be a voter
			case now.Incarnation != old.Incarnation:
				d.disconnect(func(c identity) bool { return c.member == member && c.incarnation != now.Incarnation })
			case now.Fenced && !old.Fenced && !now.ShuttingDown:
				d.disconnect(func(c identity) bool { return c.member == member })
			}
		}
		before = i
	})
}

// DisconnectTLS closes the TLS connections to known brokers for which match returns true.
func (d *Dialer) DisconnectTLS(match func(*tls.ConnectionState) bool) {
	d.disconnect(func(c identity) bool { return c.tls != nil && match(c.tls) })
}

func (d *Dialer) disconnect(stale func(identity) bool) {
	var conns []*Conn
	d.mu.Lock()
	for c, id := range d.conns {
		if stale(id) {
			conns = append(conns, c)
		}
	}
	d.mu.Unlock()
	for _, c := range conns {
		c.Close()
	}
}

// handshake starts TLS on a connection, and closes it on failure.
func (d *Dialer) handshake(ctx context.Context, c net.Conn, address string) (net.Conn, error) {
	config := d.TLS().Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	t := tls.Client(c, config)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = c.Close() // already closed if ctx ended
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			err = fmt.Errorf("%w; if the CA is being replaced, give all brokers the new certificate files", err)
		}
		return nil, fmt.Errorf("TLS handshake with the broker at %s: %w", address, err)
	}
	return t, nil
}

// isPlaintextPeer reports whether a handshake failed as it does with a plaintext listener, which closes the connection
// or sends something else. A peer that sends an alert or an untrusted certificate does speak TLS.
func isPlaintextPeer(err error) bool {
	var other tls.RecordHeaderError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE) || errors.As(err, &other)
}
