package proxy

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// The other limits of X2.
const (
	maxPending = 10_000
	maxRewrite = 128 << 20 // bytes of a rewritten response; above any client's fetch.max.bytes
)

var (
	errBadFrame  = errors.New("proxy: a frame of negative size")
	errTooLarge  = errors.New("proxy: response is too large to rewrite")
	errUnmatched = errors.New("proxy: too many outstanding requests")
)

// session is one connection through a link: a socket on each side.
type session struct {
	ctx    context.Context
	cancel context.CancelFunc
	link   *Link
	client net.Conn
	server net.Conn

	mu      sync.Mutex
	pending []call // guarded by mu; forwarded requests without a response, oldest first
}

// call identifies an outstanding request.
type call struct {
	correlation  int32
	key, version int16
}

func newSession(ctx context.Context, cancel context.CancelFunc, l *Link, client, server net.Conn) *session {
	return &session{ctx: ctx, cancel: cancel, link: l, client: client, server: server}
}

// run returns when both directions have ended, or the net was closed.
func (s *session) run() {
	defer context.AfterFunc(s.ctx, func() { // unblocks reads and writes
		reset(s.client)
		reset(s.server)
	})()
	var wg sync.WaitGroup
	up := &pipe{session: s, src: s.client, dst: s.server, dir: &s.link.up, frame: s.request}
	down := &pipe{session: s, src: s.server, dst: s.client, dir: &s.link.down, frame: s.response}
	for _, p := range []*pipe{up, down} {
		p.queue = make(chan chunk, queueLen)
		p.in = bufio.NewReaderSize(p.src, chunkSize)
		wg.Go(p.read)
		wg.Go(p.write)
	}
	wg.Wait()
	_ = s.client.Close()
	_ = s.server.Close()
}

// pipe is one direction of a session.
type pipe struct {
	session  *session
	src, dst net.Conn
	dir      *direction
	in       *bufio.Reader
	queue    chan chunk
	frame    func(*pipe) error // passes one frame
}

// chunk is a piece of a frame.
type chunk struct {
	bytes  []byte
	due    time.Time
	buffer *[]byte // the pooled buffer that holds bytes, if any
}

// buffers pools the buffers of large chunks.
var buffers = sync.Pool{New: func() any { b := make([]byte, chunkSize); return &b }}

const minPooledSize = 4 << 10

// read queues frames until the source ends, and then closes the queue.
func (p *pipe) read() {
	defer close(p.queue)
	for {
		if err := p.frame(p); err != nil {
			if errors.Is(err, errBadFrame) || errors.Is(err, errTooLarge) || errors.Is(err, errUnmatched) {
				p.session.cancel() // the stream is not valid Kafka protocol
			}
			return
		}
		p.dir.frames.Add(1)
	}
}

// write delivers chunks when they are due.
func (p *pipe) write() {
	var last time.Time // preserves order despite jitter (X1)
	for q := range p.queue {
		if q.due.After(last) {
			last = q.due
		}
		if p.await(last) != nil {
			break
		}
		_, err := p.dst.Write(q.bytes)
		if q.buffer != nil {
			buffers.Put(q.buffer)
		}
		if err != nil {
			p.session.cancel()
			break
		}
	}
	for range p.queue { // after a failure, drain the queue to unblock read
	}
	if p.await(last) != nil {
		return
	}
	if p.dst == p.session.client {
		p.session.cancel() // a broker closes both directions at once
		return
	}
	if half, ok := p.dst.(interface{ CloseWrite() error }); ok { // TCP and TLS support half-close
		_ = half.CloseWrite() // responses may still arrive
	} else {
		p.session.cancel()
	}
}

func (p *pipe) await(due time.Time) error {
	if !due.IsZero() {
		if d := time.Until(due); d > 0 {
			if err := pace.Sleep(p.session.ctx, d); err != nil {
				return err
			}
		}
	}
	return p.dir.open(p.session.ctx)
}

// send queues b and takes ownership of it.
func (p *pipe) send(b []byte) error { return p.enqueue(chunk{bytes: b}) }

func (p *pipe) enqueue(q chunk) error {
	q.due = p.dir.due(len(q.bytes))
	select {
	case p.queue <- q:
		return nil
	case <-p.session.ctx.Done():
		return p.session.ctx.Err()
	}
}

