package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// session is one connection. Only its reader uses it, except for muted, work, waiter and as requestOrder documents.
type session struct {
	s           *Server
	caller      caller             // the current identity and permissions
	sasl        *saslState         // nil: the listener has no SASL
	header      wire.RequestHeader // reused, so that the client ID is not allocated per request
	order       requestOrder
	muted       atomic.Int64  // end of throttling, in nanoseconds since Server.started
	waiter      fetchWaiter   // owned by the writer
	work        *listen.Work  // not yet charged to the request quota; nil without a connection
	charged     bool          // a request has been charged to the quota
	follower    *followerConn // set if the client is a follower
	enforceACLs bool          // the forwarding broker enforces ACLs, even if this one does not
	proxyTo     *int32        // the broker that handles this connection's requests, or nil (proxy.go)

	batches inflight.Tracker
	tracked *tracked // nil: the console does not list this connection

	account      *memory.Account // nil: requests reserve nothing
	lease        *memory.Lease   // the lease of the request being started
	lastElements int             // elements of its last Produce or Fetch request
}

// setIdentity sets the identity of subsequent requests. Only the reader calls it.
func (c *session) setIdentity(id *Identity) {
	c.caller = caller{session: c, id: id, holder: id.Holder()}
	c.caller.refreshACLs()
}

// request is one in-flight request.
type request struct {
	caller
	ctx          context.Context // of the connection
	s            *Server
	version      int16
	corr         int32
	body         []byte
	buffer       *listen.RequestBuffer
	began        time.Time     // when Serve was called
	throttleTime time.Duration // from the mutation quota

	memory         reservation
	listing        bool // it holds a listing slot
	listed         int  // bytes that admitListed has counted
	listingRefused bool

	waitDeadline time.Time     // shared by all calls of wait; zero until the first
	waited       time.Duration // not charged to the request quota
}

// errStarting closes a connection without a log line or a metric. Other brokers retry until this one is ready, and
// would drown out what it logs about its startup.
var errStarting = fmt.Errorf("this broker is starting and has not loaded its topics: %w", net.ErrClosed)

// Serve implements listen.Session. It starts one request (A3, A4) and records its metrics.
func (c *session) Serve(ctx context.Context, f *listen.RequestBuffer) (listen.Pending, error) {
	begin, panicked := time.Now(), true
	defer func() {
		// Package listen recovers the panic, but the request must not stay counted as in flight.
		if panicked {
			c.s.Requests.End(c.header.Key, time.Since(begin))
		}
		// The lease is still here if no response has taken it over.
		if c.lease != nil {
			c.lease.Release()
			c.lease = nil
		}
	}()

	p, err := c.serve(ctx, f, begin)
	panicked = false
	if errors.Is(err, errStarting) || errors.Is(err, errRedirected) {
		return nil, err
	}
	// If the client has disconnected, the request counts as unanswered, and not as malformed.
	if err != nil && ctx.Err() != nil {
		c.s.Requests.Unanswered.Add(1)
		c.s.Requests.End(c.header.Key, time.Since(begin))
		return nil, err
	}

	// The response takes over the request's memory lease, and releases it when it has been sent.
	p, err = c.s.measure(c.header.Key, begin, p, err)
	if m, ok := p.(*measured); ok {
		m.lease, c.lease = c.lease, nil
		if row, _ := rowOf(c.header.Key); row.ordering.mayBeLarge() {
			c.order.unsent.Add(1)
			m.order = &c.order
		}
	}
	return p, err
}

