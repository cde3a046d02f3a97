package listen

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// input is a buffered reader, so that the prefix and body of a small request take one system call. Large bodies bypass
// the buffer. It holds a buffer only while there are unread bytes, so idle connections need none.
type input struct {
	conn      net.Conn
	raw       syscall.RawConn // nil unless the connection is a bare socket
	tlsSocket *tlsSocket      // nil: no TLS
	work      *Work
	deadline  *sockets.ReadDeadline
	buf       *[readAhead]byte // pooled; nil if nothing is buffered
	left      []byte           // the unread part of buf
	// first receives the first bytes of a request if raw is nil, so that waiting for them holds no pooled buffer.
	first [4]byte

	// The callback of raw.Read, its argument and its results are fields, so that a read allocates nothing.
	callback func(uintptr) bool
	into     []byte // nil: read into a pooled buffer
	n        int
	err      error
}

const (
	readAhead   = 4 << 10
	maxReadStep = 1 << 20 // bounds the time of one system call, which bypasses the scheduler
)

var buffers = sync.Pool{New: func() any { return new([readAhead]byte) }}

func newInput(conn net.Conn, raw syscall.RawConn, deadline *sockets.ReadDeadline) *input {
	in := &input{conn: conn, raw: raw, deadline: deadline}
	in.callback = in.receive
	return in
}

// wait blocks until there is something to read. Errors: io.EOF, or the connection's.
func (in *input) wait() error {
	if len(in.left) > 0 {
		return nil
	}
	in.release()
	if in.raw != nil {
		_, err := in.read(nil)
		return err
	}

	// TLS reads ahead itself, so a few bytes are enough here.
	n, err := in.read(in.first[:])
	if n == 0 {
		return err
	}
	in.left = in.first[:n]
	return nil
}

// Read implements io.Reader.
func (in *input) Read(b []byte) (int, error) {
	if len(in.left) == 0 && (in.raw == nil || len(b) >= readAhead) {
		in.release()
		return in.read(b)
	}
	if err := in.wait(); err != nil {
		return 0, err
	}
	n := copy(b, in.left)
	in.left = in.left[n:]
	return n, nil
}

// read waits for bytes until the deadline. If b is nil, it reads ahead.
func (in *input) read(b []byte) (n int, err error) {
	for {
		switch {
		case in.raw != nil:
			n, err = in.readSocket(b)
		case in.tlsSocket != nil:
			n, err = in.readTLS(b)
		default:
			n, err = in.conn.Read(b)
		}
		if n > 0 || !in.deadline.Extend(err) {
			return n, err
		}
	}
}

func (in *input) readTLS(b []byte) (int, error) {
	begin := in.tlsSocket.reading.now()
	n, err := in.conn.Read(b)
	in.work.Add(in.tlsSocket.reading.now() - begin)
	return n, err
}

func (in *input) readSocket(b []byte) (int, error) {
	in.into = b
	err := in.raw.Read(in.callback)
	in.into = nil
	if err != nil {
		return 0, err // Usually the deadline has passed.
	}
	return in.n, in.err
}

// receive reads once and reports whether it is done waiting. It keeps the read-ahead buffer only if it read something.
func (in *input) receive(fd uintptr) bool {
	b := in.into
	if b == nil {
		in.buf = buffers.Get().(*[readAhead]byte)
		b = in.buf[:]
	}
	n, err := sockets.Recv(int(fd), b[:min(len(b), maxReadStep)])
	in.n, in.err = n, nil
	if n > 0 {
		if in.into == nil {
			in.left = b[:n]
		}
		return true
	}

	in.release()
	switch {
	case errors.Is(err, unix.EAGAIN):
		return false
	case errors.Is(err, unix.EINTR):
		return in.receive(fd)
	case err != nil:
		in.err = fmt.Errorf("read: %w", err)
	default:
		in.err = io.EOF
	}
	return true
}

// release returns the buffer, which must be empty, to the pool.
func (in *input) release() {
	if in.buf != nil {
		buffers.Put(in.buf)
		in.buf = nil
	}
	in.left = nil
}
