package replication

import (
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/wire"
)

// connection is a connection to a leader. Its own goroutine reads the responses, one at a time.
type connection struct {
	conn     *transport.Conn
	opened   time.Time
	response wire.FetchResponse
	buffer   *buffer       // holds the records of response
	received chan error    // a response has arrived, or the connection failed
	next     chan struct{} // the fetcher is done with response
	stopped  chan struct{}
}

// newConnection starts reading responses. The caller must call close.
func newConnection(conn *transport.Conn, timeout time.Duration, budget *memory.Budget) *connection {
	c := &connection{
		conn: conn, opened: time.Now(),
		received: make(chan error, 1), next: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	c.next <- struct{}{}
	go c.readLoop(timeout, budget)
	return c
}

func (c *connection) readLoop(timeout time.Duration, budget *memory.Budget) {
	defer close(c.stopped)
	alloc := func(size int) []byte {
		if c.buffer = newBuffer(budget, size); c.buffer == nil {
			return nil
		}
		return c.buffer.memory.B
	}
	for range c.next {
		err := c.conn.ReceiveInto(timeout, &c.response, fetchVersion, alloc)
		c.received <- err
		if err != nil {
			return
		}
	}
}

// done releases the current response and lets the next one be read.
func (c *connection) done() {
	c.buffer.Release()
	c.buffer = nil
	c.next <- struct{}{}
}

func (c *connection) close() {
	c.conn.Close()
	close(c.next)
	<-c.stopped
	c.buffer.Release()
}
