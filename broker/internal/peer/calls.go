package peer

import (
	"context"
	"fmt"
	"sync"

	"github.com/streambus/streambus/wire"
)

// idleAtMost is how many connections to one address are kept for the next call.
const idleAtMost = 4

// Calls keeps connections for who has something to ask now and then. It may be used by any goroutine.
type Calls struct {
	Dialer *Dialer

	mu     sync.Mutex
	idle   map[string][]*Conn
	open   map[*context.CancelFunc]string // what ends each call that is under way, and its address
	closed bool
}

// GiveUp ends the calls to an address that are under way, as if their connections had broken. Later ones are made as ever.
func (c *Calls) GiveUp(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for cancel, to := range c.open {
		if to == address {
			(*cancel)()
		}
	}
}

// begin notes a call for GiveUp, until end is called.
func (c *Calls) begin(ctx context.Context, address string) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*context.CancelFunc]string{}
	}
	c.open[&cancel] = address
	return ctx, func() {
		cancel()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.open, &cancel)
	}
}

// Ask asks whoever is at an address. A connection that was kept and has ended meanwhile is replaced, so a request may come twice.
func (c *Calls) Ask(ctx context.Context, address string, m wire.Message, version int16, answer wire.Message) error {
	ctx, end := c.begin(ctx, address)
	defer end()
	for {
		conn := c.take(address)
		if conn == nil {
			return c.askOnce(ctx, address, m, version, answer)
		}
		if err := c.use(ctx, address, conn, m, version, answer); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// askOnce is Ask by a new connection.
func (c *Calls) askOnce(ctx context.Context, address string, m wire.Message, version int16, answer wire.Message) error {
	conn, err := c.Dialer.Dial(ctx, address)
	if err != nil {
		return err
	}
	return c.use(ctx, address, conn, m, version, answer)
}

// use asks by a connection, which is kept if it is of more use.
func (c *Calls) use(ctx context.Context, address string, conn *Conn, m wire.Message, version int16, answer wire.Message) error {
	if err := conn.Ask(ctx, m, version, answer); err != nil {
		conn.Close()
		return err
	}
	c.keep(address, conn)
	return nil
}

// Call makes a call of KeyPeer. Errors: Refusal, and those of the connection.
func (c *Calls) Call(ctx context.Context, address string, call *wire.PeerRequest) ([]byte, error) {
	var answer wire.PeerResponse
	return bodyOf(&answer, c.Ask(ctx, address, call, 0, &answer))
}

// CallOnce is Call for what may not be done twice. Only ErrUnanswered leaves it open whether it was done.
func (c *Calls) CallOnce(ctx context.Context, address string, call *wire.PeerRequest) ([]byte, error) {
	ctx, end := c.begin(ctx, address)
	defer end()
	var answer wire.PeerResponse
	return bodyOf(&answer, c.askOnce(ctx, address, call, 0, &answer))
}

func bodyOf(answer *wire.PeerResponse, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	if answer.ErrorCode != wire.CodeNone {
		r := &Refusal{Code: answer.ErrorCode}
		if answer.ErrorMessage != nil {
			r.Text = *answer.ErrorMessage
		}
		return nil, r
	}
	return answer.Body, nil
}

// Refusal is another broker's answer that it will not.
type Refusal struct {
	Code wire.ErrorCode
	Text string
}

func (r *Refusal) Error() string { return fmt.Sprintf("the other broker says %v: %s", r.Code, r.Text) }

// take gives a connection that was kept; nil: there is none.
func (c *Calls) take(address string) *Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.idle[address]
	if len(all) == 0 {
		return nil
	}
	conn := all[len(all)-1]
	c.idle[address] = all[:len(all)-1]
	return conn
}

func (c *Calls) keep(address string, conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.idle[address]) >= idleAtMost {
		conn.Close()
		return
	}
	if c.idle == nil {
		c.idle = map[string][]*Conn{}
	}
	c.idle[address] = append(c.idle[address], conn)
}

// Close lets go of what is kept.
func (c *Calls) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, all := range c.idle {
		for _, conn := range all {
			conn.Close()
		}
	}
	c.idle = nil
}
