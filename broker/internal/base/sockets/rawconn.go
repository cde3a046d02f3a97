package sockets

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// maxRawBytes is the largest buffer for which a rawConn bypasses the scheduler.
const maxRawBytes = 64 << 10

// WithRawCalls returns a connection that uses Recv and Send for small buffers, if c is a TCP connection. It allows one
// reader and one writer at a time.
func WithRawCalls(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	send := func(fd int, b []byte) (int, error) { return Send(fd, b, 0) }
	return &rawConn{tcp, newRawCall("read", Recv, raw.Read), newRawCall("write", send, raw.Write)}
}

type rawConn struct {
	*net.TCPConn
	read, write rawCall
}

// rawCall transfers some bytes, and waits in the runtime's poller until it can.
type rawCall func(b []byte) (int, error)

func newRawCall(name string, call func(fd int, b []byte) (int, error), poll func(func(uintptr) bool) error) rawCall {
	// All calls share the callback and its variables, so that none allocates.
	var (
		buf   []byte
		n     int
		errno error
	)
	attempt := func(fd uintptr) (done bool) {
		for {
			n, errno = call(int(fd), buf)
			if !errors.Is(errno, syscall.EINTR) {
				return !errors.Is(errno, syscall.EAGAIN)
			}
		}
	}
	return func(b []byte) (int, error) {
		buf = b
		err := poll(attempt)
		buf = nil
		switch {
		case err != nil:
			return 0, err
		case errno != nil:
			return 0, &net.OpError{Op: name, Net: "tcp", Err: os.NewSyscallError(name, errno)}
		}
		return n, nil
	}
}

// Read implements io.Reader.
func (c *rawConn) Read(b []byte) (int, error) {
	if len(b) == 0 || len(b) > maxRawBytes {
		return c.TCPConn.Read(b)
	}
	n, err := c.read(b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements io.Writer.
func (c *rawConn) Write(b []byte) (written int, err error) {
	if len(b) > maxRawBytes {
		return c.TCPConn.Write(b)
	}
	for written < len(b) && err == nil {
		var n int
		n, err = c.write(b[written:])
		written += n
	}
	return written, err
}
