package replication

import (
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/wire"
)

// connection is a connection to a leader. Its own goroutine reads the responses and applies them, one at a time.
type connection struct {
	conn    *transport.Conn
	opened  time.Time
	sendBy  time.Time
	status  chan error // gets nil after the first response, and the error that ends the reader
	stopped chan struct{}
}

// applyFunc applies a response, whose records are in the buffer. An error ends the connection.
type applyFunc func(*wire.FetchResponse, *buffer) error

// newConnection starts reading responses. The caller must call close.
func newConnection(conn *transport.Conn, timeout time.Duration, budget *memory.Budget, apply applyFunc) *connection {
	c := &connection{conn: conn, opened: time.Now(), status: make(chan error, 2), stopped: make(chan struct{})}
	go func() {
		defer close(c.stopped)
		c.status <- c.readLoop(timeout, budget, apply)
	}()
	return c
}

// readLoop reads and applies responses until one fails. A response goes to the heap if no buffer is available.
func (c *connection) readLoop(timeout time.Duration, budget *memory.Budget, apply applyFunc) error {
	var response wire.FetchResponse
	var buf *buffer
	alloc := func(size int) []byte {
		buf = newBuffer(budget, size)
		if buf == nil {
			return nil
		}
		return buf.memory.B
	}

	for first := true; ; first = false {
		buf = nil
		err := c.conn.ReceiveInto(timeout, &response, fetchVersion, alloc)
		if err == nil {
			err = apply(&response, buf)
		}
		buf.Release()
		if err != nil {
			return err
		}
		if first {
			c.status <- nil
		}
	}
}

// send sends a fetch. The fetches of one second share a deadline.
func (c *connection) send(req *wire.FetchRequest) error {
	if time.Until(c.sendBy) < requestTimeout {
		c.sendBy = time.Now().Add(requestTimeout + time.Second)
	}
	return c.conn.SendBy(c.sendBy, req, fetchVersion)
}

// close closes the connection. No response is applied after it returns.
func (c *connection) close() {
	c.conn.Close()
	<-c.stopped
}
