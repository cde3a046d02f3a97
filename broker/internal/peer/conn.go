package peer

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/streambus/streambus/wire"
	"golang.org/x/sys/unix"
)

// ErrGone: nobody listens where the broker did: its process has ended.
var ErrGone = errors.New("nobody listens there")

// ErrUnanswered: a request has left, and it is not known what became of it.
var ErrUnanswered = errors.New("no answer has come")

// Dialer makes connections.
type Dialer struct {
	TLS      func() *tls.Config // nil: in the clear
	Plain    bool               // with TLS: who does not speak it is spoken to in the clear
	Timeout  time.Duration      // for a connection to stand
	ClientID string
	Instead  map[string]string // addresses that are reached at another one
}

// maxAnswer bounds an answer. A follower asks for less (replica.fetch.response.max.bytes), but one batch may be larger.
const maxAnswer = 1 << 30

// Conn is a connection to another broker. One goroutine at a time may use it, but for Close.
type Conn struct {
	c      net.Conn
	r      *bufio.Reader // of ear
	ear    *ear
	header wire.RequestHeader
	out    []byte
	heard  int32 // the last request that was answered
}

// Dial connects. Errors: ErrGone, and those of the network.
func (d *Dialer) Dial(ctx context.Context, address string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	c, err := d.connect(ctx, address)
	if err == nil && d.TLS != nil {
		var secured net.Conn
		if secured, err = d.secure(ctx, c, address); err != nil && d.Plain && noTLS(err) {
			secured, err = d.connect(ctx, address)
		}
		c = secured
	}
	if err != nil {
		return nil, err
	}
	return newConn(c, d.ClientID), nil
}

func newConn(c net.Conn, clientID string) *Conn {
	e := &ear{Conn: c}
	return &Conn{c: c, r: bufio.NewReaderSize(e, 64<<10), ear: e, header: wire.RequestHeader{ClientID: clientID, HasClientID: true}}
}

// ear is a connection that is read from for as long as something comes.
type ear struct {
	net.Conn
	patience time.Duration // 0: without end
}

// Read implements io.Reader.
func (e *ear) Read(b []byte) (int, error) {
	var until time.Time // never
	if e.patience > 0 {
		until = time.Now().Add(e.patience)
	}
	_ = e.SetReadDeadline(until) // an error shows in the read
	return e.Conn.Read(b)
}

func (d *Dialer) connect(ctx context.Context, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Control: impatient}).DialContext(ctx, "tcp", cmp.Or(d.Instead[address], address))
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("%w: %w", ErrGone, err)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to a broker: %w", err)
	}
	return c, nil
}

// unheard is how long a connection lasts whose other end confirms nothing of what was sent. The kernel would try for a quarter of an hour, at ever longer
// intervals: a broker whose machine is gone would hear nothing of the others when it is back on another one, and after a cut of the network all would stay
// apart for as long again.
const unheard = 5 * time.Second

func impatient(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unheard.Milliseconds()))
	})
	return errors.Join(err, set)
}

// secure speaks TLS on a connection, or closes it.
func (d *Dialer) secure(ctx context.Context, c net.Conn, address string) (net.Conn, error) {
	config := d.TLS().Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	t := tls.Client(c, config)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = c.Close() // a context that has ended has done so
		return nil, fmt.Errorf("TLS with the broker at %s: %w", address, err)
	}
	return t, nil
}

// noTLS says that a handshake has failed as it does with a broker that does not speak TLS: it hangs up, or answers something else. One that was
// refused, or whose certificate is not trusted, does speak it.
func noTLS(err error) bool {
	var other tls.RecordHeaderError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.As(err, &other)
}

// Close ends it, also for who waits.
func (c *Conn) Close() { _ = c.c.Close() }

// Tell sends a request, and does not wait for an answer. It leaves until ctx's deadline, a large one until a second later for each 128 KiB, or never.
func (c *Conn) Tell(ctx context.Context, m wire.Message, version int16) error {
	c.header.CorrelationID++
	c.header.Version = version
	c.out = wire.AppendRequestFrame(c.out[:0], c.header, m)
	deadline, there := ctx.Deadline()
	if there {
		deadline = deadline.Add(time.Duration(len(c.out)>>17) * time.Second)
	}
	if err := c.c.SetWriteDeadline(deadline); err != nil {
		return fmt.Errorf("broker connection: %w", err)
	}
	if _, err := c.c.Write(c.out); err != nil {
		return fmt.Errorf("send %v to a broker: %w", m.Key(), err)
	}
	if cap(c.out) > 1<<20 {
		c.out = nil
	}
	return nil
}

// Hear waits for the answer to the first request that has none yet, until nothing has come for so long; 0: for ever. However slow the network is, a large
// answer comes whole: who gave up would ask for the same again. It may be called beside Tell.
func (c *Conn) Hear(patience time.Duration, answer wire.Message, version int16) error {
	return c.HearInto(patience, answer, version, nil)
}

// HearInto is Hear into the caller's memory. It calls alloc at most once, with the size of the response. If alloc is nil
// or returns nil, the response goes to the heap.
func (c *Conn) HearInto(timeout time.Duration, answer wire.Message, version int16, alloc func(size int) []byte) error {
	c.ear.patience = timeout
	frame, err := c.readFrame(alloc)
	if err != nil {
		return fmt.Errorf("answer of a broker to %v: %w", answer.Key(), err)
	}
	c.heard++
	corr, body, err := wire.DecodeResponseHeader(frame, answer.Key(), version)
	if err != nil {
		return err
	}
	if corr != c.heard {
		return fmt.Errorf("a broker answers request %d, and %d is due", corr, c.heard)
	}
	if f, ok := answer.(*wire.FetchResponse); ok { // without the pool that the others need
		return f.Decode(version, body)
	}
	return wire.Decode(answer, version, body)
}

// Ask sends a request and waits for its answer, which is decoded into the given message. After an error the connection is of no more use. When ctx
// ends, so does the connection. Errors: ErrUnanswered, and those of the network where the request has not left as a whole.
func (c *Conn) Ask(ctx context.Context, m wire.Message, version int16, answer wire.Message) error {
	stop := context.AfterFunc(ctx, c.Close)
	defer stop()
	if err := c.Tell(ctx, m, version); err != nil {
		return err
	}
	if err := c.Hear(0, answer, version); err != nil {
		return fmt.Errorf("%w: %w", ErrUnanswered, err)
	}
	return nil
}

func (c *Conn) readFrame(alloc func(size int) []byte) ([]byte, error) {
	prefix, err := c.r.Peek(wire.SizePrefixBytes)
	if err != nil {
		return nil, err
	}
	if size := binary.BigEndian.Uint32(prefix); alloc != nil && size <= maxAnswer {
		if buf := alloc(int(size)); buf != nil {
			return wire.ReadFrame(c.r, maxAnswer, func(n int) []byte { return buf[:n] })
		}
	}
	return wire.ReadFrame(c.r, maxAnswer, nil)
}
