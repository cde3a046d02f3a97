package transport

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/wire"
)

// ErrNoResponse means that a request was sent and its outcome is unknown.
var ErrNoResponse = errors.New("no response")

// maxResponseBytes bounds a response. A follower asks for less (replica.fetch.response.max.bytes), but one batch may be
// larger.
const maxResponseBytes = 1 << 30

// Conn is a connection to another broker. One goroutine may send while another receives; any may call Close.
type Conn struct {
	c        net.Conn
	tcp      *net.TCPConn  // below c; nil in tests
	r        *bufio.Reader // reads from idle
	idle     *idleReader
	header   wire.RequestHeader
	out      []byte
	sendBy   time.Time // the write deadline of c
	received int32     // correlation ID of the last response
	closed   atomic.Bool
	onClose  func()
}

func newConn(c net.Conn, clientID string) *Conn {
	idle := &idleReader{Conn: c, deadline: sockets.ReadDeadline{Conn: c}}
	return &Conn{
		c: c, r: bufio.NewReaderSize(idle, 64<<10), idle: idle,
		header: wire.RequestHeader{ClientID: clientID, HasClientID: true},
	}
}

// idleReader fails a read when no byte arrives within the timeout.
type idleReader struct {
	net.Conn
	timeout  time.Duration // 0: none
	deadline sockets.ReadDeadline
}

// Read implements io.Reader.
func (r *idleReader) Read(b []byte) (int, error) {
	var deadline time.Time
	if r.timeout > 0 {
		deadline = time.Now().Add(r.timeout)
	}
	r.deadline.Set(deadline)
	for {
		n, err := r.Conn.Read(b)
		if !r.deadline.Extend(err) {
			return n, err
		}
		if n > 0 {
			return n, nil
		}
	}
}

// Close closes the connection without blocking, and fails the calls that wait on it.
func (c *Conn) Close() {
	if c.closed.Swap(true) {
		return
	}
	if c.tcp != nil {
		_ = c.tcp.Close() // first: closing TLS would wait to send an alert
	}
	_ = c.c.Close()
	if c.onClose != nil {
		c.onClose()
	}
}

// transferTime is the time that n bytes may take on a slow network.
func transferTime(n int) time.Duration { return time.Duration(n>>17) * time.Second }

// Send sends a request without waiting for the response. It must finish by ctx's deadline plus the transferTime.
func (c *Conn) Send(ctx context.Context, m wire.Message, version int16) error {
	deadline, _ := ctx.Deadline()
	return c.SendBy(deadline, m, version)
}

// SendBy is Send with a deadline; zero means none. Repeating the last deadline saves moving a runtime timer.
func (c *Conn) SendBy(deadline time.Time, m wire.Message, version int16) error {
	c.header.CorrelationID++
	c.header.Version = version
	c.out = wire.AppendRequestFrame(c.out[:0], c.header, m)
	if !deadline.IsZero() {
		deadline = deadline.Add(transferTime(len(c.out)))
	}
	if !deadline.Equal(c.sendBy) {
		c.sendBy = deadline
		_ = c.c.SetWriteDeadline(deadline) // the write reports any error
	}
	if _, err := c.c.Write(c.out); err != nil {
		return fmt.Errorf("send %v to a broker: %w", m.Key(), err)
	}
	if cap(c.out) > 1<<20 {
		c.out = nil
	}
	return nil
}

// Receive waits for the next response. It fails when no byte arrives for idleTimeout (0: never). The total time is not
// limited: on a slow network the caller would request the same large response again and again.
func (c *Conn) Receive(idleTimeout time.Duration, response wire.Message, version int16) error {
	return c.ReceiveInto(idleTimeout, response, version, nil)
}

// ReceiveInto is Receive into the caller's memory. It calls alloc at most once, with the size of the response. If alloc
// is nil or returns nil, the response goes to the heap.
func (c *Conn) ReceiveInto(idleTimeout time.Duration, response wire.Message, version int16, alloc func(int) []byte) error {
	c.idle.timeout = idleTimeout
	frame, err := c.readFrame(alloc)
	if err != nil {
		return fmt.Errorf("read a broker's %v response: %w", response.Key(), err)
	}
	c.received++
	id, body, err := wire.DecodeResponseHeader(frame, response.Key(), version)
	if err != nil {
		return err
	}
	if id != c.received {
		return fmt.Errorf("a broker's response has correlation ID %d, want %d", id, c.received)
	}
	if f, ok := response.(*wire.FetchResponse); ok { // avoids the decoder pool that other messages need
		return f.Decode(version, body)
	}
	return wire.Decode(response, version, body)
}

// RoundTrip sends a request and decodes its response. After an error the connection is unusable, and ctx ending closes
// it. Errors: ErrNoResponse, or a network error if the request was not sent completely.
func (c *Conn) RoundTrip(ctx context.Context, m wire.Message, version int16, response wire.Message) error {
	stop := context.AfterFunc(ctx, c.Close)
	defer stop()
	if err := c.Send(ctx, m, version); err != nil {
		return err
	}
	if err := c.Receive(0, response, version); err != nil {
		return fmt.Errorf("%w: %w", ErrNoResponse, err)
	}
	return nil
}

func (c *Conn) readFrame(alloc func(size int) []byte) ([]byte, error) {
	prefix, err := c.r.Peek(wire.SizePrefixBytes)
	if err != nil {
		return nil, err
	}
	if size := binary.BigEndian.Uint32(prefix); alloc != nil && size <= maxResponseBytes {
		if buf := alloc(int(size)); buf != nil {
			return wire.ReadFrame(c.r, maxResponseBytes, func(n int) []byte { return buf[:n] })
		}
	}
	return wire.ReadFrame(c.r, maxResponseBytes, nil)
}
