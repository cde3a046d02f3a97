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
	muted       atomic.Int64 // end of throttling, in nanoseconds since Server.started
	waiter      fetchWaiter  // owned by the writer
	work        *listen.Work // not yet charged to the request quota; nil without a connection
	charged     bool         // a request has been charged to the quota
	feed        *feed        // set if the client is a follower
	enforceACLs bool         // the forwarding broker enforces ACLs, even if this one does not
	proxyTo     *int32       // the broker that handles this connection's requests, or nil (proxy.go)

	batches inflight.Tracker
	tracked *tracked // nil: the console does not list this connection

	account      *memory.Account // nil: requests reserve nothing
	lease        *memory.Lease   // of the request being started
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
	frame        *listen.Frame
	began        time.Time     // when its last byte was read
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

// Serve starts one request (A3, A4) and records its metrics.
func (c *session) Serve(ctx context.Context, f *listen.Frame) (listen.Pending, error) {
	begin, panicked := time.Now(), true
	defer func() {
		if panicked { // the connection recovers it
			c.s.Requests.End(c.header.Key, time.Since(begin))
		}
		if c.lease != nil { // no response took ownership
			c.lease.Release()
			c.lease = nil
		}
	}()
	p, err := c.serve(ctx, f, begin)
	panicked = false
	if errors.Is(err, errStarting) || errors.Is(err, errRedirected) {
		return nil, err
	}
	if err != nil && ctx.Err() != nil { // the client disconnected before the request started
		c.s.Requests.Unanswered.Add(1)
		c.s.Requests.End(c.header.Key, time.Since(begin))
		return nil, err
	}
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

func (c *session) serve(ctx context.Context, f *listen.Frame, begin time.Time) (listen.Pending, error) {
	if c.sasl != nil && c.sasl.exchange != nil && c.sasl.raw {
		defer c.work.Since(listen.Now())
		return c.serveRawSASL(ctx, f)
	}
	body, err := c.header.Decode(f.Body)
	var row row
	if !errors.Is(err, wire.ErrMalformed) {
		var refused error
		if row, refused = find(c.header.Key, c.header.Version); refused != nil {
			err = refused // it names the advertised versions, not all that wire supports
		}
	}
	c.caller.refreshACLs()
	c.caller.client, c.caller.key = c.header.ClientID, c.header.Key
	r := &request{
		caller: c.caller, ctx: ctx, s: c.s, body: body, frame: f, began: begin,
		version: c.header.Version, corr: c.header.CorrelationID,
	}
	if r.key == wire.KeyAPIVersions {
		f.Declare(listen.Handshake)
	}
	if errors.Is(err, wire.ErrUnsupportedVersion) && r.key == wire.KeyAPIVersions {
		r.version = 0
		c.s.Requests.Begin(r.key, r.version)
		return r.respond(wire.UnsupportedAPIVersions(c.s.ranges)), nil
	}
	if err != nil {
		err = c.explain(err)
		c.header.Key = -1 // it was not counted as started
		return nil, err   // Kafka also disconnects on an unknown key or version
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
	if waited, err := c.order.await(ctx, row.ordering); err != nil {
		return nil, err
	} else if waited {
		begin = time.Now() // the quota charges work, not waiting
	}
	r.memory = c.reservation(r.key, row.ordering)
	defer func() {
		r.endListing()
		c.lease = r.memory.lease
	}()
	var p listen.Pending
	if c.selectProxyTarget(r); c.proxyTo != nil {
		p, err = proxy(r, *c.proxyTo)
	} else if mustForward(r, row.forwarding.route) && !refusesDeletion(r) {
		p, err = forward(r, nil)
	} else {
		p, err = handleLocally(r, row)
	}
	if err == nil {
		err = r.settleMemory(p)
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