// serve decodes a request's header, checks that the request may run, and passes it to the handler in its row of the
// table.
func (c *session) serve(ctx context.Context, f *listen.RequestBuffer, begin time.Time) (listen.Pending, error) {
	// After SaslHandshake version 0, the client sends its SASL tokens without a request header.
	if c.sasl != nil && c.sasl.exchange != nil && c.sasl.raw {
		defer c.work.Since(listen.Now())
		return c.serveRawSASL(ctx, f)
	}

	// Find the row. Its error replaces that of wire, because it names the advertised versions, and not all that wire
	// supports.
	body, err := c.header.Decode(f.Body)
	var row row
	if !errors.Is(err, wire.ErrMalformed) {
		var refused error
		row, refused = find(c.header.Key, c.header.Version)
		if refused != nil {
			err = refused
		}
	}

	c.caller.refreshACLs()
	c.caller.client, c.caller.key = c.header.ClientID, c.header.Key
	r := &request{
		caller: c.caller, ctx: ctx, s: c.s, body: body, buffer: f, began: begin,
		version: c.header.Version, corr: c.header.CorrelationID,
	}
	if r.key == wire.KeyAPIVersions {
		f.Declare(listen.Handshake)
	}

	// A client cannot know the broker's versions before ApiVersions, so that request gets them in version 0 (KIP-511).
	// Any other unknown key or version closes the connection, as in Kafka.
	if errors.Is(err, wire.ErrUnsupportedVersion) && r.key == wire.KeyAPIVersions {
		r.version = 0
		c.s.Requests.Begin(r.key, r.version)
		return r.respond(wire.UnsupportedAPIVersions(c.s.ranges)), nil
	}
	if err != nil {
		err = c.explain(err)
		// The request was not counted as started, so Serve must not count its end under its key.
		c.header.Key = -1
		return nil, err
	}

	if c.s.Topics == nil && r.key != wire.KeyPeer {
		return nil, errStarting
	}
	if c.s.redirects(r.key, c.header.ClientID) {
		return nil, errRedirected
	}

	c.s.Requests.Begin(r.key, r.version)
	c.track(ctx)
	if reason := c.saslRejection(r.key); reason != "" {
		c.s.failures.log(r, c.sasl.user, reason)
		c.sasl.closing = true
		return nil, nil
	}

	// Wait for the earlier requests whose effects this one must see (A4). The quota charges work, and not this wait.
	waited, err := c.order.await(ctx, row.ordering)
	if err != nil {
		return nil, err
	}
	if waited {
		begin = time.Now()
	}

	r.memory = c.reservation(r.key, row.ordering)
	defer func() {
		r.endListing()
		c.lease = r.memory.lease
	}()

	// Handle the request on the connection's proxy target, on the controller, or here. Produce and Fetch never go to the
	// controller: handleLocally calls produce or fetch.
	var p listen.Pending
	c.selectProxyTarget(r)
	if c.proxyTo != nil {
		p, err = proxy(r, *c.proxyTo)
	} else if mustForward(r, row.forwarding.route) && !refusesDeletion(r) {
		p, err = forward(r, nil)
	} else {
		p, err = handleLocally(r, row)
	}

	// Reserve the response's memory (A7). If the request is too large for that, some APIs can still refuse each item.
	if err == nil {
		err = r.reserveResponse(p)
	}
	if errors.Is(err, memory.ErrTooLarge) && c.proxyTo == nil {
		p, err = r.refuseEach(err)
	}
	if err != nil {
		return nil, fmt.Errorf("%v %d: %w", r.key, r.version, err)
	}

	if row.ordering.delaysSerial() {
		c.order.add(p)
	}
	return r.applyThrottle(p, begin.Add(r.waited)), nil
}

// explain adds the client ID and advice to an unsupported-version error, since the client sees only a closed
// connection.
func (c *session) explain(err error) error {
	if !errors.Is(err, wire.ErrUnsupportedVersion) {
		return err
	}
	what := "it ignores the ApiVersions response; upgrade it"
	if r := table[c.header.Key]; c.header.Version < r.max {
		what = "it uses a protocol older than Kafka 2.1, which Kafka 4 also rejects (KIP-896); set its Kafka version to 2.1 or newer, or upgrade it"
	}
	return fmt.Errorf("client %.100q: %w: %s", c.header.ClientID, err, what)
}

// clientHost returns the client's address as Kafka formats it in group descriptions.
func (c *caller) clientHost() string { return "/" + c.id.address() }