// pass forwards the next n bytes as they arrive.
func (p *pipe) pass(n int) error {
	for n > 0 {
		if _, err := p.in.Peek(1); err != nil {
			return err
		}
		var q chunk
		if size := min(n, p.dir.maxChunk(), p.in.Buffered()); size < minPooledSize {
			q.bytes = make([]byte, size)
		} else {
			q.buffer = buffers.Get().(*[]byte)
			q.bytes = (*q.buffer)[:size]
		}
		_, _ = p.in.Read(q.bytes) // cannot fail: the bytes are buffered
		n -= len(q.bytes)
		if err := p.enqueue(q); err != nil {
			return err
		}
	}
	return nil
}

// request forwards a request and records it as pending:
//
//	| int32 size | int16 key | int16 version | int32 correlation | … |
func (s *session) request(p *pipe) error {
	head, err := p.in.Peek(4)
	if err != nil {
		return err
	}
	size := int(int32(binary.BigEndian.Uint32(head)))
	if size < 0 {
		return errBadFrame
	}
	if size < 8 || s.link.front == nil {
		return p.pass(4 + size)
	}
	if head, err = p.in.Peek(12); err != nil {
		return err
	}
	c := call{
		key: int16(binary.BigEndian.Uint16(head[4:])), version: int16(binary.BigEndian.Uint16(head[6:])),
		correlation: int32(binary.BigEndian.Uint32(head[8:])),
	}
	b := make([]byte, 12)
	copy(b, head)
	if c.key == keyApiVersions && c.version > codecMax(c.key) {
		// The proxy could not decode the response. An invalid version makes the broker list its versions in a version 0
		// response (KIP-511). That list is capped, so the client retries with a version that the proxy knows.
		binary.BigEndian.PutUint16(b[6:], 0x7fff)
		c.version = 0
	}
	if err := s.remember(c); err != nil {
		return err
	}
	_, _ = p.in.Discard(12) // cannot fail: the bytes were peeked
	// Send any buffered remainder in the same chunk, because most requests are a single write.
	if rest := min(size-8, p.in.Buffered(), p.dir.maxChunk()); rest > 0 {
		b = append(b, make([]byte, rest)...)
		_, _ = p.in.Read(b[12:]) // cannot fail: the bytes are buffered
		size -= rest
	}
	if err := p.send(b); err != nil {
		return err
	}
	return p.pass(size - 8)
}

func (s *session) remember(c call) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) >= maxPending {
		return errUnmatched
	}
	s.pending = append(s.pending, c)
	return nil
}

// match finds the request of a response. Brokers respond in order but not to acks=0, so earlier pending requests are
// dropped.
func (s *session) match(correlation int32) (c call, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range s.pending {
		if c.correlation == correlation {
			s.pending = s.pending[i+1:]
			if len(s.pending) == 0 {
				s.pending = nil // release the backing array
			}
			return c, true
		}
	}
	return c, false
}

// response forwards a response, replacing broker addresses:
//
//	| int32 size | int32 correlation | … |
func (s *session) response(p *pipe) error {
	head, err := p.in.Peek(4)
	if err != nil {
		return err
	}
	size := int(int32(binary.BigEndian.Uint32(head)))
	if size < 0 {
		return errBadFrame
	}
	if size < 4 || s.link.front == nil {
		return p.pass(4 + size)
	}
	if head, err = p.in.Peek(8); err != nil {
		return err
	}
	c, found := s.match(int32(binary.BigEndian.Uint32(head[4:])))
	if !found || !holdsAddresses(c) {
		return p.pass(4 + size)
	}
	if size > maxRewrite {
		return fmt.Errorf("%w: %d bytes of API key %d", errTooLarge, size, c.key)
	}
	frame := make([]byte, 0, 4+min(size, chunkSize)) // the size is untrusted, so grow as bytes arrive
	for want := 4 + size; len(frame) < want; {
		n := len(frame)
		frame = append(frame, make([]byte, min(want-n, max(n, chunkSize)))...)
		if _, err := io.ReadFull(p.in, frame[n:]); err != nil {
			return err
		}
	}
	out, err := rewrite(c, frame, s.link.front.local)
	if err != nil {
		return fmt.Errorf("%w: %w", errBadFrame, err)
	}
	for len(out) > 0 {
		n := min(len(out), p.dir.maxChunk())
		if err := p.send(out[:n:n]); err != nil {
			return err
		}
		out = out[n:]
	}
	return nil
}
