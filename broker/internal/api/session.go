package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/wire"
)

// session is one connection. Only its reader touches it, but for muted, parked and what order says.
type session struct {
	s      *Server
	who    caller             // now, and what it may do
	entry  *entry             // how it becomes somebody; nil: nobody logs in here
	header wire.RequestHeader // decoded into again, so that the client id is not allocated every time
	order  order              // what is begun and not finished
	muted  atomic.Int64       // till when nothing is read, in nanoseconds since Server.began (throttle.go)
	parked parked             // the writer's
	feed   *feed              // of a follower
	bound  bool               // by access rules, though they may not count for who comes to this broker itself
	other  *int32             // the broker that answers in this one's place; nil: none (through.go)

	refused pipelines // of its producers

	account *memory.Account // nil: requests reserve nothing
	lease   *memory.Lease   // of the request that is being begun
	named   int             // elements of its last Produce or Fetch request
}

// become has the requests from now on be those of id. It is the reader's, too.
func (c *session) become(id *Identity) {
	c.who = caller{session: c, id: id}
	c.who.renew()
}

// request is one request under way.
type request struct {
	caller
	ctx     context.Context // of the connection
	s       *Server
	version int16
	corr    int32
	body    []byte
	frame   *listen.Frame
	held    time.Duration // for what the request itself asks for, beside the time that it takes

	memory  reservation
	listing bool // it has a turn to list the broker's state

	patience time.Time     // until then it waits for a change of leaders; zero: it has not had to
	waited   time.Duration // for that, so far
}

// errStarting ends a connection without a word in the log, and counts for nothing: the others ask again and again until this broker is ready, and its
// log is to say what it waits for.
var errStarting = fmt.Errorf("this broker is starting, and knows no topics yet: %w", net.ErrClosed)

// Serve begins one request (A3, A4), and has it counted.
func (c *session) Serve(ctx context.Context, f *listen.Frame) (listen.Pending, error) {
	begin, panicked := time.Now(), true
	defer func() {
		if panicked { // the connection contains it
			c.s.Requests.End(c.header.Key, time.Since(begin))
		}
		if c.lease != nil { // no response has taken it over
			c.lease.Release()
			c.lease = nil
		}
	}()
	p, err := c.serve(ctx, f, begin)
	panicked = false
	if errors.Is(err, errStarting) || errors.Is(err, errRedirected) {
		return nil, err
	}
	if err != nil && ctx.Err() != nil { // the client went away before it was his request's turn
		c.s.Requests.Unanswered.Add(1)
		c.s.Requests.End(c.header.Key, time.Since(begin))
		return nil, err
	}
	p, err = c.s.measure(c.header.Key, begin, p, err)
	if m, ok := p.(*measured); ok {
		m.lease, c.lease = c.lease, nil
		if long(c.header.Key) {
			c.order.untold.Add(1)
			m.order = &c.order
		}
	}
	return p, err
}

func (c *session) serve(ctx context.Context, f *listen.Frame, begin time.Time) (listen.Pending, error) {
	if c.entry != nil && c.entry.talk != nil && c.entry.bare {
		return c.bareMessage(ctx, f)
	}
	body, err := c.header.Decode(f.Body)
	var row row
	if !errors.Is(err, wire.ErrMalformed) {
		var refused error
		if row, refused = find(c.header.Key, c.header.Version); refused != nil {
			err = refused // which names what is advertised, not all that wire speaks
		}
	}
	c.who.renew()
	c.who.client, c.who.key = c.header.ClientID, c.header.Key
	r := &request{
		caller: c.who, ctx: ctx, s: c.s, body: body, frame: f,
		version: c.header.Version, corr: c.header.CorrelationID,
	}
	if errors.Is(err, wire.ErrUnsupportedVersion) && r.key == wire.KeyAPIVersions {
		r.version = 0
		c.s.Requests.Begin(r.key, r.version)
		return r.answer(wire.UnsupportedAPIVersions(c.s.ranges)), nil
	}
	if err != nil {
		err = c.explain(err)
		c.header.Key = -1 // nothing is counted as begun
		return nil, err   // Kafka closes too, on a key or version that it does not know
	}
	if c.s.Topics == nil && r.key != wire.KeyPeer {
		return nil, errStarting
	}
	if c.s.redirects(r.key) {
		return nil, errRedirected
	}
	c.s.Requests.Begin(r.key, r.version)
	if why := c.bars(r.key); why != "" {
		c.s.failures.log(r, c.entry.user, why)
		c.entry.over = true
		return nil, nil
	}
	at := turnOf(r.key)
	if waited, err := c.order.await(ctx, r.key); err != nil {
		return nil, err
	} else if waited {
		begin = time.Now() // a client pays for work, not for waiting
	}
	r.memory = c.reservation(r.key)
	defer func() {
		r.endListing()
		c.lease = r.memory.lease
	}()
	var p listen.Pending
	if c.leadsOn(r); c.other != nil {
		p, err = pass(r, *c.other)
	} else if elsewhere(r) {
		p, err = forward(r, nil)
	} else {
		p, err = answerHere(r, row.handle)
	}
	if err == nil {
		err = r.settleMemory(p)
	}
	if err != nil {
		return nil, fmt.Errorf("%v %d: %w", r.key, r.version, err)
	}
	if at != atOnce {
		c.order.add(p)
	}
	r.hold(p, begin.Add(r.waited))
	return p, nil
}

// explain adds to the refusal of a version whose it was, and what helps: the client itself sees nothing but a closed connection.
func (c *session) explain(err error) error {
	if !errors.Is(err, wire.ErrUnsupportedVersion) {
		return err
	}
	what := "it does not keep to what ApiVersions told it; update it"
	if r := table[c.header.Key]; c.header.Version < r.max {
		what = "it speaks as to a Kafka before 2.1, which Kafka 4 refuses too (KIP-896); set its Kafka version to 2.1 or newer, or update it"
	}
	return fmt.Errorf("client %.100q: %w: %s", c.header.ClientID, err, what)
}

// clientHost is the address that the client comes from, as Kafka writes it for those who describe groups.
func (c *caller) clientHost() string { return "/" + c.id.address() }
